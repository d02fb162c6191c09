"""Finds the images that a Dockerfile uses, so that the cell can pull them for the build. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from diegod.builders.dockerfile.instructions import Instruction, expand, parse_instructions
from diegod.contracts.builder import BuildError
from diegod.models import limits
from diegod.models.definitions.image_reference import registry_image
from diegod.models.validation.field_rules import shortened


@dataclass(frozen=True)
class ImageUse:
    """A reference in FROM, COPY --from or RUN --mount=from."""

    line: int
    written: str
    name: str  # with the variables expanded

    @property
    def rootfs(self) -> str:
        return f"docker://{self.name}"


@dataclass
class _Stage:
    name: str
    base: ImageUse
    variables: dict[str, str]
    sources: list[ImageUse] = field(default_factory=list)


def used_images(path: str, text: str, arguments: Mapping[str, str], arch: str) -> list[ImageUse]:
    """Return the images of the last stage and of the stages that it needs. Raises BuildError."""
    stages = _stages(path, text, arguments, arch)
    if not stages:
        raise BuildError(f"{path} has no FROM instruction. Start it with FROM IMAGE")
    uses = sorted(_external_uses(stages), key=lambda use: use.line)
    for use in uses:
        if registry_image(use.rootfs) is None:
            has_variables = "$" in use.written
            fix = f"check the ARG values in {shortened(use.written)!r}"
            raise BuildError(
                f"{path}:{use.line}: {shortened(use.name)!r} is neither a stage nor an image name: "
                f"{fix if has_variables else 'use [HOST/]NAME[:TAG], with NAME in lower case'}"
            )
    if len({use.name for use in uses}) > limits.DOCKERFILE_IMAGES_MAX:
        raise BuildError(f"{path} uses more than {limits.DOCKERFILE_IMAGES_MAX} images")
    return uses


def _stages(path: str, text: str, arguments: Mapping[str, str], arch: str) -> list[_Stage]:
    platform = {"PLATFORM": f"linux/{arch}", "OS": "linux", "ARCH": arch, "VARIANT": ""}
    top = {side + key: value for side in ("BUILD", "TARGET") for key, value in platform.items()}
    stages: list[_Stage] = []
    for each in parse_instructions(text):
        variables = stages[-1].variables if stages else top
        if each.keyword == "ARG":
            _declare(each, variables, arguments)
        elif each.keyword == "FROM":
            if len(each.words) not in (1, 3):
                raise BuildError(f"{path}:{each.line}: expected FROM IMAGE [AS NAME]")
            base = ImageUse(each.line, each.words[0], expand(each.words[0], top))
            stages.append(_Stage(expand("".join(each.words[2:]), top).lower(), base, dict(top)))
        elif stages:
            stages[-1].sources += (
                ImageUse(each.line, word, expand(word, variables)) for word in _sources(each)
            )
    return stages


def _declare(arg: Instruction, variables: dict[str, str], arguments: Mapping[str, str]) -> None:
    for word in arg.words:
        name, has_default, default = word.partition("=")
        if name in arguments:
            variables[name] = arguments[name]
        elif has_default:
            variables[name] = expand(default, variables)


def _sources(instruction: Instruction) -> Iterator[str]:
    for flag in instruction.flags:
        name, _, value = flag.partition("=")
        if name == "--from":
            yield value
        elif name == "--mount":
            options = (option.partition("=") for option in value.strip("\"'").split(","))
            yield from (source for key, _, source in options if key == "from")


def _external_uses(stages: Sequence[_Stage]) -> Iterator[ImageUse]:
    """A stage can refer only to earlier stages, so `FROM node AS node` refers to an image."""
    numbers: dict[str, list[int]] = {}
    for number, stage in enumerate(stages):
        for name in filter(None, (stage.name, str(number))):
            numbers.setdefault(name, []).append(number)
    needed = {len(stages) - 1}
    for number, stage in reversed(list(enumerate(stages))):
        for use in (stage.base, *stage.sources) if number in needed else ():
            if earlier := [each for each in numbers.get(use.name.lower(), ()) if each < number]:
                needed.update(earlier)
            elif use.name != "scratch":
                yield use
