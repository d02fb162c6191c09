"""Creates the host files that a container needs, and describes them to the Docker Engine.

Blocking. When it is repeated after a crash, everything is created again.
"""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec, Mount
from diegod.rootfs.program import check_program

from diegod_docker import resolver, secret_environment, secret_files, standard_input
from diegod_docker.page import page


def furnish(
    spec: ContainerSpec, root: Path, beside: Path, private: Path, name_server: str = ""
) -> ContainerSpec:
    """The same container, without anything that must reach no disk.

    `root`: its root file system. `beside`: a folder of the container's. `private`: one in memory.
    `name_server`: the address for its resolv.conf, or "" if Docker writes that file.
    """
    if not _comes_with_a_mount(spec):
        check_program(root, spec.argv, spec.env, spec.working_dir)
    beside.mkdir(mode=0o700, exist_ok=True)
    secret_files.remove(private)
    if spec.options.standard_input:
        standard_input.begin_to_wait(beside)
    mounts = [
        *spec.options.mounts,
        *page(root, beside, spec),
        *(resolver.resolv_conf(spec, beside, name_server) if name_server else ()),
        *secret_files.furnish(private, root, spec),
        *_environment(private, root, spec),
    ]
    told = replace(spec, options=replace(spec.options, mounts=mounts), secret_files=())
    if not spec.secret_variables:
        return told
    public = {name: value for name, value in spec.env.items() if name not in spec.secret_variables}
    return replace(told, argv=secret_environment.given(spec.argv), env=public)


def _comes_with_a_mount(spec: ContainerSpec) -> bool:
    """Then the root file system does not have its program, and need not."""
    program = spec.argv[0] if spec.argv else ""
    mounts = spec.options.mounts
    return any(f"{program}/".startswith(f"{mount.path.rstrip('/')}/") for mount in mounts)


def _environment(private: Path, root: Path, spec: ContainerSpec) -> Iterator[Mount]:
    if not spec.secret_variables:
        return
    shell = shutil.which("busybox")
    if shell is None:
        raise BackendError(
            "busybox not found in PATH: it is required for secret environment variables"
        )
    secrets = {name: spec.env[name] for name in spec.secret_variables if name in spec.env}
    written = secret_files.write(
        private / "environment", secret_environment.script(secrets, spec.env).encode(), root, spec
    )
    yield Mount(secret_environment.SHELL, Path(shell).resolve(), read_only=True)
    yield Mount(secret_environment.VARIABLES, written, read_only=True)
