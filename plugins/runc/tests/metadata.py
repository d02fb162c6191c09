"""Prints, as JSON, which containers get a reply from a mock of a cloud's metadata service.

`test_network.py` runs it in an isolated network namespace: BUSYBOX RUN_DIR DIRECTORY.
"""

import asyncio
import json
import sys
from collections.abc import Sequence
from pathlib import Path

from diegod.cellruntime.containers.egress import reachable
from diegod.contracts.backend import ContainerBackend, ContainerOptions
from diegod.testing.backend_bench import Bench, output
from diegod.v1.definition_pb2 import EgressRule
from tests.elsewhere import machine_elsewhere

from diegod_runc.backend import RuncBackend

GATEWAY, METADATA, PORT = "169.254.169.253", "169.254.169.254", 80
NAMED = EgressRule(protocol="tcp", destinations=[METADATA], ports=["80"])
CASES = {
    "no rule": [],
    "a rule for all addresses": [EgressRule(protocol="tcp")],
    "a rule that names it": [NAMED],
}


async def answers(busybox: str, run_dir: str, directory: Path) -> dict[str, str]:
    settings: dict[str, object] = {"preloaded": {"busybox": busybox}, "run_dir": run_dir}
    bench = Bench(
        lambda owner: RuncBackend(owner, directory / "state", settings),
        directory / "containers",
        "preloaded:busybox",
        20,
    )

    async def answer(agent: ContainerBackend, rules: Sequence[EgressRule]) -> str:
        options = ContainerOptions(egress=reachable(rules))
        spec = bench.spec("nc", "-w", "1", METADATA, str(PORT), options=options)
        await bench.run(agent, spec)
        return output(spec).decode()

    try:
        agent = await bench.agent()
        found = await asyncio.gather(*(answer(agent, rules) for rules in CASES.values()))
        settings["deny"] = ["192.0.2.0/24"]
        other = await answer(await bench.agent(), [])
        settings["deny"] = ["169.254.0.0/16"]
        strict = await answer(await bench.agent(), [NAMED])
    finally:
        await bench.end()
    denying = {"`deny` for another network": other, "a rule that names it, and `deny`": strict}
    return dict(zip(CASES, found, strict=True)) | denying


if __name__ == "__main__":
    with machine_elsewhere("metadata", GATEWAY, METADATA, PORT):
        print(json.dumps(asyncio.run(answers(sys.argv[1], sys.argv[2], Path(sys.argv[3])))))
