"""`diegod doctor`: reports missing requirements and outdated programs on this host, with fixes.

Each backend's plugin reports its own requirements. If a cluster is configured, the problems of its
network follow. The command changes nothing.
"""

import os
import platform
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from diegod.cli.terminal.errors import EXPECTED, FAILED, as_cli_error
from diegod.cli.terminal.render import Column, RecordView, print_rows
from diegod.cli.terminal.session import TIMEOUT_S, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.config.errors import ContextError
from diegod.contracts.programs import OutsideProgram, Support, Version, version_text

app = single()


@dataclass(frozen=True)
class Row:
    check: str
    state: str  # ok, note, unknown, LACKING
    finding: str
    why: str = ""
    cure: str = ""


#: What a backend lacks, where another one isolates.
_NOTED = {"LACKING": "note"}
#: The host's checks must not wait long for a cluster that is down.
_CLUSTER_TIMEOUT_S = 2.0

_VIEW: RecordView[Row] = RecordView(
    columns=[
        Column("CHECK", lambda each: each.check),
        Column("STATE", lambda each: each.state),
        Column("FINDING", lambda each: each.finding),
        Column("WHY", lambda each: each.why, wide=True),
        Column("FIX", lambda each: each.cure),
    ],
    name=lambda each: each.check,
    form=asdict,
)


@verb(app, "doctor")
def doctor(session: Session) -> int:
    """Troubleshoot this host's setup and the cluster network.

    Checks that the required programs are installed in supported versions, and prints a fix for each
    problem. If the cluster answers, also lists the machines that cannot reach each other. Changes
    nothing. Exits with status 1 if a check fails.
    """
    from diegod.node.programs import PROGRAMS

    system = Row("system", "ok", f"{platform.system()} {platform.release()}")
    checked = [system, *_backends(), *_images(), *_services(), *_firewall(), *_kernel()]
    checked += [*_floating(), _replicated_volumes(), *_versions(PROGRAMS)]
    rows = list(dict.fromkeys(checked))  # two backends may declare the same program
    rows += _network(session)
    print_rows(session, _VIEW, rows)
    lacking = [row for row in rows if row.state == "LACKING"]
    session.say(f"failed checks: {len(lacking)}" if lacking else "this host meets all requirements")
    return FAILED if lacking else 0


def _network(session: Session) -> list[Row]:
    """Report what the cells have found. A host without a context has no cluster to check."""
    try:
        _ = session.target
    except ContextError:
        if session.context is not None or session.uses_credentials:
            raise
        return []
    import asyncio  # it is slow to import

    if session.timeout_s == TIMEOUT_S:
        session = replace(session, timeout_s=_CLUSTER_TIMEOUT_S)
    try:
        return asyncio.run(_network_rows(session))
    except EXPECTED as error:
        return [Row("network", "unknown", f"not checked: {as_cli_error(error).message}")]


async def _network_rows(session: Session) -> list[Row]:
    from diegod.cli.record.network_findings import network_findings, read_network

    async with session.client() as client:
        network = await read_network(client)
        cells = [each.cell for each in await client.cells.list()]
    rows = [
        Row(each.about, "LACKING" if each.is_failure else "note", each.text, cure=each.fix)
        for each in network_findings(network, cells)
    ]
    return rows or [Row("network", "ok", "no cell reports a problem")]


def _backends() -> Iterator[Row]:
    from diegod.node.plugins import load_all_plugins
    from diegod.plugins import PluginState

    plugins = load_all_plugins()
    is_isolating = any(name != "exec" for name in plugins.backends)
    if sys.platform == "linux" and not is_isolating:
        why = "without it, workloads run as plain processes with no isolation"
        cure = (
            "install the package diegod-runc in the same environment as diegod (see Install in "
            "README.md)"
        )
        yield Row("backend runc", "LACKING", plugins.why_not("backend", "runc"), why, cure)
    asked = {
        entry.name: [*_asked(f"{entry.kind} {entry.name}", entry.name)]
        for entry in plugins.entries
        if entry.kind == "backend" and entry.state is PluginState.READY
    }
    is_served = any(name != "exec" and _is_ready(rows) for name, rows in asked.items())
    for entry in plugins.entries:
        if entry.kind not in ("backend", "plugin"):
            continue
        check = f"{entry.kind} {entry.name}"
        if entry.state is PluginState.UNAVAILABLE:
            yield Row(check, "note", entry.reason)  # nothing that this host could be cured of
        elif entry.state is not PluginState.READY:
            yield Row(check, "LACKING", entry.reason)
        elif is_served:  # nobody needs two
            yield from (
                replace(row, state=_NOTED.get(row.state, row.state)) for row in asked[entry.name]
            )
        else:
            yield from asked[entry.name]


def _is_ready(rows: Sequence[Row]) -> bool:
    return all(row.state != "LACKING" for row in rows)


def _asked(check: str, name: str) -> Iterator[Row]:
    """The backend's own findings, then the versions of its programs."""
    from diegod.node.plugins import load_all_plugins

    backend = load_all_plugins().backends[name].configured(_backend_settings())
    findings = backend.problems() if backend.problems is not None else ()
    versions = [*_versions(backend.programs)]
    if _is_ready(versions) and not any(finding.hinders for finding in findings):
        yield Row(check, "ok", "ready")
    for finding in findings:
        state = "LACKING" if finding.hinders else "note"
        yield Row(check, state, finding.what, finding.why, finding.cure)
    yield from versions


def _backend_settings() -> Mapping[str, Mapping[str, object]]:
    from diegod.config.errors import ConfigError
    from diegod.config.load import load_settings

    try:
        return load_settings(None, os.environ).settings.backends
    except ConfigError:  # `config check` reports that
        return {}


def _versions(programs: Sequence[OutsideProgram]) -> Iterator[Row]:
    """One row for each installed program. The other checks report the missing ones."""
    from diegod.node.programs import read_version
    from diegod.world.background import find_program

    for program in programs:
        if path := find_program(program.name):
            yield _version_row(program, path, read_version(program, path))


def _version_row(program: OutsideProgram, path: str, version: Version | None) -> Row:
    check, shown = f"program {program.name}", version_text(version or ())
    why = f"{path} is used for {program.purpose}"
    match program.support(version):
        case Support.SUPPORTED:
            return Row(check, "ok", shown)
        case Support.TOO_OLD:
            finding = f"{shown} is older than {program.oldest}, the oldest supported version"
            fix = f"install {program.name} {program.oldest} or newer (package {program.package})"
            return Row(check, "LACKING", finding, why, fix)
        case Support.UNTESTED:
            finding = f"{shown} is newer than {program.newest}, the newest tested version"
            return Row(check, "note", finding, why)
        case Support.UNKNOWN:
            command = " ".join((program.name, *program.version_arguments))
            finding = f"`{command}` prints no version; {program.oldest} or newer is needed"
            return Row(check, "unknown", finding, why)


def _images() -> Iterator[Row]:
    """Check the image tools. Directories and `preloaded:` images do not need them."""
    from diegod.cellruntime.images import tools

    if not (missing := tools.missing()):
        yield Row("images", "ok", "ready")
        return
    finding = f"not in PATH: {', '.join(missing)}"
    why = "they are needed only for images: docker://… and image archives"
    yield Row("images", "note", finding, why, tools.install_command(*missing))


def _firewall() -> Iterator[Row]:
    """Check for firewalls that block the traffic of containers, on any backend."""
    from diegod.cellruntime.network.firewall_check import firewall_problems

    for finding in firewall_problems():
        state = "LACKING" if finding.hinders else "note"
        yield Row("firewall", state, finding.what, finding.why, finding.cure)


def _kernel() -> Iterator[Row]:
    """Check the kernel features of the cluster network, on any backend."""
    from diegod.cellruntime.network.kernel_check import kernel_problems

    for finding in kernel_problems():
        yield Row("network", "note", finding.what, finding.why, finding.cure)


def _floating() -> Iterator[Row]:
    """Only a router that has floating addresses needs keepalived."""
    from diegod.config.errors import ConfigError
    from diegod.config.load import load_settings
    from diegod.node.settings.checks import runs_router
    from diegod.world.background import find_program

    try:
        settings = load_settings(None, os.environ).settings
    except ConfigError:  # `config check` reports that
        return
    is_router = any(runs_router(role, settings) for role in settings.roles)
    if is_router and settings.router.floating_addresses and not find_program("keepalived"):
        why = "without it, this router cannot hold a floating address"
        yield Row(
            "floating", "LACKING", "not in PATH: keepalived", why, "apt-get install keepalived"
        )


def _replicated_volumes() -> Row:
    """Plain volumes need no btrfs, so this check fails only if the settings name a pool."""
    from diegod.config.errors import ConfigError
    from diegod.config.load import load_settings

    check, why = "replicated volumes", "only volumes with --replicas need btrfs"
    if sys.platform != "linux":
        return Row(check, "note", "only Linux cells can store them", why)
    if os.geteuid() != 0:
        return Row(check, "note", "not checked: they need root", why, "run diegod doctor as root")
    from diegod.cellruntime.volumes.btrfs.support import host_problem

    file = os.environ.get("DIEGOD_CONFIG")
    try:
        pool = load_settings(Path(file) if file else None, os.environ).settings.cell.volumes.pool
    except ConfigError:  # `config check` reports that
        pool = ""
    if not (problem := host_problem(pool)):
        return Row(check, "ok", "ready")
    finding, _, fix = problem.partition(": ")
    return Row(check, "LACKING" if pool else "note", finding, why, fix)


def _services() -> Iterator[Row]:
    """Check the programs for service discovery. A cell runs without them, and reports that."""
    from diegod.cellruntime.services.service import PACKAGES
    from diegod.world.background import find_program

    missing = [program for program in PACKAGES if not find_program(program)]
    if not missing:
        yield Row("services", "ok", "ready")
        return
    why = "without them, containers cannot reach services by name"
    packages = " ".join(dict.fromkeys(PACKAGES[program] for program in missing))
    cure = f"apt-get install --no-install-recommends --no-remove {packages}"
    yield Row("services", "note", f"not in PATH: {', '.join(missing)}", why, cure)
