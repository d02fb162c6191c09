"""The dashboard's HTTP server. The only package that imports aiohttp.

`local_gate` or `cluster_gate` authenticates a request. The `routes` are the same for both.
"""
