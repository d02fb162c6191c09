"""`make bench [ARGS='SECTION…']` runs the named sections, or all that take under 20 minutes."""

import asyncio
import os
import sys

from benchmarks import (
    at_rest,
    builds,
    convergence,
    dashboard,
    docker,
    failover,
    first_container,
    images,
    instances,
    lost,
    machine,
    many_services,
    nginx,
    pgbench,
    push,
    ring,
    rotation,
    router,
    scheduler,
    services,
    slices,
    tasks,
    writes,
)
from benchmarks.scale import scenarios
from diegod.telemetry import logs

_SECTIONS = {
    "writes": writes.run,
    "tasks": tasks.run,
    "first_container": first_container.run,
    "instances": instances.run,
    "docker": docker.run,
    "at_rest": at_rest.run,
    "convergence": convergence.run,
    "dashboard": dashboard.run,
    "lost": lost.run,
    "machine": machine.run,
    "ring": ring.run,
    "scheduler": scheduler.run,
    "slices": slices.run,
    "images": images.run,
    "nginx": nginx.run,
    "push": push.run,
    "builds": builds.run,
    "router": router.run,
    "services": services.run,
    "many_services": many_services.run,
    "rotation": rotation.run,
    "failover": failover.run,
    "scale": scenarios.run,
}
#: These run only when they are named: they take long, or are a part of another section.
_NAMED_ONLY = {
    "scale_full": scenarios.run_full,
    "scale_one_domain": scenarios.run_one_domain,
    "failover_times": failover.run_faults,
    "pgbench": pgbench.run,
    "many_services_full": many_services.run_full_size,
}
#: This one has its own arguments, so it runs alone.
_BBS = "bbs"
#: Rough durations on two cores. Other sections take at most `_SHORT_MINUTES`.
_MINUTES = {
    "scale": 5,
    "scale_full": 100,
    "scale_one_domain": 20,
    "failover": 15,
    "failover_times": 10,
    "pgbench": 5,
    "push": 10,
    "builds": 10,
    "many_services_full": 5,
    "slices": 5,
    _BBS: 20,
}
_SHORT_MINUTES = 2


def main(arguments: list[str]) -> int:
    if arguments[:1] == [_BBS]:
        print(f"all parts take about {_minutes(_BBS)} min", file=sys.stderr, flush=True)
        os.execv(sys.executable, [sys.executable, "-m", "benchmarks.bbs", *arguments[1:]])
    sections, chosen = _SECTIONS | _NAMED_ONLY, arguments or list(_SECTIONS)
    if unknown := [name for name in chosen if name not in sections]:
        if unknown != ["--list"]:
            print(f'There is no benchmark "{unknown[0]}". Choose from these:', file=sys.stderr)
        print(*(f"  {name:<20}{_minutes(name):>4} min" for name in (*sections, _BBS)), sep="\n")
        return 0 if unknown == ["--list"] else 2
    logs.configure("console", "error")
    for number, name in enumerate(chosen):
        remaining = sum(map(_minutes, chosen[number:]))
        print(f"\n{name}: about {_minutes(name)} of the remaining {remaining} min", flush=True)
        for line in asyncio.run(sections[name]()):
            print(f"  {line}", flush=True)
    return 0


def _minutes(name: str) -> int:
    return _MINUTES.get(name, _SHORT_MINUTES)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
