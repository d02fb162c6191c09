"""Converts a service's configs and secrets."""

import os

from diegod.specs.compose import values
from diegod.specs.compose.named_volumes import is_external
from diegod.specs.compose.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    listed,
)
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.expansion import size_of
from diegod.v1.definition_pb2 import LrpDefinition, SecretReference

#: `docker secret` and Compose keep one value; it has this name in a secret of ours.
SECRET_KEY = "value"  # noqa: S105 - a name
_SECRETS_FOLDER = "/run/secrets"
_FILE_MODE = "0444"
_NOT_COPIED = "is too large or is not a text file: add it to the image"


def configs(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            name, target, mode, owner = _reference(each, "/")
            declared = _declared(service.around.configs, "configs", name, each)
            text = _config_text(service, declared, name)
            service.around.files.budget.spend(size_of(text))
            service.definition.volume_mounted_files.add(
                path=target, content=text, mode=mode, owner=owner
            )


def _config_text(service: ComposeService, declared: ComposeMap, name: str) -> str:
    file, content, variable = (declared.get(key) for key in ("file", "content", "environment"))
    if content:
        return values.text(content)
    if variable:
        return variable.place.variables.get(values.text(variable), "")
    if file is None:
        raise ComposeError(f"{name} must set `file`, `content` or `environment`", declared.place)
    path = service.around.files.path(file.place.folder, values.text(file))
    text = service.around.files.small_text(path)
    if text is None:
        raise ComposeError(f"{path} {_NOT_COPIED}", file.place)
    return text


def secrets(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            name, target, mode, owner = _reference(each, f"{_SECRETS_FOLDER}/")
            declared = _declared(service.around.secrets, "secrets", name, each)
            called = secret_name(declared, name)
            service.definition.secrets.add(
                name=called, key=SECRET_KEY, path=target, mode=mode, owner=owner
            )
            if isinstance(service.definition, LrpDefinition):  # another value is another version
                service.definition.secrets[-1].on_change = SecretReference.RESTART
            if is_external(declared):
                cure = (
                    f"needs a secret {called} with the key {SECRET_KEY}: create it "
                    "with `diegod secret set`"
                )
                service.changed(each, here, cure)
            else:
                service.secrets.add(name)


def secret_name(declared: ComposeMap, name: str) -> str:
    given = declared.get("name")
    return values.text(given) if given else name


def secret_value(service: ComposeService, declared: ComposeMap, name: str) -> bytes:
    file, variable = declared.get("file"), declared.get("environment")
    if variable:
        said = values.text(variable)
        if said not in variable.place.variables:
            raise ComposeError(f"${said} is not set", variable.place)
        return os.fsencode(variable.place.variables[said])
    if file is None:
        raise ComposeError(f"{name} must set `file` or `environment`", declared.place)
    path = service.around.files.path(file.place.folder, values.text(file))
    return service.around.files.content(path)


def _declared(known: ComposeMap, kind: str, name: str, part: ComposePart) -> ComposeMap:
    found = known.get(name)
    if not isinstance(found, ComposeMap):
        raise ComposeError(f"{name} is not declared in the top-level `{kind}`", part.place)
    return found


def _reference(part: ComposePart, folder: str) -> tuple[str, str, str, str]:
    """Name, path in the container, mode and owner."""
    if not isinstance(part, ComposeMap):
        name = values.text(part)
        return name, folder + name, _FILE_MODE, ""
    source, target, mode = (part.get(key) for key in ("source", "target", "mode"))
    if source is None:
        raise ComposeError("`source` is required", part.place)
    name = values.text(source)
    where = values.text(target) if target else name
    ids = [values.text(each) for key in ("uid", "gid") if (each := part.get(key))]
    said = f"{values.file_mode(mode):04o}" if mode else _FILE_MODE
    return name, where if where.startswith("/") else folder + where, said, ":".join(ids)


CONFIG_FIELDS: dict[str, ServiceFieldReader] = {"configs": configs, "secrets": secrets}
