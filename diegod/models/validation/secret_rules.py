"""Validates the names, keys and sizes of secrets, and a definition's references to them.

`raftbbs.api.resources.secrets` checks that a secret exists.
"""

import re
from collections.abc import Iterator, Mapping, Sequence

from diegod.models import limits
from diegod.models.definitions.actions import run_actions
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference, TaskDefinition

DEFAULT_MODE = "0400"
_MODE = re.compile(r"0?[0-7]{3}")
#: The kernel's directories, in which no file can be mounted.
_KERNEL_DIRECTORIES = (("proc",), ("sys",))


#: The domain of the secrets that routers share: HTTPS certificates, and their ACME account.
CERTIFICATES = "router.certificates"
#: The domain in which machines publish their public keys for the encrypted network.
MESH = "network.mesh"


def secret_name(path: str, value: str) -> Iterator[Problem]:
    yield from rules.required(path, value)
    yield from rules.domain(path, value)


def secret_key(path: str, value: str) -> Iterator[Problem]:
    """Validate a secret's key, which can become a file name."""
    yield from secret_name(path, value)
    if value in (".", ".."):
        yield Problem(path, f'"{value}" is not a valid file name')


def secret_values(path: str, values: Mapping[str, bytes]) -> Iterator[Problem]:
    """Validate the keys and the size of a secret. No message shows a value."""
    for key in sorted(values):
        yield from secret_key(f"{path}.{rules.shortened(key)}", key)
    yield from _size(path, values)


def too_large(values: Mapping[str, bytes]) -> str:
    """Return why these values exceed the limits of a secret, or "" if they fit."""
    return next((problem.message for problem in _size("", values)), "")


def _size(path: str, values: Mapping[str, bytes]) -> Iterator[Problem]:
    size, allowed = sum(map(len, values.values())), limits.SECRET_BYTES_MAX
    if len(values) > limits.SECRET_KEYS_MAX:
        yield Problem(path, f"{len(values)} keys, at most {limits.SECRET_KEYS_MAX} are allowed")
    if size > allowed:
        yield Problem(path, f"{size} bytes in total, at most {allowed} are allowed")


def secret_references(path: str, definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    references = definition.secrets
    if len(references) > limits.SECRET_REFERENCES_MAX:
        allowed = limits.SECRET_REFERENCES_MAX
        yield Problem(path, f"{len(references)} secrets, at most {allowed} are allowed")
        return
    for number, reference in enumerate(references):
        yield from secret_reference(f"{path}[{number}]", reference)
    yield from _on_change(path, definition)
    yield from _variables(path, definition)
    yield from _overlapping_paths(path, references)
    yield from _mount_conflicts(path, definition)


def secret_reference(path: str, reference: SecretReference) -> Iterator[Problem]:
    """Validate one reference to a secret, without checking for conflicts with other fields."""
    yield from secret_name(f"{path}.name", reference.name)
    if reference.key:
        yield from secret_key(f"{path}.key", reference.key)
    if bool(reference.environment_variable) == bool(reference.path):
        yield Problem(path, "exactly one of environment_variable and path is required")
    elif reference.path:
        yield from _file(path, reference)
    else:
        yield from rules.environment_name(
            f"{path}.environment_variable", reference.environment_variable
        )
        if not reference.key:
            yield Problem(
                f"{path}.key", "is required with environment_variable, which holds a single value"
            )
        for field in ("mode", "owner"):
            if getattr(reference, field):
                yield Problem(f"{path}.{field}", "applies only to files, so it requires path")


def _file(path: str, reference: SecretReference) -> Iterator[Problem]:
    yield from file_path(f"{path}.path", reference.path)
    yield from file_mode(f"{path}.mode", reference.mode)
    yield from rules.user(f"{path}.owner", reference.owner)


def file_path(path: str, value: str) -> Iterator[Problem]:
    """Validate the path at which a file is mounted into a container."""
    yield from rules.absolute_path(path, value)
    place = path_components(value)
    if not place:
        yield Problem(path, "cannot be the root directory: use a path below /")
    if place[:1] in _KERNEL_DIRECTORIES:
        yield Problem(path, f'"{rules.shortened(value)}" is reserved for the kernel')


def file_mode(path: str, value: str) -> Iterator[Problem]:
    if value and not _MODE.fullmatch(value):
        yield Problem(path, f'"{rules.shortened(value)}" is not an octal mode, like {DEFAULT_MODE}')


def _on_change(path: str, definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    for number, reference in enumerate(definition.secrets):
        here, changes = f"{path}[{number}].on_change", SecretReference.OnChange
        if reference.on_change not in changes.values():
            yield Problem(here, f"{reference.on_change} is not one of {', '.join(changes.keys())}")
        elif reference.on_change and isinstance(definition, TaskDefinition):
            yield Problem(here, "is only for LRPs: a task keeps the value that it started with")
        elif reference.on_change == SecretReference.SIGNAL and reference.environment_variable:
            yield Problem(
                here,
                "SIGNAL cannot update an environment variable: use RESTART, or mount the "
                "secret as a file",
            )


def _variables(path: str, definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    """Reject a variable that is set twice, so that users need not know a rule of precedence."""
    taken = dict.fromkeys(definition.environment_variables, "environment_variables")
    for place, run in run_actions(definition):
        taken |= dict.fromkeys(run.env, f"{place}.env")
    for number, reference in enumerate(definition.secrets):
        name, here = reference.environment_variable, f"{path}[{number}]"
        if name and name in taken:
            yield Problem(f"{here}.environment_variable", f"{name} is already set in {taken[name]}")
        taken.setdefault(name, here)


def _overlapping_paths(path: str, references: Sequence[SecretReference]) -> Iterator[Problem]:
    seen: dict[tuple[str, ...], int] = {}
    for number, reference in enumerate(references):
        if not reference.path:
            continue
        place = _reference_components(reference)
        for other, first in seen.items():
            if place[: len(other)] == other[: len(place)]:
                yield Problem(f"{path}[{number}].path", f"overlaps with {path}[{first}].path")
                break
        seen.setdefault(place, number)


def _mount_conflicts(path: str, definition: TaskDefinition | LrpDefinition) -> Iterator[Problem]:
    """Reject a secret file whose path is a mount point or a parent of a mount point.

    A secret file inside a mount is allowed.
    """
    for number, reference in enumerate(definition.secrets):
        place = _reference_components(reference)
        for other, mount in enumerate(definition.volume_mounts):
            if place and reference.key and place == path_components(mount.path)[: len(place)]:
                yield Problem(
                    f"{path}[{number}].path",
                    f"is a file where volume_mounts[{other}] needs a directory",
                )


def _reference_components(reference: SecretReference) -> tuple[str, ...]:
    return path_components(reference.path)


def path_components(path: str) -> tuple[str, ...]:
    """Return the components of a path, without empty ones and "."."""
    return tuple(part for part in path.split("/") if part not in ("", "."))


def fill_modes(references: Sequence[SecretReference]) -> None:
    for reference in references:
        if reference.path:
            reference.mode = reference.mode or DEFAULT_MODE
