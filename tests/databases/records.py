"""Checks of a database's record, which CI's scenario shares with the suite `databases`."""

import asyncio
import shlex
import signal

from diegod.client import DomainError
from diegod.v1.database_pb2 import DatabaseOperation
from tests.cluster.waiting import until

COMPOSE = "services: {%s: {image: 'debian:13-slim', command: sleep 999}}"


def check_mistaken_commands(db, name, app):
    """No command replaces, removes or scales the server of a database with a bound app."""
    file = db.cluster.sources / "compose.yaml"
    file.write_text(COMPOSE % name)
    domain = db.cluster.dev.terminal.environ.get("DIEGOD_DOMAIN", "default")
    for arguments, fix in (
        (("compose", "-f", str(file), "-p", domain, "up", "-d"), f"db show {name}"),
        (("lrp", "run", name, "--", "sleep", "999"), f"db show {name}"),
        (("lrp", "scale", name, "2"), f"db update {name} --replicas 3"),
        (("lrp", "rm", name), f"db unbind {name} {app}"),
    ):
        done = db.cluster.dev.run(*arguments)
        assert (done.status, f"diegod {fix}" in done.err) == (4, True), done.shown
    file.unlink()


def kill_at(db, text, *arguments):
    """Run a `db` command, and kill it when it prints a step."""
    with db.cluster.dev.terminal.start("db", *arguments) as command:
        try:
            assert any(text.encode() in line for line in command.stderr)
        finally:
            command.send_signal(signal.SIGKILL)


def operation_of(db, name):
    """Return the last operation of this name, or an empty one."""

    async def read():
        async with db.cluster.dev.client() as client:
            domain = db.cluster.dev.terminal.environ.get("DIEGOD_DOMAIN", "default")
            try:
                return await anext(client.databases.watch(name, 0, domain=domain))
            except DomainError:
                return DatabaseOperation()

    return asyncio.run(read())


def abandon(db, name, *arguments):
    """Kill a `db` command as soon as it has sent its request. Return the running operation."""
    earlier = operation_of(db, name).id
    with db.cluster.dev.terminal.start("db", *arguments) as command:
        try:
            while (operation := operation_of(db, name)).id == earlier:
                assert command.poll() is None, command.stderr.read()
        finally:
            command.send_signal(signal.SIGKILL)
    return operation


def await_success(db, name):
    """Wait until the cluster has finished the last operation of this name."""
    until(f"the operation of {name}", lambda: operation_of(db, name).ended_at.seconds, 900)
    operation = operation_of(db, name)
    assert operation.state == operation.SUCCEEDED, operation


def warnings(db, kind):
    """Return the arguments of `diegod db` that each warning of `status` names."""
    alarms = db.cluster.run("status", "-o", "json").record["bbs"].get("known_alarms", ())
    return [shlex.split(each["command"])[2:] for each in alarms if each["kind"] == kind]
