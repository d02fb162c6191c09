"""Converts a service's configs and secrets."""

import os
import re
import stat

from diegod.models import limits
from diegod.specs.compose.files import values
from diegod.specs.compose.files.machine_files import SourceKind, small_text
from diegod.specs.compose.files.parts import (
    ComposeError,
    ComposeMap,
    ComposePart,
    listed,
)
from diegod.specs.compose.service import ComposeService, ServiceFieldReader
from diegod.specs.compose.storage.bind_mounts import add_local_mount
from diegod.specs.compose.storage.named_volumes import is_external
from diegod.specs.expansion import size_of
from diegod.v1.definition_pb2 import LrpDefinition, MountedFile, SecretReference

#: A Docker or Compose secret has one value, which a diegod secret stores under this key.
SECRET_KEY = "value"  # noqa: S105 - a name
_SECRETS_FOLDER = "/run/secrets"
_FILE_MODE = "0444"
#: Configs that would make a definition larger than this are uploaded instead.
_INLINE_BYTES_MAX = limits.DEFINITION_BYTES_MAX * 7 // 8
#: These lack only their leading zero. As decimal numbers they would be modes that nobody uses.
_USUAL_OCTAL_MODE = re.compile("[4-7][04-7][04-7]")


def configs(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            name, target, mode, owner = _reference(each, "/")
            declared = _declared(service.around.configs, "configs", name, each)
            config = MountedFile(path=target, mode=mode, owner=owner)
            text = _config_text(service, declared, name, config, here)
            if text is not None:
                service.around.files.budget.spend(size_of(text))
                config.content, config.mode = text, mode or _FILE_MODE
                service.definition.volume_mounted_files.append(config)


def _config_text(
    service: ComposeService, declared: ComposeMap, name: str, config: MountedFile, field: str
) -> str | None:
    """Return the text for the definition, or record an upload and return None."""
    file, content, variable = (declared.get(key) for key in ("file", "content", "environment"))
    if content:
        return values.text(content)
    if variable:
        return variable.place.variables.get(values.text(variable), "")
    if file is None:
        raise ComposeError(f"{name} must set `file`, `content` or `environment`", declared.place)
    source = values.text(file)
    path = service.around.files.path(file.place.folder, source)
    if service.around.files.kind(path) not in (SourceKind.FILE, SourceKind.FOLDER):
        raise ComposeError(f"{path}: no such file or directory", file.place)
    text = small_text(path)
    is_script = text is not None and not config.mode and path.stat().st_mode & stat.S_IXUSR
    if text is not None and not is_script and _fits(service, text):
        return text
    if not re.fullmatch(r"([0-9]{1,9}(:[0-9]{1,9})?)?", config.owner):
        raise ComposeError(f"`uid` and `gid` of the config {name} must be numbers")
    add_local_mount(service, file, field, source, config.path, read_only=True, config=config)
    return None


def _fits(service: ComposeService, text: str) -> bool:
    definition = service.definition
    has_slot = len(definition.volume_mounted_files) < limits.MOUNTED_FILES_MAX
    return has_slot and definition.ByteSize() + size_of(text) <= _INLINE_BYTES_MAX


def secrets(service: ComposeService, part: ComposePart, path: str) -> None:
    for number, each in enumerate(listed(part)):
        here = f"{path}[{number}]"
        with service.log.refusing(each.place, f"{service.path}.{here}"):
            name, target, mode, owner = _reference(each, f"{_SECRETS_FOLDER}/")
            declared = _declared(service.around.secrets, "secrets", name, each)
            called = secret_name(declared, name)
            service.definition.secrets.add(
                name=called, key=SECRET_KEY, path=target, mode=mode or _FILE_MODE, owner=owner
            )
            if isinstance(service.definition, LrpDefinition):  # restart when the value changes
                service.definition.secrets[-1].on_change = SecretReference.RESTART
            if is_external(declared):
                hint = (
                    f"needs a secret {called} with the key {SECRET_KEY}: create it "
                    "with `diegod secret set`"
                )
                service.changed(each, here, hint)
            else:
                service.secrets.add(name)


def secret_name(declared: ComposeMap, name: str) -> str:
    external = declared.get("external")
    given = declared.get("name") or (isinstance(external, ComposeMap) and external.get("name"))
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
    """Return the name, container path, mode and owner. The last two are empty if unset."""
    if not isinstance(part, ComposeMap):
        name = values.text(part)
        return name, folder + name, "", ""
    source, target, mode = (part.get(key) for key in ("source", "target", "mode"))
    if source is None:
        raise ComposeError("`source` is required", part.place)
    name = values.text(source)
    where = values.text(target) if target else name
    uid, gid = (values.text(each) if (each := part.get(key)) else "" for key in ("uid", "gid"))
    owner = f"{uid or 0}:{gid}" if gid else uid
    return name, where if where.startswith("/") else folder + where, _mode(mode), owner


def _mode(part: ComposePart | None) -> str:
    """Return the mode in octal. As in Compose, 288 is decimal, and 0440 is octal."""
    if part is None:
        return ""
    text = values.text(part)
    return f"0{text}" if _USUAL_OCTAL_MODE.fullmatch(text) else f"{values.file_mode(part):04o}"


CONFIG_FIELDS: dict[str, ServiceFieldReader] = {"configs": configs, "secrets": secrets}
