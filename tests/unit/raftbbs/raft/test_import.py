"""The side effects of importing PySyncObj."""

import socket
import subprocess
import sys

import pytest

_SHOW = "import socket; print(socket.inet_ntop(socket.AF_INET, bytes((10, 0, 0, 1))))"


def _python(program: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=False
    )


def test_importing_unpatched_pysyncobj_breaks_inet_ntop() -> None:
    assert "TypeError" in _python(f"import pysyncobj; {_SHOW}").stderr


@pytest.mark.integration
def test_importing_the_engine_restores_inet_ntop() -> None:
    for first in ("", "import pysyncobj; "):
        shown = _python(f"{first}import diegod.raftbbs.raft.engine; {_SHOW}")
        assert shown.stdout == "10.0.0.1\n", shown.stderr


def test_inet_ntop_works_in_the_test_process() -> None:
    import diegod.raftbbs.raft.engine  # noqa: F401 - imported for its side effect

    assert socket.inet_ntop(socket.AF_INET, bytes((10, 0, 0, 1))) == "10.0.0.1"
