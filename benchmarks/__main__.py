"""`python -m benchmarks [SECTION]…`: all sections, or those that are named."""

import asyncio
import sys

from benchmarks import (
    at_rest,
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
    "services": services.run,
    "many_services": many_services.run,
    "rotation": rotation.run,
    "failover": failover.run,
    "scale": scenarios.run,
}
#: Parts of sections, which run alone only when they are named.
_PARTS = {
    "scale_full": scenarios.run_full,
    "scale_one_domain": scenarios.run_one_domain,
    "failover_times": failover.run_faults,
    "pgbench": pgbench.run,
    "many_services_full": many_services.run_full_size,
}


def main() -> int:
    chosen = sys.argv[1:] or list(_SECTIONS)
    logs.configure("console", "error")
    for name in chosen:
        print(f"\n{name}", flush=True)
        for line in asyncio.run((_SECTIONS | _PARTS)[name]()):
            print(f"  {line}", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
