"""A live, read-only web view of the cluster. `diegod dashboard` serves it.

    following (watches the cluster) ─► board (cards, and unsent changes) ─► server ─► page/

The formatting of records does not belong here: the page shares `diegod.views` with the CLI.
"""
