"""`make bench [ARGS='SECTION…']` runs the named sections, or all that take under 20 minutes."""

import asyncio
import os
import sys
from importlib import import_module

from diegod.telemetry import logs

#: Each section is the function `run` of a module. The modules are imported on demand, because
#: `compare` runs some with the packages of an earlier release.
_SECTIONS = (
    *("writes", "tasks", "sandbox", "gvisor", "first_container", "instances", "docker", "at_rest"),
    *("convergence", "dashboard", "lost", "machine", "ring", "scheduler", "slices", "images"),
    *("nginx", "push", "builds", "router", "services", "many_services", "rotation", "failover"),
    *("database", "replicated_database", "history", "git", "round_trips", "local_backups"),
    *("idle", "scale"),
)
#: The sections with another function. Except for `scale`, they run only when they are named.
_FUNCTIONS = {
    "scale": "scale.scenarios.run",
    "scale_full": "scale.scenarios.run_full",
    "scale_one_domain": "scale.scenarios.run_one_domain",
    "failover_times": "failover.run_faults",
    "pgbench": "pgbench.run",
    "router_alone": "router.run_alone",
    "many_services_full": "many_services.run_full_size",
}
#: These sections have their own arguments, so they run alone.
_PROGRAMS = ("compare", "bbs", "disk_year")
#: Rough durations on two cores. Other sections take at most `_SHORT_MINUTES`.
_MINUTES = {
    "scale": 5,
    "scale_full": 40,
    "scale_one_domain": 20,
    "failover": 15,
    "failover_times": 10,
    "pgbench": 9,
    "database": 5,
    "replicated_database": 12,
    "idle": 19,
    "machine": 3,
    "history": 9,
    "git": 6,
    "round_trips": 4,
    "router": 4,
    "push": 15,
    "nginx": 5,
    "lost": 5,
    "services": 4,
    "rotation": 4,
    "builds": 10,
    "many_services_full": 5,
    "slices": 5,
    "compare": 14,
    "bbs": 20,
    "disk_year": 40,
    "local_backups": 4,
}
_SHORT_MINUTES = 2


def main(arguments: list[str]) -> int:
    if arguments and (name := arguments[0]) in _PROGRAMS:
        print(f"all parts take about {_minutes(name)} min", file=sys.stderr, flush=True)
        os.execv(sys.executable, [sys.executable, "-m", f"benchmarks.{name}", *arguments[1:]])
    sections = {name: f"{name}.run" for name in _SECTIONS} | _FUNCTIONS
    chosen = arguments or _SECTIONS
    if unknown := [name for name in chosen if name not in sections]:
        if unknown != ["--list"]:
            print(f'There is no benchmark "{unknown[0]}". Choose from these:', file=sys.stderr)
        print(
            *(f"  {name:<20}{_minutes(name):>4} min" for name in (*sections, *_PROGRAMS)), sep="\n"
        )
        return 0 if unknown == ["--list"] else 2
    logs.configure("console", "error")
    for number, name in enumerate(chosen):
        remaining = sum(map(_minutes, chosen[number:]))
        print(f"\n{name}: about {_minutes(name)} of the remaining {remaining} min", flush=True)
        module, _, function = sections[name].rpartition(".")
        for line in asyncio.run(getattr(import_module(f"benchmarks.{module}"), function)()):
            print(f"  {line}", flush=True)
    return 0


def _minutes(name: str) -> int:
    return _MINUTES.get(name, _SHORT_MINUTES)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
