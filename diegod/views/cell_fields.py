"""Lists the fields of a cell for `cell show` and the dashboard."""

from collections.abc import Iterator

from diegod.models.quantities import amount_mb
from diegod.status.images import progress
from diegod.status.network_findings import subnet_text
from diegod.v1.cell_pb2 import CellStatus
from diegod.v1.record_pb2 import Cell, NetworkNode
from diegod.views.records import cell_note, since


def cell_fields(
    status: CellStatus, now: float, node: NetworkNode | None = None
) -> Iterator[tuple[str, str]]:
    cell, used = status.cell, status.used
    capacity = cell.capacity
    yield "cell", cell.cell_id
    yield "state", f"{Cell.State.Name(cell.state)} since {since(cell.since, now)}"
    yield "unschedulable", cell_note(status)
    yield "zone", cell.zone
    yield "address", cell.address
    for subnet in node.subnets if node else ():
        yield "subnet", subnet_text(subnet)
    yield "cannot isolate", node.cannot_isolate if node else ""
    yield "backend", f"{cell.backend}: {cell.isolation}"
    yield "memory", f"{amount_mb(used.memory_mb)} of {amount_mb(capacity.memory_mb)} reserved"
    yield "disk", f"{amount_mb(used.disk_mb)} of {amount_mb(capacity.disk_mb)} reserved"
    yield "containers", f"{used.containers} of {capacity.containers}"
    yield "images", "; ".join(progress(pull) for pull in cell.pulls if not pull.work_guid)
    downloads = (progress(pull) for pull in cell.pulls if pull.work_guid and pull.image)
    yield "downloads", "; ".join(downloads)
    yield "rootfs", " ".join(cell.rootfs_providers)
    if cell.rootfs_paths:
        yield "rootfs paths", " ".join(each.path for each in cell.rootfs_paths)
    if cell.exec_domains:
        yield "exec domains", " ".join(cell.exec_domains)
    yield "host directories", " ".join(folder.name for folder in cell.host_folders)
    yield (
        "volume drivers",
        "; ".join(
            f"{each.name} (unavailable: {each.problem})" if each.problem else each.name
            for each in cell.volume_drivers
        ),
    )
    yield "placement tags", " ".join(cell.placement_tags)
    yield "system", " ".join(filter(None, (cell.os, cell.os_version, cell.arch)))
    yield "optional tags", " ".join(cell.optional_placement_tags)
    yield "incarnation", str(cell.incarnation)
    yield "revision", str(cell.provenance.revision)
