"""One task and one LRP that run on every backend, and their expected results.

The definitions contain nothing backend-specific. A process receives any details that it needs about
its environment at run time.
"""

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

#: Runs a diegod command, and returns its exit status and stdout.
Command = Callable[..., tuple[int, str]]

_WORK = """
echo "$GREETING from $DIEGOD_TASK_GUID" >result
cat result; echo to-stderr >&2
exit 7
"""

TASK: Mapping[str, Any] = {
    "kind": "task",
    "task_guid": "same",
    "rootfs": "preloaded:busybox",
    "environment_variables": {"GREETING": "hello"},
    "action": {
        "timeout": {
            "timeout_ms": 60_000,
            "action": {"run": {"path": "sh", "args": ["-c", f"cd /tmp; {_WORK}"]}},
        }
    },
    "result_file": "/tmp/result",
}
LRP: Mapping[str, Any] = {
    "kind": "lrp",
    "process_guid": "same-web",
    "instances": 2,
    "rootfs": "preloaded:busybox",
    "setup": {"run": {"path": "sh", "args": ["-c", "echo set up"]}},
    "action": {"run": {"path": "sh", "args": ["-c", "exec busybox httpd -f -p $PORT -h /tmp"]}},
    "ports": [{"container_port": 8080}],
    "check_definition": {"checks": [{"tcp_check": {"port": 8080}}]},
    "sidecars": [{"name": "beside", "action": {"run": {"path": "sleep", "args": ["1000"]}}}],
}


def answers(diegod: Command, folder: Path) -> dict[str, object]:
    """Run the task and the LRP, and return their results in a backend-independent form."""
    spec = folder / "same.yaml"
    spec.write_text(json.dumps(TASK) + "\n---\n" + json.dumps(LRP))
    applied = diegod("apply", str(spec))
    waited = diegod("task", "wait", "same")
    task = json.loads(diegod("task", "show", "same", "-o", "json")[1])
    instances = [
        json.loads(line) for line in diegod("lrp", "ps", "same-web", "-o", "json")[1].splitlines()
    ]
    found = {
        "applied": applied[0],
        "waited": waited[0],
        "status": task["exit_status"],
        "failure": task["failure"],
        "result": task["result"],
        "output": diegod("logs", "same")[1],
        "instances": [(each["index"], each["state"], each["routable"]) for each in instances],
    }
    diegod("lrp", "rm", "same-web", "-y")
    return found


EXPECTED = {
    "applied": 0,
    "waited": 1,
    "status": 7,
    "failure": "PROGRAM",
    "result": "hello from same\n",
    "output": "hello from same\n",
    "instances": [(0, "RUNNING", True), (1, "RUNNING", True)],
}
