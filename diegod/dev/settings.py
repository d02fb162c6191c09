"""Generates the `diegod.toml` of one part of a dev cluster."""

import json

from diegod.dev.layout import HOST, Layout, Part
from diegod.process.host_memory import host_memory_mb

_CONTAINERS_A_CELL = 125
_FREE_DISK_MB = 32  # a laptop's disk may be nearly full


def text_of(layout: Layout, part: Part) -> str:
    folder = layout.part_dir(part)
    endpoints = ", ".join(json.dumps(address) for address in layout.bbs_addresses)
    lines = [
        f'roles = ["{part.role}"]',
        "[cluster]",
        f"name = {json.dumps(layout.cluster)}",
        f"endpoints = [{endpoints}]",
        "[node]",
        f"id = {json.dumps(part.name)}",
        f"zone = {json.dumps(part.zone or 'z1')}",
        f"bind = {json.dumps(HOST)}",
        f"data_dir = {json.dumps(str(folder / 'data'))}",
        f"run_dir = {json.dumps(str(layout.run_dir))}",
        "[tls]",
        f"dir = {json.dumps(str(folder / 'tls'))}",
        "[telemetry]",
        'metrics = ""',
    ]
    if part.role == "bbs":
        lines += ["[bbs]", f"port = {part.port}", f"raft_port = {part.raft_port}"]
        lines += [f"min_free_disk_mb = {_FREE_DISK_MB}"]
    elif part.role == "brain":
        lines += ["[brain]", f"port = {part.port}"]
    else:
        lines += _of_cell(layout, part)
    return "\n".join(lines) + "\n"


def _of_cell(layout: Layout, part: Part) -> list[str]:
    cells = len(layout.of_role("cell"))
    return [
        "[cell]",
        f"port = {part.port}",
        f"backends = {json.dumps(layout.backend.split(','))}",
        f'host_ports = "{part.host_ports}"',
        f"memory_mb = {host_memory_mb() // (2 * cells)}",
        f"max_containers = {_CONTAINERS_A_CELL}",
        f"protected_paths = {json.dumps([str(path) for path in layout.own_directories])}",
        "[cell.volumes.host]",
        f"shared = {{ path = {json.dumps(str(layout.shared_dir))} }}",
        "[cell.downloads]",
        'inside = ["0.0.0.0/0", "::/0"]',  # a dev cluster runs on the user's own machine
        "[cell.volumes.drivers]",
        f"shared_folder = {{ path = {json.dumps(str(layout.shared_volumes_dir))} }}",
    ]
