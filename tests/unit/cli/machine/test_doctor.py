"""`diegod doctor` reports missing prerequisites and how to fix them."""

import json
import os
from dataclasses import replace
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from diegod.cellruntime.volumes.btrfs import support
from diegod.contracts.backend import Finding
from diegod.contracts.programs import OutsideProgram
from diegod.node import plugins
from diegod.plugins import BackendPlugin
from diegod.plugins.registry import PluginSource, judged, registry
from diegod.testing.fake_backend import FakeBackend, FakeHost
from diegod.world import background
from tests.unit.cli.conftest import Run


@pytest.mark.parametrize(
    ("other", "state", "status"),
    [pytest.param("exec", "LACKING", 1, id="it isolates nothing"), ("b1", "note", 0)],
)
def test_doctor_reports_a_missing_prerequisite_and_its_fix(
    other: str, state: str, status: int, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each backend reports its own missing prerequisites; this test uses a plugin.

    No fix is required if another backend provides isolation.
    """
    lacks = Finding("tar is not in PATH", "images can't be opened", "apt-get install tar")
    note = Finding("it is slow", "the disk", "a better one", hinders=False)
    records = [
        BackendPlugin(name, 1, lambda owner, folder, settings: FakeBackend(owner, FakeHost()))
        for name in ("b0", other)
    ]
    records = [
        replace(records[0], problems=lambda: [lacks, note]),
        replace(records[1], problems=lambda: [note]),
    ]
    source = PluginSource("acme", "1.0", "acme.py")
    found = registry(judged(record, source, "linux") for record in records)
    monkeypatch.setattr(plugins, "load_all_plugins", lambda: found)
    monkeypatch.setattr(tools, "missing", lambda: ["umoci"])
    monkeypatch.setattr(
        background, "find_program", lambda name: "/bin/true" if name == "dnsmasq" else None
    )
    result = run("doctor", "-o", "json")
    assert result.status == status
    rows = [json.loads(line) for line in result.text.splitlines()]
    rows = [row for row in rows if row["check"] != "replicated volumes"]  # it depends on the host
    said = [(row["check"], row["state"], row["cure"]) for row in rows[1:]]
    assert said == [
        ("backend b0", state, "apt-get install tar"),
        ("backend b0", "note", "a better one"),
        (f"backend {other}", "ok", ""),
        (f"backend {other}", "note", "a better one"),
        ("images", "note", "apt-get install --no-install-recommends --no-remove umoci"),
        (
            "services",
            "note",
            "apt-get install --no-install-recommends --no-remove"
            " haproxy nftables iproute2 conntrack",
        ),
        ("routes", "note", "apt-get install haproxy"),
        ("automatic HTTPS", "note", "apt-get install lego"),
        *([("firewall", "unknown", "run diegod doctor as root")] if os.geteuid() else []),
        ("program dnsmasq", "unknown", ""),
    ]


def test_doctor_fails_without_a_container_backend(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This is the state after `pip install` of diegod without plugins."""
    monkeypatch.setattr(plugins, "load_all_plugins", lambda: registry([]))
    monkeypatch.setattr("sys.platform", "linux")
    result = run("doctor", "-o", "json")
    assert result.status == 1
    row, *_ = [json.loads(line) for line in result.text.splitlines()][1:]
    assert (row["check"], row["state"]) == ("backend runc", "LACKING")
    assert row["cure"].endswith("/plugins/runc")


def doctor_with(
    run: Run, monkeypatch: pytest.MonkeyPatch, directory: Path, script: str, name: str
) -> tuple[int, dict[str, dict[str, str]]]:
    """Return doctor's status and rows on a host whose only program is this script.

    A backend declares the program `acme`.
    """
    (directory / name).write_text(script)
    (directory / name).chmod(0o755)
    acme = OutsideProgram("acme", "containers", "acme-tools", "1.2", "2", "acme ")
    backend = BackendPlugin(
        "b0", 1, lambda owner, folder, settings: FakeBackend(owner, FakeHost()), programs=[acme]
    )
    found = registry([judged(backend, PluginSource("acme", "1.0", "acme.py"), "linux")])
    monkeypatch.setattr(plugins, "load_all_plugins", lambda: found)
    monkeypatch.setattr(background, "find_program", {name: str(directory / name)}.get)
    result = run("doctor", "-o", "json")
    return result.status, {row["check"]: row for row in map(json.loads, result.text.splitlines())}


@pytest.mark.parametrize(
    ("script", "state", "finding", "status"),
    [
        ("echo HA-Proxy version 2.2.9-2+deb11u6 2023/12/23", "LACKING", "2.2.9 is older than", 1),
        ("echo HAProxy version 2.4.24-0ubuntu0.22.04.1 2023/10/31", "ok", "2.4.24", 0),
        ("echo HAProxy version 2.10.1 >&2", "ok", "2.10.1", 0),
        ("echo HAProxy version 30.0-dev1", "note", "30.0 is newer than", 0),
        ("echo HAProxy version dev 2026/01/02", "unknown", "`haproxy -v` prints no version", 0),
        ("printf '\\377\\376'; exit 1", "unknown", "2.4 or newer is needed", 0),
    ],
)
def test_only_a_program_that_is_too_old_fails(
    script: str,
    state: str,
    finding: str,
    status: int,
    run: Run,
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
) -> None:
    exited, rows = doctor_with(run, monkeypatch, tmp_path, f"#!/bin/sh\n{script}\n", "haproxy")
    row = rows["program haproxy"]
    assert (exited, row["state"]) == (status, state)
    assert finding in row["finding"]
    assert row["cure"] == ("install haproxy 2.4 or newer (package haproxy)" if status else "")


@pytest.mark.parametrize("script", ["not a program", "#!/bin/sh\nexec sleep 60\n"])
def test_a_program_that_cannot_run_or_hangs_is_reported_as_unknown(
    script: str, run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr("diegod.node.programs._VERSION_TIMEOUT_S", 0.1)
    status, rows = doctor_with(run, monkeypatch, tmp_path, script, "haproxy")
    assert (status, rows["program haproxy"]["state"]) == (0, "unknown")


def test_a_backend_whose_program_is_too_old_is_not_ready(
    run: Run, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    status, rows = doctor_with(run, monkeypatch, tmp_path, "#!/bin/sh\necho acme 1.1.9\n", "acme")
    assert (status, rows["program acme"]["state"]) == (1, "LACKING")
    assert "backend b0" not in rows


@pytest.mark.parametrize(("pool", "state"), [("", "note"), ("/srv/pool", "LACKING")])
def test_btrfs_is_required_only_with_a_configured_pool(
    pool: str, state: str, run: Run, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = home / "diegod.toml"
    file.write_text(
        'roles = ["cell"]\n[cluster]\nname = "test"\nendpoints = ["127.0.0.1:8889"]\n'
        f'[node]\nid = "c1"\n[cell.volumes]\npool = "{pool}"\n'
    )
    monkeypatch.setenv("DIEGOD_CONFIG", str(file))
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(support, "host_problem", lambda pool: "no btrfs: install it")
    monkeypatch.setattr(plugins, "load_all_plugins", lambda: registry([]))
    monkeypatch.setattr(background, "find_program", lambda name: None)
    rows = map(json.loads, run("doctor", "-o", "json").text.splitlines())
    [row] = [each for each in rows if each["check"] == "replicated volumes"]
    assert (row["state"], row["cure"]) == (state, "install it")
