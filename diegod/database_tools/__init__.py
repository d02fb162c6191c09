"""The programs that run inside the containers of `diegod db`, with the image's Python.

Definitions mount them as one bundle, so they import only the standard library and each other. A
server retains its copy until `db update`, so a released program's arguments must not change.
"""
