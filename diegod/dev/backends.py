"""Chooses a dev cluster's container backend. The default is runc, where the host supports it."""

import sys
from dataclasses import dataclass

from diegod.node.plugins import load_all_plugins
from diegod.plugins.installation import dev_cluster_fix
from diegod.process.statuses import WRONG_USAGE, StartError


@dataclass(frozen=True)
class Choice:
    name: str
    description: str  # for the `cells` line of the banner
    note: str = ""  # why the preferred backend was not chosen


def choose(wanted: str) -> Choice:
    """Return the backends in a list such as "runc,gvisor", or else this host's best one."""
    if wanted != "auto":
        named = [_named(name) for name in dict.fromkeys(map(str.strip, wanted.split(",")))]
        return Choice(",".join(x.name for x in named), ", ".join(x.description for x in named))
    if load_all_plugins().lacks_backend("runc"):
        note = f"running without containers. {dev_cluster_fix()}"
    elif lacking := _runc_problem():
        note = f"running without containers: {lacking}. {dev_cluster_fix()}"
    else:
        return _named("runc")
    return Choice("exec", "exec: plain processes, NO isolation", note)


def _named(name: str) -> Choice:
    plugins = load_all_plugins()
    if name not in plugins.backends:
        raise StartError(plugins.why_not("backend", name), WRONG_USAGE)
    if name == "exec":
        return Choice(name, "exec: plain processes, NO isolation")
    return Choice(name, name)


def _runc_problem() -> str:
    """Return the runc plugin's reason why it cannot run here, or "" if its checks pass."""
    plugins = load_all_plugins()
    record = plugins.backends.get("runc")
    if record is None or (record.platforms and sys.platform not in record.platforms):
        return plugins.why_not("backend", "runc")
    findings = record.problems() if record.problems is not None else ()
    hindering = [finding.what for finding in findings if finding.hinders]
    return "; ".join(hindering)
