"""Runs the backend in a new network namespace that still has the host's /sys, as under `nsenter
--net`, and prints the results as JSON.

`test_in_namespace.py` runs it: BUSYBOX RUN_DIR DIRECTORY.
"""

import asyncio
import json
import subprocess
import sys
from pathlib import Path

from diegod.oci import host
from diegod.oci.names import Names
from diegod.oci.network import bridge
from diegod.testing.backend_bench import OWNER, Bench, output

from diegod_runc.backend import RuncBackend

_UPLINK = """
link set lo up
link add uplink mtu 1400 type veth peer name far
address add 10.254.9.1/30 dev uplink
link set uplink up
link set far up
route add default via 10.254.9.2
"""


async def findings(busybox: str, run_dir: str, directory: Path) -> dict[str, object]:
    settings = {"preloaded": {"busybox": busybox}, "run_dir": run_dir, "spare_networks": 1}
    bench = Bench(
        lambda owner: RuncBackend(owner, directory / "state", settings),
        directory / "containers",
        "preloaded:busybox",
        20,
    )
    names = Names.of(OWNER, Path(run_dir))
    try:
        agent = await bench.agent()
        assert isinstance(agent, RuncBackend)
        marks = Path("/run/diegod").glob(f"ip_forward*/owner-{names.short}")
        found: dict[str, object] = {
            "restored": await agent._network.restore_bridge(),
            "uplinks": host.links(),
            "shares ip_forward": "ip_forward" in [mark.parent.name for mark in marks],
        }
        spec = bench.spec("cat", "/sys/class/net/eth0/mtu")
        await bench.run(agent, spec)
        found["mtu"] = output(spec).decode().strip()
        found["has bridge"] = names.bridge in bridge.links(names)
    finally:
        await bench.end()
    return found


if __name__ == "__main__":
    subprocess.run(["ip", "-batch", "-"], input=_UPLINK, text=True, check=True)
    print(json.dumps(asyncio.run(findings(sys.argv[1], sys.argv[2], Path(sys.argv[3])))))
