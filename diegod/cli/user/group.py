"""The group that the commands of `diegod user` register with."""

from diegod.cli.terminal.verbs import command_group

app = command_group(
    """Manage users and access control (RBAC).

    Until the first user is added, every user certificate has full access.
    """
)
