"""The web dashboard. `diegod dashboard` serves it locally, and members run `hosted` for a team.

    following (watches the cluster) ─► board (cards, and unsent changes) ─► server ─► page/
    page/ ─► server ─► actions ─► diegod.deploy

The formatting of records does not belong here: the page shares `diegod.views` with the CLI.
"""
