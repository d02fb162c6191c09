"""Deploys an example spec on several machines, and runs its clients and its faults."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic
from typing import Any

import yaml

from tests.cluster.roles import sweep
from tests.cluster.site_on_machines import SiteOnMachines
from tests.cluster.waiting import until
from tests.images import packing
from tests.repo.tree import ROOT

EXAMPLES = ROOT / "docs/examples/clustered"
#: The first machine has the control plane, so the tests never disconnect it.
FIRST = "cell-1"
_WITHIN_S = 90.0


@dataclass
class Application:
    site: SiteOnMachines
    directory: Path
    guids: list[str] = field(default_factory=list)

    def deploy(self, name: str, make_image: Callable[..., None]) -> None:
        """Apply an unchanged example, with index 0 not on the first machine, and start a client."""
        spec = EXAMPLES / f"{name}.yaml"
        self.prepare(spec, make_image)
        self.site.run("cell", "cordon", FIRST)
        self.site.run("apply", "--detach", str(spec))
        self.until("index 0 is placed", lambda: self.instances(name).get(0, {}).get("cell_id"))
        self.site.run("cell", "uncordon", FIRST)
        for guid in self.guids:
            self.site.run("wait", guid, "--for", "rolled-out", "--timeout", "150s")

    def prepare(self, spec: Path, make_image: Callable[..., None]) -> None:
        """Import an example's image, create its volumes, and start a client."""
        documents = list(yaml.safe_load_all(spec.read_text()))
        image = documents[0]["rootfs"].removeprefix("docker://")
        self._import(image, make_image)
        self.guids = [document["process_guid"] for document in documents]
        for guid in self.guids:
            self.site.run("volume", "create", guid, "--size", "4096")
        self._start_client(documents[0])

    def _start_client(self, server: dict[str, Any]) -> None:
        client = {
            "kind": "lrp",
            "process_guid": "client",
            "rootfs": server["rootfs"],
            "placement": {"cell_id": FIRST},
            "action": {"run": {"path": "sleep", "args": ["100000"]}},
        }
        spec = self.directory / "client.yaml"
        spec.write_text(yaml.safe_dump(client))
        self.site.run("apply", str(spec))

    def _import(self, image: str, make_image: Callable[..., None]) -> None:
        layout, archive = self.directory / "layout", self.directory / "image.tar"
        make_image(layout, "image", ROOT / ".cache/packages", self.directory)
        packing.run("skopeo", "copy", "-q", f"oci:{layout}:image", f"oci-archive:{archive}")
        self.site.run("image", "import", str(archive), "--name", image, "--wait")

    def client(self, *command: str) -> str:
        """Run a command in the client's container. Return its output, or "" if it fails."""
        done = self.site.attempt("exec", "client", "--", "timeout", "10", *command)
        if done.status:
            print(command, done.err.partition("\n")[0])
        return "" if done.status else done.out.strip()

    def instances(self, guid: str) -> dict[int, dict[str, Any]]:
        return {row.get("index", 0): row for row in self.site.records("lrp", "ps", guid)}

    def until(self, what: str, look: Callable[[], object]) -> None:
        began = monotonic()
        until(what, look, _WITHIN_S)
        print(f"after {monotonic() - began:.1f} s: {what}")

    @contextmanager
    def partitioned(self, cell_id: str) -> Iterator[None]:
        """Drop all packets to and from this cell's machine."""
        assert cell_id != FIRST
        isolated = self.site.machine_of(cell_id)
        with ExitStack() as rules:
            rules.enter_context(isolated.dropping("meta protocol ip"))
            for machine in self.site.machines:
                rules.enter_context(machine.dropping(f"ip saddr {isolated.address}"))
            yield

    @contextmanager
    def without_machine_of(self, guid: str, index: int) -> Iterator[str]:
        """Disconnect this instance's machine, and yield its cell. Then reboot the cell."""
        cell_id = self.instances(guid)[index]["cell_id"]
        with self.partitioned(cell_id):
            self.site.processes.kill(cell_id)
            sweep(self.site.site.terminal, self.site.site.nodes[cell_id])
            yield cell_id
        self.site.processes.start(cell_id)

    def await_missing(self, cell_id: str) -> None:
        self.site.run("wait", f"cell:{cell_id}", "--for", "missing", "--timeout", "60s")

    def discard_data_on(self, cell_id: str) -> None:
        self.await_missing(cell_id)
        for name in self.guids:
            [shown] = self.site.records("volume", "show", name)
            [lost] = [each for each in shown["volume"]["folders"] if each["cell_id"] == cell_id]
            index = str(lost.get("index", 0))
            self.site.run("volume", "rm", name, "-y", "--accept-loss", "--index", index)

    def print_logs(self) -> None:
        """Print the logs, which pytest shows if the test has failed."""
        for guid in self.guids:
            print(self.site.attempt("explain", guid).out)
            logs = self.site.attempt("logs", guid, "--tail", "40")
            print(logs.out, logs.err)
