"""Creates the config document of an image that adds one layer to a base image. Pure."""

import json
import re
from collections.abc import Mapping

from diegod.cellruntime.images import image_config
from diegod.cellruntime.images.manifest import DOCUMENT_BYTES_MAX, InvalidImageError, parse_json
from diegod.contracts.backend import DEFAULT_PATH
from diegod.v1.definition_pb2 import ImageOutput

_REFERENCE = re.compile(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}")


def output_config(base: bytes, output: ImageOutput, layer_digest: str, app: str = "") -> bytes:
    """`app` is the app that the image is built for, if any. Raises InvalidImageError."""
    variables = _variables(image_config.read(base).environment, output.environment_variables)
    fields = parse_json(base, "config")
    config = fields["config"] = fields.get("config") or {}
    config["Env"] = [f"{name}={value}" for name, value in variables.items()]
    if output.working_dir:
        config["WorkingDir"] = output.working_dir
    if output.user:
        config["User"] = output.user
    if output.command:
        config["Entrypoint"], config["Cmd"] = None, list(output.command)
    if app:  # the base's signal is for its own server, and the app's other processes may ignore it
        config["StopSignal"] = "SIGTERM"
    fields["rootfs"] = {"type": "layers", "diff_ids": [*image_config.diff_ids(base), layer_digest]}
    if isinstance(fields.get("history"), list):
        fields["history"].append({"created_by": "diegod task"})
    return json.dumps(fields).encode()


def _variables(inherited: Mapping[str, str], added: Mapping[str, str]) -> dict[str, str]:
    known = {"PATH": DEFAULT_PATH, **inherited}
    names = (name for value in added.values() for name in _REFERENCE.findall(value))
    if sum(len(known.get(name, "")) for name in names) > DOCUMENT_BYTES_MAX:
        raise InvalidImageError(f"its variables are larger than {DOCUMENT_BYTES_MAX >> 20} MiB")
    expanded = {
        name: _REFERENCE.sub(lambda found: known.get(found[1], ""), added[name])
        for name in sorted(added)
    }
    return {**inherited, **expanded}
