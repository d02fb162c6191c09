"""The check of runsc's version, and the parser of a container's sockets."""

import pytest
from diegod.contracts.backend import BackendError, Owner
from hypothesis import given
from hypothesis import strategies as st

from diegod_gvisor import diegod_backends
from diegod_gvisor.prerequisites import runsc_problem
from diegod_gvisor.sockets import parse_listeners


@pytest.mark.parametrize(
    ("version", "is_usable"),
    [
        ("0.0~20240729.0", True),
        ("release-20250407.0", True),
        ("release-20231204.0", False),
        ("0.0~20221219.0", False),
        ("VERSION_MISSING", False),
    ],
)
def test_an_old_runsc_is_rejected(tmp_path, monkeypatch, version, is_usable):
    (tmp_path / "runsc").write_text(f"#!/bin/sh\necho 'runsc version {version}'")
    (tmp_path / "runsc").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert (runsc_problem() is None) is is_usable


@given(st.text("0123456789AF: -_\n"))
def test_forged_rows_do_not_hide_a_listener(forged):
    row = "0: 00000000:1F90 00000000:0000 0A 0"
    assert ("0.0.0.0", 8080) in parse_listeners(f"{forged}\n{row}")


def test_a_seccomp_profile_is_rejected_and_not_ignored(tmp_path):
    [plugin] = diegod_backends()
    with pytest.raises(BackendError, match="seccomp does not apply"):
        plugin.factory(Owner("c", "cell-1"), tmp_path, {"seccomp": "default"})
