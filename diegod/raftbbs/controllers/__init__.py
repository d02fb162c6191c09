"""The leader's loops that follow Git repositories and detect failing sites.

The brain does not own them. It receives neither the Git connections, which contain keys, nor the
routers' streams. They use the API's helpers, and the API does not import them.
"""
