"""Checks of a database's record, which CI's scenario shares with the suite `databases`."""

import shlex
import signal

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


def warnings(db, kind):
    """Return the arguments of `diegod db` that each warning of `status` names."""
    alarms = db.cluster.run("status", "-o", "json").record["bbs"].get("known_alarms", ())
    return [shlex.split(each["command"])[2:] for each in alarms if each["kind"] == kind]
