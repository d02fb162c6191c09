"""A failed SSH connection is a reboot only if the machine has received the command."""

import asyncio

import pytest

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.remote.shell import MachineShell
from diegod.cli.terminal.errors import NO_ANSWER, CliError


def reboot_with_failing_ssh(output):
    ssh = ("sh", "-c", f"echo {output}; exit 255", "root@m1")  # it ignores the remote command
    asyncio.run(MachineInstaller(MachineShell("m1", ssh), print).reboot())


def test_only_a_connection_that_the_shutdown_closes_is_tolerated():
    reboot_with_failing_ssh("is_rebooting=1")
    with pytest.raises(CliError) as raised:
        reboot_with_failing_ssh("Connection refused")
    assert raised.value.status == NO_ANSWER
