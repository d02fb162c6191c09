"""The cost of a cell and of a router in a cluster with many services. Needs root.

Each case runs in its own network and PID namespaces, so its daemons and rules disappear with it.
"""

import asyncio
import json
import sys
import tempfile
from collections.abc import Sequence

_UNSHARE = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")


async def run() -> list[str]:
    return [
        *await _compare("cell", ("100", "10,000")),
        *await _compare("router", ("100", "10,000")),
    ]


async def run_full_size() -> list[str]:
    return [
        *await _compare("cell", ("full-cell", "one-domain")),
        *await _compare("router", ("full-router",)),
    ]


async def _compare(role: str, shapes: Sequence[str]) -> list[str]:
    results = [await _measure(role, shape) for shape in shapes]
    lines = [f"{role:<58}" + "".join(f"{shape:>12}" for shape in shapes)]
    for name in results[0]:
        values = [each[name] for each in results]
        ratio = f"{values[1] / values[0]:9.1f} ×" if shapes[0] == "100" and values[0] else ""
        lines.append(f"  {name:<56}" + "".join(f"{each:12.1f}" for each in values) + ratio)
    return lines


async def _measure(role: str, shape: str) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="diegod-bench-") as directory:
        command = (*_UNSHARE, sys.executable, "-m", f"{__name__}.case", role, shape, directory)
        process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
        try:
            output, _ = await process.communicate()
        finally:
            if process.returncode is None:
                process.kill()
                await process.wait()
    if process.returncode:
        raise SystemExit(f"the case {role} {shape} failed with status {process.returncode}")
    return dict(json.loads(output))
