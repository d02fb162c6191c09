"""Builds an image from a Dockerfile on this machine, with buildah or else with Docker."""

import json
import os
import platform
import tempfile
import tomllib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from diegod.client.sources import SourceError
from diegod.client.sources.docker_context import context_without_secrets
from diegod.client.sources.ignore_files import DOCKERIGNORE
from diegod.client.sources.notes import Topic, list_paths
from diegod.deploy.caller import Caller
from diegod.deploy.images.build_process import run_builder
from diegod.deploy.images.builder_choice import BUILDAH, DOCKER, find_builder, runtime_options
from diegod.models import limits
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.v1.record_pb2 import Cell
from diegod.world.programs import run_program
from diegod.world.text_files import optional_text

_REGISTRIES = Path("containers/registries.conf")
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class BuiltImage:
    """An image in the builder's local storage, which caches the layers for the next build."""

    builder: str  # the path of the builder's executable
    digest: str  # equal for identical builds

    def save_command(self, archive: Path) -> list[str]:
        if _name_of(self.builder) == DOCKER:
            return [self.builder, "save", "--output", str(archive), self.digest]
        return [self.builder, "push", "--quiet", self.digest, f"docker-archive:{archive}"]

    def volumes(self) -> list[str]:
        """Return the paths that the image declares with `VOLUME`."""
        is_docker = _name_of(self.builder) == DOCKER
        words = ["image", "inspect"] if is_docker else ["inspect", "--type", "image"]
        ended = run_program([self.builder, *words, self.digest], 120.0)
        try:
            found = json.loads(ended.stdout)
            config = found[0]["Config"] if is_docker else found["Docker"]["config"]
            return sorted(config.get("Volumes") or ())
        except (ValueError, LookupError, TypeError):
            name = _name_of(self.builder)
            raise DeployError(
                Reason.FAILED, f"{name} cannot inspect the image {self.digest}"
            ) from None


@dataclass(frozen=True)
class BuildExtras:
    inline_dockerfile: str = ""
    flags: Sequence[tuple[str, str]] = ()  # long names that both builders accept, and their values
    secrets: Sequence[tuple[str, bytes]] = field(default=(), repr=False)
    pulls: bool = False


_NO_EXTRAS = BuildExtras()


def _name_of(builder: str) -> str:
    """Return the builder's name. On Windows, the file is `docker.exe` or `docker.EXE`."""
    return Path(builder).stem.lower()


def platform_flags(cells: Iterable[Cell]) -> list[tuple[str, str]]:
    """Select the architecture of most cells, unless this machine has it too."""
    counts = Counter(cell.arch for cell in cells if cell.arch and cell.os != "windows")
    machine = platform.machine().lower()
    own = _ARCHITECTURES.get(machine, machine)
    arch = max(counts, key=lambda each: (counts[each], each == own), default=own)
    return [] if arch == own else [("platform", f"linux/{arch}")]


async def build_image(
    caller: Caller,
    context: Path | str,
    dockerfile: Path | str | None = None,
    arguments: Sequence[str] = (),
    target: str = "",
    extras: BuildExtras = _NO_EXTRAS,
) -> BuiltImage:
    """Build an image. `context` may be a URL, and `arguments` have the form NAME=VALUE."""
    file = Path(dockerfile or Path(context, "Dockerfile"))
    text = extras.inline_dockerfile or optional_text(file, limits.SOURCE_TEXT_MIB_MAX << 20)
    builder = await find_builder(text or "", caller.warn)
    if builder is None:
        raise DeployError(
            Reason.FAILED,
            f"building an image requires {BUILDAH} or {DOCKER}, and neither is in PATH. On "
            f"Debian: apt-get install {BUILDAH}",
        )
    with tempfile.TemporaryDirectory(prefix="diegod-build-") as scratch:
        id_file = Path(scratch) / "id"
        safe = partial(_without_secrets, caller, Path(scratch))
        flags = [*extras.flags]
        for number, (flag, value) in enumerate(flags):
            if flag == "build-context":
                name, _, source = value.partition("=")
                flags[number] = flag, f"{name}={safe(source, [DOCKERIGNORE])}"
        # Which further ignore file applies depends on the builder and its version.
        others = Path(f"{file}{DOCKERIGNORE}"), Path(context, ".containerignore")
        context = safe(context, [] if any(map(os.path.exists, others)) else [DOCKERIGNORE])
        extras = replace(extras, flags=flags)
        command = build_command(
            builder, id_file, context, dockerfile, arguments, target=target, extras=extras
        )
        await run_builder(caller, command, [value for _, value in extras.secrets])
        return BuiltImage(builder, id_file.read_text().strip())


def _without_secrets(
    caller: Caller, scratch: Path, context: Path | str, ignore_files: Sequence[str]
) -> Path | str:
    """Return the context, or a copy in `scratch` if it contains diegod's own secrets."""
    if not os.path.isdir(context):
        return context
    copy = Path(tempfile.mkdtemp(dir=scratch), "context")
    try:
        secrets = context_without_secrets(Path(context), ignore_files, copy)
    except SourceError as error:
        raise DeployError(Reason.INVALID_REQUEST, str(error)) from None
    if secrets:
        caller.note(f"note: {Topic.OWN_FILE.value.format(list_paths(secrets))}")
    return copy if secrets else context


def build_command(
    builder: str,
    id_file: Path,
    context: Path | str,
    dockerfile: Path | str | None,
    arguments: Sequence[str],
    *,
    target: str = "",
    extras: BuildExtras = _NO_EXTRAS,
) -> list[str]:
    """Return the command. `id_file` must be in a private directory, which also gets the secrets."""
    options = [word for each in arguments for word in ("--build-arg", each)]
    options += ["--file", str(dockerfile)] if dockerfile else []
    options += ["--target", target] if target else []
    if _name_of(builder) == BUILDAH:  # OCI's own format has no place for a HEALTHCHECK
        options += ["--format", "docker", "--layers", *_docker_hub_options(id_file.parent)]
        options += runtime_options()
    options += _extra_options(extras, id_file.parent, _name_of(builder))
    return [builder, "build", "--iidfile", str(id_file), *options, str(context)]


def _docker_hub_options(scratch: Path) -> list[str]:
    """Make `FROM nginx` mean Docker Hub, unless the machine's settings name other registries.

    Debian's buildah knows only a few short names. Its drop-in files still apply after this file.
    """
    given = os.environ.get("CONTAINERS_REGISTRIES_CONF") or os.environ.get("REGISTRIES_CONFIG_PATH")
    files = (
        [Path(given)] if given else [Path.home() / ".config" / _REGISTRIES, "/etc" / _REGISTRIES]
    )
    try:
        text = next((each.read_text() for each in files if each.exists()), "")
        settings = tomllib.loads(text)
    except (OSError, ValueError):
        return []  # buildah reports it
    if "unqualified-search-registries" in settings or "registries" in settings:
        return []
    file = scratch / _REGISTRIES.name
    file.write_text(f'unqualified-search-registries = ["docker.io"]\n{text}')
    return [f"--registries-conf={file}"]


def _extra_options(extras: BuildExtras, scratch: Path, builder: str) -> Iterator[str]:
    """Writes the files that the options name. Only its owner can read `scratch`."""
    yield from (f"--{name}={value}" for name, value in extras.flags)
    if extras.pulls:
        yield "--pull-always" if builder == BUILDAH else "--pull"
    if extras.inline_dockerfile:
        (scratch / "Dockerfile").write_text(extras.inline_dockerfile, encoding="utf-8")
        yield f"--file={scratch / 'Dockerfile'}"
    for number, (name, value) in enumerate(extras.secrets):
        (file := scratch / f"secret-{number}").write_bytes(value)
        # Without the type, buildah passes an empty secret if a variable is named like the ID.
        yield f"--secret=type=file,id={name},src={file}"
