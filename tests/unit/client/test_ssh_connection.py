"""Which commands share an SSH connection, according to the real ssh and its configuration."""

import tempfile
from pathlib import Path

import pytest

from diegod.client.ssh.connection import SshConnection
from diegod.world.programs import run_program

pytestmark = pytest.mark.integration


@pytest.fixture
def config(monkeypatch):
    with tempfile.TemporaryDirectory(prefix="%d ") as directory:
        monkeypatch.setattr(tempfile, "tempdir", directory)
        (file := Path(directory, "config")).write_text("HostName 203.0.113.7\n")
        yield file


async def socket_of(config, *options):
    """Return the path that ssh itself would use."""
    connection = await SshConnection.of(("ssh", "-F", str(config), *options, "web"))
    lines = run_program(connection.command("-G"), 30).text.splitlines()
    return dict(line.split(" ", 1) for line in lines)["controlpath"]


async def test_another_host_or_other_options_get_another_connection(config):
    first = await socket_of(config)
    assert Path(first).parent.parent == config.parent
    assert await socket_of(config) == first
    assert await socket_of(config, "-o", "StrictHostKeyChecking=yes") != first
    config.write_text("HostName 203.0.113.8\n")
    assert await socket_of(config) != first


async def test_the_users_own_sharing_is_retained(config):
    config.write_text("ControlPath /run/own\n")
    assert await socket_of(config) == "/run/own"


@pytest.mark.parametrize(
    "line",
    [
        "RemoteCommand tmux new -A",
        "RequestTTY force",
        "SessionType none",
        "StdinNull yes",
        "PermitLocalCommand yes",
    ],
)
async def test_options_for_interactive_sessions_are_overridden(config, line):
    key = line.split()[0].lower()
    config.write_text(f"IgnoreUnknown {key}\n{line}\n")
    connection = await SshConnection.of(("ssh", "-F", str(config), "web"))
    done = run_program([*connection.command("-G"), "true"], 30)
    value = dict(each.split(" ", 1) for each in done.text.splitlines()).get(key, "no")
    assert (done.status, value in ("no", "false", "default")) == (0, True)


async def test_a_directory_that_others_can_access_is_rejected(config):
    Path(await socket_of(config)).parent.chmod(0o777)
    with pytest.raises(OSError, match="set TMPDIR"):
        await socket_of(config)
