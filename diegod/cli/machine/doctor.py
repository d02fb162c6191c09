"""`diegod doctor`: reports missing requirements and outdated programs on this host, with fixes.

Each backend's plugin reports its own requirements. If a cluster is configured, the problems of its
network follow. The command changes nothing.
"""

import os
import platform
import sys
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cli.terminal.errors import EXPECTED, FAILED, as_cli_error
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import TIMEOUT_S, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.config.errors import ContextError
from diegod.contracts.programs import OutsideProgram, Support, Version, version_text
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.config.schema import Settings

app = single()


@dataclass(frozen=True)
class Row:
    check: str
    state: str  # ok, note, unknown, LACKING
    finding: str
    why: str = ""
    cure: str = ""


#: A backend's missing requirement is only a note if another backend provides isolation.
_NOTED = {"LACKING": "note"}
#: A note in one of these checks means that the feature does not work on this host.
_FEATURES = ("images", "services", "routes", "automatic HTTPS")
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
    problem. Lists the ports and host names of this machine that outsiders can reach, unless a
    firewall blocks them. If the cluster answers, also lists the machines that cannot reach each
    other. Changes nothing. Exits with status 1 if a check fails.
    """
    from diegod.node.programs import PROGRAMS

    system = Row("system", "ok", f"{platform.system()} {platform.release()}")
    checked = [
        system,
        *_units(),
        *_backends(),
        *_images(),
        *_services(),
        *_ingress(),
        *_firewall(),
        *_kernel(),
    ]
    checked += [_replicated_volumes(), *_versions(PROGRAMS)]
    rows = list(dict.fromkeys(checked))  # two backends may declare the same program
    rows += [*_reachable(), *_network(session)]
    print_rows(session, _VIEW, rows)
    lacking = [row for row in rows if row.state == "LACKING"]
    unavailable = [row.check for row in rows if row.state == "note" and row.check in _FEATURES]
    if lacking:
        session.say(f"failed checks: {len(lacking)}")
    elif unavailable:
        session.say(f"this host can run diegod, but without: {', '.join(unavailable)}")
    else:
        session.say("this host meets all requirements")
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
    from diegod.status.network_findings import network_findings

    async with session.client() as client:
        network = await client.network()
        cells = [each.cell for each in await client.cells.list()]
    rows = [
        Row(each.about, "LACKING" if each.is_failure else "note", each.text, cure=each.fix)
        for each in network_findings(network, cells)
    ]
    return rows or [Row("network", "ok", "no cell reports a problem")]


def _units() -> Iterator[Row]:
    """Check that a configured machine runs its roles, now and after a reboot."""
    from diegod.config.default_file import DEFAULT_FILE
    from diegod.node.setup import units

    file = Path(os.environ.get("DIEGOD_CONFIG") or DEFAULT_FILE)
    if not units.are_supported(file) or (settings := _settings()) is None:
        return
    for name, enabled, active in units.installed_states(settings.roles):
        check, finding = f"unit {name.removesuffix('.service')}", f"{enabled} and {active}"
        why, fix = f"it runs a role of {file}", f"systemctl enable --now {name}"
        if enabled == "masked":
            fix = f"systemctl unmask {name}; {fix}"
        if enabled != "enabled" or active == "inactive":
            yield Row(check, "LACKING", finding, why, fix)
        elif active == "active":
            yield Row(check, "ok", finding)
        else:
            state = "LACKING" if active == "failed" else "note"
            yield Row(check, state, finding, why, f"read journalctl -u {name}")


def _backends() -> Iterator[Row]:
    from diegod.node.plugins import load_all_plugins
    from diegod.plugins import PluginState
    from diegod.plugins.installation import backend_fix

    plugins = load_all_plugins()
    is_isolating = any(name != "exec" for name in plugins.backends)
    if sys.platform == "linux" and not is_isolating and plugins.lacks_backend("runc"):
        why = "without it, workloads run as plain processes with no isolation"
        yield Row("backend runc", "LACKING", "it is not installed", why, backend_fix("runc"))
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
            yield Row(check, "note", entry.reason)  # it cannot be fixed on this host
        elif entry.state is not PluginState.READY:
            yield Row(check, "LACKING", entry.reason)
        elif is_served:  # one working backend is enough
            yield from (
                replace(row, state=_NOTED.get(row.state, row.state)) for row in asked[entry.name]
            )
        else:
            yield from asked[entry.name]


def _is_ready(rows: Sequence[Row]) -> bool:
    return all(row.state != "LACKING" for row in rows)


def _asked(check: str, name: str) -> Iterator[Row]:
    """Return the backend's own findings, and then the versions of its programs."""
    from diegod.node.plugins import backend_settings, load_all_plugins

    settings = _settings()
    given = {name: backend_settings(name, settings)} if settings else {}
    properties = load_all_plugins().backends[name].settings_schema.get("properties")
    if settings and isinstance(properties, dict) and "address" in properties:
        given[name].setdefault("address", settings.node.advertise or settings.node.bind)
    backend = load_all_plugins().backends[name].configured(given)
    findings = backend.problems() if backend.problems is not None else ()
    versions = [*_versions(backend.programs)]
    if _is_ready(versions) and not any(finding.hinders for finding in findings):
        yield Row(check, "ok", "ready")
    for finding in findings:
        state = "LACKING" if finding.hinders else "note"
        yield Row(check, state, finding.what, finding.why, finding.cure)
    yield from versions


def _settings() -> "Settings | None":
    from diegod.config.errors import ConfigError
    from diegod.config.load import load_settings

    file = os.environ.get("DIEGOD_CONFIG")
    try:
        return load_settings(Path(file) if file else None, os.environ).settings
    except ConfigError:  # `config check` reports that
        return None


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

    if sys.platform == "linux" and os.geteuid() != 0:
        yield _skipped("firewall")
        return
    for finding in firewall_problems():
        state = "LACKING" if finding.hinders else "note"
        yield Row("firewall", state, finding.what, finding.why, finding.cure)


def _kernel() -> Iterator[Row]:
    """Check the kernel features of the cluster network, on any backend."""
    from diegod.cellruntime.network.kernel_check import kernel_problems

    for finding in kernel_problems():
        yield Row("network", "note", finding.what, finding.why, finding.cure)


def _ingress() -> Iterator[Row]:
    """Check the ingress programs. A missing one fails only if this machine's settings need it."""
    from diegod.node.settings.checks import runs_router
    from diegod.world.background import find_program

    settings = _settings()
    is_router = settings and any(runs_router(role, settings) for role in settings.roles)
    router = settings.router if settings and is_router else None
    has_haproxy = router and "haproxy" in (router.emitters or ["haproxy"])
    for check, program, is_needed, consequence in (
        ("routes", "haproxy", has_haproxy, "this host cannot serve routes or published ports"),
        ("automatic HTTPS", "lego", router and router.acme.email, "it cannot order certificates"),
    ):
        if not find_program(program):
            finding, state = f"not in PATH: {program}", "LACKING" if is_needed else "note"
            why = f"without it, {consequence}"
            yield Row(check, state, finding, why, f"apt-get install {program}")
    if router and router.floating_addresses and not find_program("keepalived"):
        why = "without it, this router cannot hold a floating address"
        yield Row(
            "floating", "LACKING", "not in PATH: keepalived", why, "apt-get install keepalived"
        )


def _reachable() -> Iterator[Row]:
    """List the externally reachable ports and host names, if this machine is in a cluster."""
    from diegod.cli.machine.reachable import host_listeners, own_ports, reachable
    from diegod.process.open_ports import read_open_ports

    if sys.platform != "linux" or (settings := _settings()) is None:
        return
    if os.geteuid() != 0:
        yield _skipped("reachable")
        return
    records = [*read_open_ports(Path(settings.node.run_dir))]
    for what, reason in reachable(host_listeners(), records, own_ports(settings)):
        yield Row("reachable", "note", f"{what}: {reason}")


def _skipped(check: str) -> Row:
    return Row(check, "unknown", "not checked: it needs root", cure="run diegod doctor as root")


def _replicated_volumes() -> Row:
    """Check for btrfs. Plain volumes do not need it, so fail only if the settings name a pool."""
    check, why = "replicated volumes", "only volumes with --replicas need btrfs"
    if sys.platform != "linux":
        return Row(check, "note", "only Linux cells can store them", why)
    if os.geteuid() != 0:
        return Row(check, "note", "not checked: they need root", why, "run diegod doctor as root")
    from diegod.cellruntime.volumes.btrfs.support import host_problem

    pool = settings.cell.volumes.pool if (settings := _settings()) else ""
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
