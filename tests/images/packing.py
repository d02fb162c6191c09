"""Packs a directory into an OCI image with umoci, and pushes it to a registry with skopeo."""

import subprocess
from collections.abc import Sequence
from pathlib import Path


def pack(layout: Path, tag: str, root: Path, *config: str) -> None:
    """Pack `root` as an image. `config` has `umoci config` options, such as --config.cmd=nginx."""
    image = f"{layout}:{tag}"
    if not layout.exists():
        run("umoci", "init", "--layout", str(layout))
    run("umoci", "new", "--image", image)
    run("umoci", "insert", "--image", image, str(root), "/")
    if config:
        run("umoci", "config", "--image", image, *config)


def push(layout: Path, tag: str, name: str, *options: str) -> None:
    """Push an image to a test registry. `name` is HOST:PORT/NAME:TAG."""
    run("skopeo", "copy", "-q", *options, f"oci:{layout}:{tag}", f"docker://{name}")


def run(*argv: str) -> str:
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(argv)}: {done.stderr}"
    return done.stdout


def flags(name: str, values: Sequence[str]) -> list[str]:
    return [f"--config.{name}={value}" for value in values]


def write_file(root: Path, path: str, text: str) -> None:
    """Write a file of an image. A script becomes executable."""
    file = root / path.lstrip("/")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
    file.chmod(0o755 if text.startswith("#!") else 0o644)
