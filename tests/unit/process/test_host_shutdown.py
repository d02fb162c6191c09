"""Detecting a host shutdown from the state of the init system."""

from collections.abc import Sequence

import pytest

from diegod.process.host_shutdown import is_shutting_down


@pytest.mark.parametrize(
    ("systemctl", "runlevel", "expected"),
    [
        ("stopping\n", "", True),
        ("running\n", "N 6\n", False),
        ("degraded\n", "", False),
        ("offline\n", "2 6\n", True),
        ("", "N 0\n", True),
        ("", "N 2\n", False),
        ("", "unknown\n", False),
        ("", "", False),
    ],
)
async def test_shutdown_is_detected_from_systemctl_or_the_run_level(
    systemctl: str, runlevel: str, expected: bool
) -> None:
    async def run(argv: Sequence[str]) -> str:
        return {"systemctl": systemctl, "runlevel": runlevel}[argv[0]]

    assert await is_shutting_down(run) is expected


async def test_running_host_is_not_shutting_down() -> None:
    assert not await is_shutting_down()
