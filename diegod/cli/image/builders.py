"""Builds an image from a Dockerfile on this machine, with buildah or else with Docker."""

import json
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from diegod.cli.terminal.errors import FAILED, CliError

_BUILDAH, _DOCKER = "buildah", "docker"
_STDERR = 2


@dataclass(frozen=True)
class BuiltImage:
    """It lies with its builder, who keeps the layers for the next build."""

    builder: str  # where the program is
    digest: str  # the same build has the same one

    def save(self, archive: Path) -> None:
        """As `docker save` writes it."""
        if Path(self.builder).name == _DOCKER:
            _run([self.builder, "save", "--output", str(archive), self.digest])
        else:
            _run([self.builder, "push", "--quiet", self.digest, f"docker-archive:{archive}"])

    def volumes(self) -> list[str]:
        """Return the paths that the image declares with `VOLUME`."""
        is_docker = Path(self.builder).name == _DOCKER
        words = ["image", "inspect"] if is_docker else ["inspect", "--type", "image"]
        ended = subprocess.run(
            [self.builder, *words, self.digest], stdout=subprocess.PIPE, check=False
        )
        try:
            found = json.loads(ended.stdout)
            config = found[0]["Config"] if is_docker else found["Docker"]["config"]
            return sorted(config.get("Volumes") or ())
        except (ValueError, LookupError):
            name = Path(self.builder).name
            raise CliError(f"{name} cannot inspect the image {self.digest}", FAILED) from None


@dataclass(frozen=True)
class BuildExtras:
    inline_dockerfile: str = ""
    flags: Sequence[tuple[str, str]] = ()  # long names that both builders accept, and their values
    secrets: Sequence[tuple[str, bytes]] = field(default=(), repr=False)
    pulls: bool = False


_NO_EXTRAS = BuildExtras()


def build_image(
    context: Path | str,
    dockerfile: Path | str | None = None,
    arguments: Sequence[str] = (),
    target: str = "",
    extras: BuildExtras = _NO_EXTRAS,
) -> BuiltImage:
    """`context` may be a URL. `arguments`: NAME=VALUE. The builder prints to standard error."""
    builder = shutil.which(_BUILDAH) or shutil.which(_DOCKER)
    if builder is None:
        raise CliError(
            f"building an image requires {_BUILDAH} or {_DOCKER}, and neither is in PATH. On "
            f"Debian: apt-get install {_BUILDAH}",
            FAILED,
        )
    options = [word for each in arguments for word in ("--build-arg", each)]
    options += ["--file", str(dockerfile)] if dockerfile else []
    options += ["--target", target] if target else []
    if Path(builder).name == _BUILDAH:  # OCI's own format has no place for a HEALTHCHECK
        options += ["--format", "docker", "--layers"]
    with tempfile.TemporaryDirectory(prefix="diegod-build-") as scratch:
        written = Path(scratch) / "id"
        options += _extra_options(extras, Path(scratch), Path(builder).name)
        _run([builder, "build", "--iidfile", str(written), *options, str(context)])
        return BuiltImage(builder, written.read_text().strip())


def _extra_options(extras: BuildExtras, scratch: Path, builder: str) -> Iterator[str]:
    """Writes the files that the options name. Only its owner can read `scratch`."""
    yield from (f"--{name}={value}" for name, value in extras.flags)
    if extras.pulls:
        yield "--pull-always" if builder == _BUILDAH else "--pull"
    if extras.inline_dockerfile:
        (scratch / "Dockerfile").write_text(extras.inline_dockerfile, encoding="utf-8")
        yield f"--file={scratch / 'Dockerfile'}"
    for number, (name, value) in enumerate(extras.secrets):
        (file := scratch / f"secret-{number}").write_bytes(value)
        yield f"--secret=id={name},src={file}"


def _run(command: Sequence[str]) -> None:
    """Its output is for people; standard output is for data."""
    ended = subprocess.run(command, stdout=_STDERR, check=False)
    if ended.returncode:
        name = Path(command[0]).name
        raise CliError(f"{name} {command[1]} exited with status {ended.returncode}", FAILED)
