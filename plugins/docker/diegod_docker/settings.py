"""The settings under `[backends.docker]`, and their defaults."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from difflib import get_close_matches
from ipaddress import IPv4Network
from pathlib import Path

from diegod.contracts.backend import BackendError

_UNIX = "unix://"

#: The Docker Engine has the files and the processes of its containers there.
ENGINE_DIRECTORIES = ("/var/lib/docker", "/var/lib/containerd", "/run/docker", "/run/containerd")


@dataclass(frozen=True)
class DockerSettings:
    #: The socket of the Docker Engine, which has to run on this host.
    host: Path = Path("/var/run/docker.sock")
    #: A directory in memory, for files that must not be written to disk.
    run_dir: Path = Path("/run/diegod")
    #: Name -> directory, for `preloaded:NAME`.
    preloaded: Mapping[str, Path] = field(default_factory=dict)
    #: The containers' subnet. None lets Docker choose.
    subnet: IPv4Network | None = None
    #: The highest ulimits that a definition may request. Unlisted ones have no maximum.
    max_ulimits: Mapping[str, int] = field(default_factory=dict)
    #: Capabilities that a definition may request in addition to the default ones.
    allow_capabilities: tuple[str, ...] = ()

    @classmethod
    def parse(cls, given: Mapping[str, object]) -> "DockerSettings":
        """Parse the settings from a configuration file. Raise BackendError for an invalid one."""
        known = [one.name for one in fields(cls)]
        values: dict[str, object] = {}
        for key, value in given.items():
            if key not in known:
                near = get_close_matches(key, known, 1)
                hint = (
                    f"; did you mean {near[0]}?"
                    if near
                    else f"; valid settings: {', '.join(known)}"
                )
                raise BackendError(f"docker: unknown setting {key!r}{hint}")
            try:
                values[key] = _READERS[key](value)
            except (TypeError, ValueError) as error:
                raise BackendError(f"docker: invalid setting {key} = {value!r}: {error}") from None
        return cls(**values)  # type: ignore[arg-type]  # each reader returns its field's type


#: The settings as JSON Schema, for `diegod plugin show docker` and editors.
SCHEMA: Mapping[str, object] = {
    "type": "object",
    "additionalProperties": False,
    "properties": {
        "host": {
            "type": "string",
            "default": "unix:///var/run/docker.sock",
            "description": "the socket of this host's Docker Engine",
        },
        "run_dir": {
            "type": "string",
            "default": "/run/diegod",
            "description": "a directory on a tmpfs, for files that must not be written to disk",
        },
        "preloaded": {
            "type": "object",
            "additionalProperties": {"type": "string", "format": "path"},
            "description": "root file systems for `preloaded:NAME`, as NAME = directory",
        },
        "subnet": {
            "type": "string",
            "default": "auto",
            "description": "the container subnet, /16 to /28; with auto, the cluster allots one",
        },
        "max_ulimits": {
            "type": "object",
            "additionalProperties": {"type": "integer", "minimum": 0},
            "default": {},
            "description": "the maximum allowed values of `container.ulimits`, as NAME = number",
        },
        "allow_capabilities": {
            "type": "array",
            "items": {"type": "string"},
            "default": [],
            "description": (
                "capabilities beyond the default set that `container.add_capabilities` may"
                " request, such as NET_ADMIN; ALL allows every capability"
            ),
        },
    },
}


def _socket(value: object) -> Path:
    text = str(value)
    if "://" in text and not text.startswith(_UNIX):
        raise ValueError("expected unix:///PATH: the Docker Engine must run on this host")
    return _absolute(text.removeprefix(_UNIX))


def _absolute(value: object) -> Path:
    path = Path(str(value))
    if not path.is_absolute():
        raise ValueError(f"{path} is not an absolute path")
    return path


def _preloaded(value: object) -> Mapping[str, Path]:
    if not isinstance(value, Mapping):
        raise TypeError("expected a table of NAME = directory")
    return {str(name): _absolute(path) for name, path in value.items()}


def _subnet(value: object) -> IPv4Network | None:
    if value in ("", "auto", None):
        return None
    subnet = IPv4Network(str(value))
    if not 16 <= subnet.prefixlen <= 28:
        raise ValueError("expected a network between /16 and /28")
    return subnet


def _ulimits(value: object) -> Mapping[str, int]:
    if not isinstance(value, Mapping):
        raise TypeError("expected a table of NAME = number")
    return {str(name).lower(): _count(each) for name, each in value.items()}


def _count(value: object) -> int:
    if not isinstance(value, int) or isinstance(value, bool) or value < 0:
        raise ValueError("expected an integer, 0 or more")
    return value


def _capabilities(value: object) -> Sequence[str]:
    if isinstance(value, str) or not isinstance(value, list | tuple):
        raise TypeError("expected a list of capabilities")
    return tuple(str(one).upper().removeprefix("CAP_") for one in value)


_READERS = {
    "host": _socket,
    "run_dir": _absolute,
    "preloaded": _preloaded,
    "subnet": _subnet,
    "max_ulimits": _ulimits,
    "allow_capabilities": _capabilities,
}
