"""A whole cluster on machines of its own: the control plane and a cell on the first, and a cell on
each other one.
"""

import json
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.cluster.machines import Machine, machines
from tests.cluster.roles import Node, Processes, Site, new_site, write_settings
from tests.cluster.terminal import PROGRAM, Terminal

HOST_PORTS = "61000-61099"


@dataclass(frozen=True)
class SiteOnMachines:
    site: Site
    processes: Processes
    machines: list[Machine]

    def run(self, *words: str) -> str:
        """A command of a user on the first machine."""
        done = subprocess.run(
            [*self.machines[0].inside, str(PROGRAM), *words],
            cwd=self.site.terminal.home,
            env=self.site.terminal.environ,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=90,
            check=False,
        )
        assert done.returncode == 0, (words, done.stdout, done.stderr)
        return done.stdout

    def container_on(self, cell_id: str, guid: str) -> int:
        """A process of this LRP there. Other tests have the same names and instance guids."""
        rows = map(json.loads, self.run("lrp", "ps", "-o", "json", guid).splitlines())
        [instance] = [row["instance_guid"] for row in rows if row["cell_id"] == cell_id]
        wanted = f"INSTANCE_GUID={instance}".encode()
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                environment = (process / "environ").read_bytes().split(b"\0")
                if wanted in environment and _runs_for(process, self.site.nodes[cell_id]):
                    return int(process.name)
        raise AssertionError(f"no container of {guid} on {cell_id}")


def _runs_for(process: Path, cell: Node) -> bool:
    """Whether its parent is a conmon of this cell, which has the cell's directory in arguments."""
    parent = int((process / "stat").read_bytes().rpartition(b")")[2].split()[1])
    return bytes(cell.folder) in Path(f"/proc/{parent}/cmdline").read_bytes()


def furnish(site: Site, node: Node, more: Mapping[str, Mapping[str, object]]) -> None:
    """`more` settings of a cell, by section."""
    sections = site.settings(node)
    sections["node"]["bind"] = node.host
    if node.role == "cell":
        sections["cell"] |= {"backends": ["runc"], "host_ports": HOST_PORTS}
        sections |= {name: dict(section) for name, section in more.items()}
    write_settings(node, sections)


@contextmanager
def site_on_machines(terminal: Terminal, count: int) -> Iterator[SiteOnMachines]:
    with machines(count) as made:
        site = new_site(terminal)
        cells = [f"cell-{number}" for number in range(1, count + 1)]
        places = {"bbs-1": 0, "brain-1": 0, **{cell: n for n, cell in enumerate(cells)}}
        for id_, number in places.items():
            role, machine = id_.partition("-")[0], made[number]
            site.add(role, id_, host=machine.address, inside=machine.inside)
        site.issue("user", "alice", site.folder / "alice")
        for node in site.nodes.values():
            furnish(site, node, {})
        site.init_stores()
        processes = Processes(site)
        try:
            processes.start("bbs-1")
            processes.start("brain-1", *cells)
            site.user()
            yield SiteOnMachines(site, processes, made)
        finally:
            processes.end()
