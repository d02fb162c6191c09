"""`diegod db connect`: gives a client on this machine a URL of a database."""

import sys

from diegod.cli.container_access.local_ports import PortPair, listen, place_of
from diegod.cli.db.group import NameArgument, ReadOnlyOption, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.render import print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb


@verb(app, "connect", finds_names=True)
async def connect(session: Session, name: NameArgument, read_only: ReadOnlyOption = False) -> None:
    """Forward a local port, and print a URL for a client.

    The URL has a temporary role with the permissions of a binding. It works until you press Ctrl-C,
    also after a restart or a failover. It requires the operator role in the database's domain.

    Examples:
        # Analyze the data, without the permission to change it
        diegod db connect shop-db --read-only
    """
    from diegod.deploy.databases.connections import GuestAccess
    from diegod.deploy.databases.records import find_database

    async with client_for(session, "database", name) as client:
        database = await find_database(client, name)
        access = GuestAccess(session, client, database, is_read_only=read_only)
        (listener,) = listen(["127.0.0.1"], PortPair(0, access.port))
        with listener, cancelled_by_sigterm():
            async with access.opened():
                _print_url(session, access.url(place_of(listener)))
                session.say(f"Forwarding to {name}. Ctrl-C closes the port, and removes the role")
                await access.forwarder.run([(listener, access.port)])


def _print_url(session: Session, url: str) -> None:
    if session.output is Output.JSON:
        print_json({"url": url})
    elif session.output is Output.YAML:
        print_yaml({"url": url})
    else:
        print(url)
    sys.stdout.flush()
