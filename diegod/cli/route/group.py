"""The `route` command group."""

from diegod.cli.terminal.verbs import command_group

app = command_group("""Manage ingress routes (HTTP, HTTPS and TCP).

    A route forwards external traffic for a host name or port to the instances of an LRP. Add one
    with the --route option of diegod lrp run or diegod lrp update, and change its options with
    diegod route set.

    Routes are served by routers (diegod --role=router). For automatic HTTPS with Let's Encrypt
    (ACME), set email under [router.acme] in each router's diegod.toml. To use your own TLS
    certificates, set certificates under [router] to their directory.
    """)
