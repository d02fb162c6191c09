"""Generates the web page that shows which container a web server runs in.

The page is created only if the root file system has a template for it. It is bind-mounted into the
container, because all containers share the image.
"""

import html
from collections.abc import Mapping
from pathlib import Path

from diegod.contracts.backend import ContainerSpec, Mount
from diegod.rootfs import within
from diegod.rootfs.busybox import INDEX, TEMPLATE

_PAGE_PATH = f"/{INDEX}"
_BYTES_MAX = 64 * 1024


def page(root: Path, backend_dir: Path, spec: ContainerSpec) -> list[Mount]:
    """Write the page to `backend_dir`, and return its mount if there is one.

    This call blocks.
    """
    template = within.read_beginning(root, TEMPLATE, _BYTES_MAX)
    mounted = [mount.path for mount in spec.options.mounts]
    mounted += [file.path for file in spec.secret_files]
    if template is None or any(
        f"{_PAGE_PATH}/".startswith(f"{path.rstrip('/')}/") for path in mounted
    ):
        return []
    written = backend_dir / "index.html"
    written.write_text(render(template.decode(), spec))
    written.chmod(0o644)
    return [Mount(_PAGE_PATH, written)]


def render(template: str, spec: ContainerSpec) -> str:
    known: Mapping[str, str] = {
        **spec.labels,
        "cell": spec.owner.cell_id,
        "handle": spec.handle,
        "pid": "unknown",  # Docker assigns a pid only at start
    }
    for name, value in known.items():
        template = template.replace(f"{{{name}}}", html.escape(value))
    return template
