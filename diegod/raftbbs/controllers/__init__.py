"""The leader's loops for Git repositories, the operations of databases, and failing sites.

The brain does not own them. It receives neither their records, which contain keys, nor the
routers' streams. They use the API's helpers, and the API does not import them.
"""
