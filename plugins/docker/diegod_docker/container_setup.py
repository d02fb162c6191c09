"""Creates the host files that a container needs, and describes them to the Docker Engine.

The functions in this module block. A retry after a crash creates all files again.
"""

import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from diegod.contracts.backend import BackendError, ContainerSpec, Mount
from diegod.rootfs.program import check_program

from diegod_docker import resolver, secret_environment, secret_files, standard_input
from diegod_docker.page import page


def set_up_container(
    spec: ContainerSpec, root: Path, backend_dir: Path, secrets_dir: Path, dns_server: str = ""
) -> ContainerSpec:
    """Create the container's host files, and return a spec that has mounts instead of secrets.

    `root` is its root file system, `backend_dir` its directory for backend files, and `secrets_dir`
    a directory in memory. `dns_server` is the address for its resolv.conf, or "" if Docker writes
    that file.
    """
    if not _is_executable_mounted(spec):
        check_program(root, spec.argv, spec.env, spec.working_dir)
    backend_dir.mkdir(mode=0o700, exist_ok=True)
    secret_files.remove(secrets_dir)
    if spec.options.standard_input:
        standard_input.mark_waiting(backend_dir)
    mounts = [
        *spec.options.mounts,
        *page(root, backend_dir, spec),
        *(resolver.resolv_conf(spec, backend_dir, dns_server) if dns_server else ()),
        *secret_files.create(secrets_dir, root, spec),
        *_secret_variable_mounts(secrets_dir, root, spec),
    ]
    engine_spec = replace(spec, options=replace(spec.options, mounts=mounts), secret_files=())
    if not spec.secret_variables:
        return engine_spec
    public = {name: value for name, value in spec.env.items() if name not in spec.secret_variables}
    return replace(engine_spec, argv=secret_environment.wrap_command(spec.argv), env=public)


def _is_executable_mounted(spec: ContainerSpec) -> bool:
    """Return whether a mount provides the executable, so the root file system need not have it."""
    program = spec.argv[0] if spec.argv else ""
    mounts = spec.options.mounts
    return any(f"{program}/".startswith(f"{mount.path.rstrip('/')}/") for mount in mounts)


def _secret_variable_mounts(secrets_dir: Path, root: Path, spec: ContainerSpec) -> Iterator[Mount]:
    if not spec.secret_variables:
        return
    shell = shutil.which("busybox")
    if shell is None:
        raise BackendError(
            "busybox not found in PATH: it is required for secret environment variables"
        )
    secrets = {name: spec.env[name] for name in spec.secret_variables if name in spec.env}
    written = secret_files.write(
        secrets_dir / "environment",
        secret_environment.script(secrets, spec.env).encode(),
        root,
        spec,
    )
    yield Mount(secret_environment.SHELL, Path(shell).resolve(), read_only=True)
    yield Mount(secret_environment.VARIABLES, written, read_only=True)
