"""Walks the action tree of a definition, and describes its actions."""

from collections.abc import Iterator

from diegod.v1.definition_pb2 import (
    Action,
    LrpDefinition,
    RunAction,
    SecretHeader,
    Sidecar,
    TaskDefinition,
)

#: The kinds of action that contain one action, and the kinds that contain a list of actions.
_WRAPPER_KINDS = frozenset({"timeout", "try", "emit_progress"})
GROUP_KINDS = frozenset({"parallel", "serial", "codependent"})


def kind_of(action: Action) -> str:
    """Return the action's kind, such as "run" or "serial", or "" if none is set."""
    return action.WhichOneof("action") or ""


def child_actions(action: Action) -> list[tuple[str, Action]]:
    """Return the direct children of an action, each with its field path relative to the action."""
    kind = kind_of(action)
    if kind in _WRAPPER_KINDS:
        return [(f"{kind}.action", getattr(action, kind).action)]
    if kind in GROUP_KINDS:
        nested = getattr(action, kind).actions
        return [(f"{kind}.actions[{number}]", each) for number, each in enumerate(nested)]
    return []


def walk(action: Action, path: str = "action") -> Iterator[tuple[str, Action]]:
    """Yield an action and all its descendants in pre-order, each with its field path."""
    yield path, action
    for step, child in child_actions(action):
        yield from walk(child, f"{path}.{step}")


def all_actions(definition: TaskDefinition | LrpDefinition) -> Iterator[tuple[str, Action]]:
    """Yield every action in a definition's `action`, `setup` and sidecars, with its field path."""
    yield from walk(definition.action)
    if isinstance(definition, LrpDefinition):
        if definition.HasField("setup"):
            yield from walk(definition.setup, "setup")
        for number, sidecar in enumerate(definition.sidecars):
            yield from walk(sidecar.action, f"sidecars[{number}].action")


def secret_headers(
    definition: TaskDefinition | LrpDefinition,
) -> Iterator[tuple[str, SecretHeader]]:
    """Yield the secret headers of all downloads and uploads, each with its field path."""
    for path, action in all_actions(definition):
        if (kind := kind_of(action)) in ("download", "upload"):
            for number, each in enumerate(getattr(action, kind).secret_headers):
                yield f"{path}.{kind}.secret_headers[{number}]", each


def secret_value_id(header: SecretHeader) -> str:
    """Return NAME/KEY, the id of the header's secret value. Neither part can contain a slash."""
    return f"{header.name}/{header.key}"


def run_actions(definition: TaskDefinition | LrpDefinition) -> Iterator[tuple[str, RunAction]]:
    for path, action in all_actions(definition):
        if kind_of(action) == "run":
            yield f"{path}.run", action.run


def sidecars(definition: TaskDefinition | LrpDefinition) -> list[Sidecar]:
    return [*definition.sidecars] if isinstance(definition, LrpDefinition) else []


def memory_mb(definition: TaskDefinition | LrpDefinition) -> int:
    """Return the memory reservation of the container, including its sidecars."""
    return definition.memory_mb + sum(each.memory_mb for each in sidecars(definition))


def disk_mb(definition: TaskDefinition | LrpDefinition) -> int:
    return definition.disk_mb + sum(each.disk_mb for each in sidecars(definition))


def text_of(action: Action, *, has_arguments: bool = True) -> str:
    """Format an action tree as one line in shell syntax, for display."""
    kind = kind_of(action)
    if kind == "run":
        return " ".join([action.run.path, *(action.run.args if has_arguments else ())])
    if kind == "download":
        return f"download {getattr(action.download, 'from')}" if has_arguments else "download"
    if kind == "upload":
        return f"upload {getattr(action.upload, 'from')}"
    separator = "; " if kind == "serial" else " & "
    texts = [text_of(child, has_arguments=has_arguments) for _, child in child_actions(action)]
    return separator.join(f"({text})" if " & " in text else text for text in texts)
