"""Converts a service's `image` and `build`."""

from collections.abc import Collection, Iterator
from pathlib import Path

from diegod.models.definitions.image_reference import full_name
from diegod.specs.compose.configs import secret_value
from diegod.specs.compose.files import values
from diegod.specs.compose.files.canonical_values import host_entries
from diegod.specs.compose.files.environment import pairs_of, resolved
from diegod.specs.compose.files.long_syntax import is_remote_context, long_form
from diegod.specs.compose.files.machine_files import SourceKind
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    listed,
    mapping,
    named,
)
from diegod.specs.compose.service import ComposeService, ImageBuild, ServiceFieldReader

_SCHEME = "docker://"
_DEFAULT_REPOSITORY = "docker.io/library/"
_POLICIES = ("always", "never", "missing", "if_not_present", "build")
_PERIODIC_POLICIES = ("refresh", "daily", "weekly", "every_")

_Flags = Iterator[tuple[str, str]]


def _image(service: ComposeService, part: ComposePart, path: str) -> None:
    """Read `image`. With `build`, it is the name of the built image."""
    service.definition.rootfs = f"{_SCHEME}{values.text(part)}"


def _build(service: ComposeService, part: ComposePart, path: str) -> None:
    settings, image = long_form(part, "context"), service.fields.get("image")
    source = settings.get("context")
    assert source is not None  # the loader adds the default
    context = _context(service, source)
    dockerfile, inline, target = (
        values.text(given) if (given := settings.get(key)) else ""
        for key in ("dockerfile", "dockerfile_inline", "target")
    )
    if dockerfile and inline:
        raise ComposeError("set either `dockerfile` or `dockerfile_inline`", part.place)
    if isinstance(context, Path):
        kind = service.around.files.kind
        needed = context if inline else context / (dockerfile or "Dockerfile")
        may_pull = image and pull_policy(service) != "build"
        if may_pull and kind(needed) is SourceKind.MISSING:
            service.left_out(part, path, f"{needed} does not exist, so the image is pulled")
            return
        if kind(context) is not SourceKind.FOLDER:
            raise ComposeError(f"{context}: no such directory", part.place)
    name = values.text(image) if image else f"{service.around.project}-{service.name}".lower()
    complete = full_name(name)
    if not complete:
        raise ComposeError(f'"{name}" is not a valid image name: set a different one with `image`')
    arguments = resolved(settings.get("args"), service.around.variables).items()
    service.build = ImageBuild(
        name=complete.rpartition(":")[0].removeprefix(_DEFAULT_REPOSITORY),
        context=context,
        dockerfile=dockerfile,
        arguments=tuple((key, value) for key, value in arguments if value is not None),
        target=target,
        inline_dockerfile=inline,
        flags=(*_flags(service, settings), *_named_sources(service, settings)),
        secrets=tuple(_secrets(service, settings.get("secrets"))),
        pulls=bool((pull := settings.get("pull")) and values.truth(pull)),
    )
    service.definition.rootfs = f"{_SCHEME}{complete}"


def _context(service: ComposeService, part: ComposePart) -> Path | str:
    text = values.text(part)
    if text.startswith("service:"):
        why = "a service as a build context is not supported: use a stage of the same Dockerfile"
        raise ComposeError(why, part.place)
    if is_remote_context(text):
        return f"https://{text}" if text.startswith("github.com/") else text
    return service.around.files.path(part.place.folder, text)


def _flags(service: ComposeService, settings: ComposeMap) -> _Flags:
    """Yield the build options that buildah and docker have in common."""
    for name, value in pairs_of(settings.get("labels")).items():
        yield "label", f"{name}={value or ''}"
    if (network := settings.get("network")) and values.text(network) != "default":
        yield "network", values.text(network)
    if (no_cache := settings.get("no_cache")) and values.truth(no_cache):
        yield "no-cache", "true"
    if size := settings.get("shm_size"):
        yield "shm-size", str(values.size_bytes(size))
    if hosts := settings.get("extra_hosts"):
        yield from (("add-host", each.replace("=", ":", 1)) for each in host_entries(hosts))
    if platform := service.fields.get("platform"):
        yield "platform", values.text(platform)
    ulimits = settings.get("ulimits")
    for name, limit in mapping(ulimits).members.items() if ulimits else ():
        both = [limit.get("soft"), limit.get("hard")] if isinstance(limit, ComposeMap) else [limit]
        yield "ulimit", f"{name}={':'.join(str(values.number(each)) for each in both if each)}"


def _named_sources(service: ComposeService, settings: ComposeMap) -> _Flags:
    contexts, keys = settings.get("additional_contexts"), settings.get("ssh")
    for name, source in named(contexts) if contexts else ():
        yield "build-context", f"{name}={_context(service, source)}"
    for name, file in pairs_of(keys).items():
        assert keys is not None
        yield (
            "ssh",
            f"{name}={service.around.files.path(keys.place.folder, file)}" if file else name,
        )


def _secrets(service: ComposeService, part: ComposePart | None) -> Iterator[tuple[str, bytes]]:
    for each in listed(part) if part else ():
        entry = long_form(each, "source")
        source, target = entry.get("source"), entry.get("target")
        if source is None:
            raise ComposeError("`source` is required", each.place)
        name = values.text(source)
        declared = service.around.secrets.get(name)
        if declared is None:
            raise ComposeError(f"{name} is not declared in the top-level `secrets`", each.place)
        yield values.text(target or source), secret_value(service, mapping(declared), name)


def pull_policy(service: ComposeService) -> str:
    """The service's `pull_policy`, or "". Raises ComposeError."""
    given = service.fields.get("pull_policy")
    return values.text(given) if given else ""


def _pull_policy(service: ComposeService, part: ComposePart, path: str) -> None:
    """Validate `pull_policy`. The deployment applies `always`, `never` and `build`."""
    policy = values.text(part)
    if policy.startswith(_PERIODIC_POLICIES):
        service.left_out(
            part, path, "images are not pulled periodically: run `diegod compose pull`"
        )
    elif policy not in _POLICIES:
        known = ", ".join([*_POLICIES, "daily", "weekly", "every_DURATION"])
        raise ComposeError(f'"{policy}" is not one of {known}', part.place)


def share_builds(services: Collection[ComposeService]) -> None:
    """Make a service whose `image` is built by another service use that build."""
    built = {each.definition.rootfs: each.build for each in services if each.build}
    for each in services:
        complete = _SCHEME + full_name(each.definition.rootfs.removeprefix(_SCHEME))
        if each.build is None and complete in built:
            each.build, each.definition.rootfs = built[complete], complete


BUILD_FIELDS: dict[str, ServiceFieldReader] = {
    "image": _image,
    "build": _build,
    "pull_policy": _pull_policy,
}
