"""`diegod port-forward`: forwards local TCP ports to a container. `forwarding.py` relays them."""

import socket
import sys
from contextlib import ExitStack
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.container_access.container import find_workload
from diegod.cli.container_access.local_ports import (
    LOCALHOST,
    check_address,
    listen,
    parse_pair,
    place_of,
)
from diegod.cli.terminal.errors import NOT_FOUND, CliError
from diegod.cli.terminal.render import print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.forwarding.target import ForwardTarget, NoInstanceError
from diegod.models.hints.printable import one_line
from diegod.models.network.workload_names import name_of

if TYPE_CHECKING:
    from diegod.client import Client

app = single()


@verb(app, "port-forward", finds_names=True)
async def port_forward(
    session: Session,
    ref: Annotated[
        str,
        typer.Argument(
            metavar="CONTAINER",
            help="An LRP, an instance such as db/0, or a task (NAME or task:NAME).",
        ),
    ],
    ports: Annotated[
        list[str],
        typer.Argument(
            metavar="[LOCAL:]PORT...",
            help="TCP ports of the container. LOCAL is the port on this machine (default: the "
            "same number); 0 selects a free port.",
        ),
    ],
    address: Annotated[
        list[str] | None,
        typer.Option(
            "--address",
            metavar="IP",
            help="Local address to listen on (repeatable; default: localhost).",
        ),
    ] = None,
) -> None:
    """Forward local TCP ports to a running container.

    Connections are relayed over the cluster's API, so the container needs no route and no published
    or declared port. It may listen on its loopback address. When the instance is replaced, new
    connections go to its replacement. The command runs until you press Ctrl-C.

    It requires the operator role in the container's domain, and is recorded in the audit log.

    Examples:
        # Reach a database at localhost:5432
        diegod port-forward db 5432

        # Use another local port, and a free one, for a specific instance
        diegod port-forward web/1 8000:8080 0:9229
    """
    from diegod.deploy.forwarding.relay import PortForwarder

    pairs, addresses = [parse_pair(each) for each in ports], address or [LOCALHOST]
    exposed = [each for each in addresses if not check_address(each)]
    async with session.client() as client:
        target = await _find_target(client, ref)
        forwarder = PortForwarder(session, client, target, lambda why: print(why, file=sys.stderr))
        with ExitStack() as sockets:
            listeners = [
                (sockets.enter_context(listener), pair.remote)
                for pair in pairs
                for listener in listen(addresses, pair)
            ]
            try:
                container = await forwarder.choose()
                problems = {pair.remote: await forwarder.check(pair.remote) for pair in pairs}
            except NoInstanceError as error:
                raise CliError(str(error), NOT_FOUND) from None
            label = target.label(container)
            for problem in filter(None, problems.values()):
                print(one_line(f"diegod: warning: {label}: {problem}"), file=sys.stderr)
            if exposed:
                session.say(f"Other machines that reach {exposed[0]} can connect without a login")
            for listener, port in listeners:
                _announce(session, listener, label, port)
            sys.stdout.flush()
            await forwarder.run(listeners)


async def _find_target(client: "Client", ref: str) -> ForwardTarget:
    subject = await find_workload(client, ref, "diegod port-forward")
    if subject.task is not None:
        return ForwardTarget(client, name_of(subject.task), subject.task, None)
    assert subject.lrp is not None
    lrp = subject.lrp.desired_lrp
    return ForwardTarget(client, name_of(lrp), lrp.process_guid, subject.index)


def _announce(session: Session, listener: socket.socket, container: str, port: int) -> None:
    address, local_port = listener.getsockname()[:2]
    form = {"address": address, "local_port": local_port, "container": container, "port": port}
    if session.output is Output.JSON:
        print_json(form)
    elif session.output is Output.YAML:
        print_yaml(form)
    else:
        print(one_line(f"Forwarding {place_of(listener)} to {container} port {port}"))
