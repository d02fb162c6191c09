"""Validators for single values. Each yields the problems of one field of any message.

`admission` decides which validator applies to which field.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from diegod.models import limits
from diegod.models.definitions.image_reference import is_image, is_registry_host, registry_image
from diegod.models.definitions.image_reference import problems as image_problems
from diegod.models.definitions.image_reference import registry_host as host_of
from diegod.models.errors import Problem
from diegod.models.hints.did_you_mean import closest

_GUID = re.compile(r"[a-zA-Z0-9_-]+")
_DOMAIN = re.compile(r"[a-zA-Z0-9_.-]+")
_TAG = re.compile(r"[!-~]+")
_PLUGIN_NAME = re.compile(r"[a-zA-Z0-9_.-]+")
_PORT_NAME = re.compile(r"[a-z0-9_]+")
_ROOTFS_FORMS = "docker://IMAGE, preloaded:NAME, dir:/PATH"
_ENV_NAME = re.compile(r"[a-zA-Z_.-][a-zA-Z0-9_.-]*")
_PRELOADED = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.-]*")
_NAME_OR_ID = r"(?:[a-zA-Z_][a-zA-Z0-9_.-]*\$?|[0-9]{1,10})"  # a name or a number
_USER = re.compile(rf"{_NAME_OR_ID}(:{_NAME_OR_ID})?")
_GROUP = re.compile(_NAME_OR_ID)
_HOST = r"(?:[a-zA-Z0-9](?:[a-zA-Z0-9._-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:.]+\])"
_HTTP_URL = re.compile(rf"(?i:https?)://{_HOST}(?::([0-9]{{1,5}}))?(?:[/?][!-~]*)?")
_URL_PATH = re.compile(r"/[!-~]*")
_GRPC_SERVICE = re.compile(r"[\w.]+", re.ASCII)

#: Set by the cell inside each container.
RESERVED_ENV_PREFIXES = ("DIEGOD_", "CF_INSTANCE_")
STOP_SIGNALS = ("TERM", "INT", "QUIT", "HUP", "USR1", "USR2", "WINCH", "KILL")


def required(path: str, value: str) -> Iterator[Problem]:
    if not value:
        yield Problem(path, "is required")


def at_most_bytes(path: str, value: str, bytes_max: int) -> Iterator[Problem]:
    size = len(value.encode("utf-8"))
    if size > bytes_max:
        yield Problem(path, f"is {size} bytes long, at most {bytes_max} are allowed")


def between(path: str, value: int, lowest: int, highest: int) -> Iterator[Problem]:
    if not lowest <= value <= highest:
        yield Problem(path, f"{value} is not within {lowest}–{highest}")


def _pattern_problems(
    path: str, value: str, form: re.Pattern[str], allowed: str, bytes_max: int
) -> Iterator[Problem]:
    if not form.fullmatch(value):
        yield Problem(path, f'"{shortened(value)}" may contain only {allowed}')
    yield from at_most_bytes(path, value, bytes_max)


def shortened(value: str, length_max: int = 60) -> str:
    """Truncate a value for use in an error message."""
    return value if len(value) <= length_max else value[: length_max - 1] + "…"


def guid(path: str, value: str) -> Iterator[Problem]:
    if value:
        yield from _pattern_problems(path, value, _GUID, "A–Z a–z 0–9 _ -", limits.NAME_BYTES_MAX)
    else:
        yield from required(path, value)


def domain(path: str, value: str) -> Iterator[Problem]:
    """Validate a domain name. An empty one means the default domain."""
    if value:
        yield from _pattern_problems(
            path, value, _DOMAIN, "A–Z a–z 0–9 _ . -", limits.NAME_BYTES_MAX
        )


def plugin_name(path: str, value: str) -> Iterator[Problem]:
    """Validate an optional plugin name."""
    if value:
        yield from _pattern_problems(
            path, value, _PLUGIN_NAME, "A–Z a–z 0–9 _ . -", limits.NAME_BYTES_MAX
        )


def rootfs(path: str, value: str) -> Iterator[Problem]:
    yield from at_most_bytes(path, value, limits.ROOTFS_BYTES_MAX)
    scheme, colon, rest = value.partition(":")
    if not value:
        yield Problem(path, f"is required: {_ROOTFS_FORMS}")
    elif scheme == "preloaded" and colon:
        if not _PRELOADED.fullmatch(rest):
            yield Problem(path, f'"{shortened(rest)}" is not a valid name for a preloaded rootfs')
    elif scheme == "dir" and colon:
        yield from absolute_path(path, rest)
    elif colon and is_image(value):
        yield from image_problems(path, value)
    else:
        near = (
            f" (for an image, use docker://{value})" if registry_image(f"docker://{value}") else ""
        )
        yield Problem(
            path, f'"{shortened(value)}" must have one of the forms {_ROOTFS_FORMS}{near}'
        )


def registry_host(path: str, value: str) -> Iterator[Problem]:
    """Validate a registry's host, in any form that `docker login` accepts."""
    if not value:
        yield from required(path, value)
    elif not is_registry_host(host_of(value)):
        yield Problem(path, f'"{shortened(value)}" must have the form HOST[:PORT]')
    yield from at_most_bytes(path, value, limits.NAME_BYTES_MAX)


def registry_user(path: str, value: str) -> Iterator[Problem]:
    yield from required(path, value)
    if ":" in value or not value.isprintable():
        yield Problem(path, "must not contain a colon or a control character")
    yield from at_most_bytes(path, value, limits.REGISTRY_USER_BYTES_MAX)


def registry_password(path: str, value: str) -> Iterator[Problem]:
    """Validate a registry password. No message shows the value."""
    yield from required(path, value)
    if not value.isprintable():
        yield Problem(path, "contains a control character, such as a line break")
    yield from at_most_bytes(path, value, limits.REGISTRY_PASSWORD_BYTES_MAX)


def absolute_path(path: str, value: str) -> Iterator[Problem]:
    """Validate an absolute path. It must not contain "..", which would make it ambiguous."""
    if not value.startswith("/") or "\0" in value:
        yield Problem(path, f'"{shortened(value)}" is not an absolute path')
    elif ".." in value.split("/"):
        yield Problem(path, f'"{shortened(value)}" must not contain ".."')
    yield from at_most_bytes(path, value, limits.PATH_BYTES_MAX)


def arguments(path: str, values: Sequence[str]) -> Iterator[Problem]:
    if len(values) > limits.ARGUMENTS_MAX:
        yield Problem(path, f"{len(values)} arguments, at most {limits.ARGUMENTS_MAX} are allowed")
        return
    for number, value in enumerate(values):
        yield from argument(f"{path}[{number}]", value)


def argument(path: str, value: str) -> Iterator[Problem]:
    """Validate a string that the kernel must be able to pass to a process."""
    if "\0" in value:
        yield Problem(path, "contains a NUL character")
    yield from at_most_bytes(path, value, limits.ARGUMENT_BYTES_MAX)


def user(path: str, value: str) -> Iterator[Problem]:
    """Validate USER[:GROUP]. An empty value means the container's root user."""
    if value and not _USER.fullmatch(value):
        yield Problem(
            path,
            f'"{shortened(value)}" is not a valid user: expected NAME or UID, optionally with '
            ":GROUP or :GID",
        )


def group(path: str, value: str) -> Iterator[Problem]:
    if not _GROUP.fullmatch(value):
        yield Problem(path, f'"{shortened(value)}" is not a valid group name or GID')


def environment(path: str, variables: Mapping[str, str]) -> Iterator[Problem]:
    if len(variables) > limits.ENVIRONMENT_VARIABLES_MAX:
        count = len(variables)
        yield Problem(
            path, f"{count} variables, at most {limits.ENVIRONMENT_VARIABLES_MAX} are allowed"
        )
        return
    for name in sorted(variables):
        yield from environment_name(f"{path}.{shortened(name)}", name)
        yield from environment_value(f"{path}.{shortened(name)}", name, variables[name])


def environment_value(path: str, name: str, value: str) -> Iterator[Problem]:
    """Validate an environment variable's value. The kernel's size limit also counts `NAME=`."""
    if "\0" in value:
        yield Problem(path, "contains a NUL character")
    allowed = limits.ARGUMENT_BYTES_MAX - len(name.encode("utf-8")) - 1
    yield from at_most_bytes(path, value, max(0, allowed))


def environment_name(path: str, name: str) -> Iterator[Problem]:
    if name.startswith(RESERVED_ENV_PREFIXES):
        yield Problem(path, "is reserved: DIEGOD_* and CF_INSTANCE_* are set by the cell")
    elif not _ENV_NAME.fullmatch(name):
        yield Problem(path, f'"{shortened(name)}" is not a valid environment variable name')
    yield from at_most_bytes(path, name, limits.ARGUMENT_BYTES_MAX)


def placement_tags(path: str, tags: Sequence[str]) -> Iterator[Problem]:
    if len(tags) > limits.TAGS_MAX:
        yield Problem(path, f"{len(tags)} tags, at most {limits.TAGS_MAX} are allowed")
        return
    for number, tag in enumerate(tags):
        here = f"{path}[{number}]"
        yield from _pattern_problems(
            here, tag, _TAG, "visible ASCII characters", limits.NAME_BYTES_MAX
        )
    yield from unique(path, tags)


def metric_tags(path: str, tags: Mapping[str, str]) -> Iterator[Problem]:
    if len(tags) > limits.TAGS_MAX:
        yield Problem(path, f"{len(tags)} tags, at most {limits.TAGS_MAX} are allowed")
        return
    for name in sorted(tags):
        here = f"{path}.{shortened(name)}"
        yield from _pattern_problems(
            here, name, _TAG, "visible ASCII characters", limits.NAME_BYTES_MAX
        )
        yield from at_most_bytes(here, tags[name], limits.METRIC_TAG_VALUE_BYTES_MAX)


def settings(path: str, given: Mapping[str, str]) -> Iterator[Problem]:
    """Validate the count, names and sizes of a plugin's settings. The plugin interprets them."""
    if len(given) > limits.PLUGIN_SETTINGS_MAX:
        allowed = limits.PLUGIN_SETTINGS_MAX
        yield Problem(path, f"{len(given)} settings, at most {allowed} are allowed")
        return
    for name in sorted(given):
        here = f"{path}.{shortened(name)}"
        yield from _pattern_problems(
            here, name, _PLUGIN_NAME, "A–Z a–z 0–9 _ . -", limits.NAME_BYTES_MAX
        )
        yield from argument(here, given[name])


def unique(path: str, values: Iterable[str | int], member: str = "") -> Iterator[Problem]:
    """Yield a problem for each value that repeats an earlier one, at the path of the duplicate."""
    first: dict[str | int, int] = {}
    for number, value in enumerate(values):
        if value in first:
            yield Problem(
                f"{path}[{number}]{member}", f"{value} is already in {path}[{first[value]}]"
            )
        else:
            first[value] = number


def port(path: str, value: int) -> Iterator[Problem]:
    if not limits.PORT_MIN <= value <= limits.PORT_MAX:
        yield Problem(path, f"{value} is not a port (1–65535)")


def port_name(path: str, value: str) -> Iterator[Problem]:
    """Validate a port's name. An empty name defaults to the port's number."""
    if value:
        yield from _pattern_problems(path, value, _PORT_NAME, "a–z 0–9 _", limits.NAME_BYTES_MAX)


def url_path(path: str, value: str) -> Iterator[Problem]:
    """Validate a URL path. An empty one means "/"."""
    if value and not _URL_PATH.fullmatch(value):
        yield Problem(path, f'"{shortened(value)}" is not a URL path, like /healthz')
    yield from at_most_bytes(path, value, limits.PATH_BYTES_MAX)


def grpc_service(path: str, value: str) -> Iterator[Problem]:
    """Validate a gRPC service name. An empty name means the whole server."""
    if value and not _GRPC_SERVICE.fullmatch(value):
        yield Problem(path, f'"{shortened(value)}" is not a gRPC service name, like shop.v1.Cart')
    yield from at_most_bytes(path, value, limits.PATH_BYTES_MAX)


def http_url(path: str, value: str) -> Iterator[Problem]:
    """Validate an optional HTTP URL.

    Its destination is checked only when the request is sent, because DNS records can change.
    """
    if not value:
        return
    yield from at_most_bytes(path, value, limits.URL_BYTES_MAX)
    shown = shortened(value)
    scheme, _, rest = value.partition("://")
    if scheme.lower() not in ("http", "https") or not rest:
        yield Problem(path, f'"{shown}" is not an http or https URL')
    elif "@" in re.split("[/?#]", rest)[0]:
        yield Problem(
            path, "must not contain a user name or password: other users can read the URL"
        )
    elif not (match := _HTTP_URL.fullmatch(value)) or "#" in value:
        yield Problem(path, f'"{shown}" is not a URL like https://ci.example.com/hook')
    elif match[1] is not None:
        yield from port(path, int(match[1]))


def stop_signal(path: str, value: str) -> Iterator[Problem]:
    """Validate a signal name. An empty one means TERM."""
    if value and value not in STOP_SIGNALS:
        near = closest(value.upper().removeprefix("SIG"), STOP_SIGNALS)
        hint = f"; did you mean {near}?" if near else ""
        yield Problem(path, f'"{shortened(value)}" is not one of {", ".join(STOP_SIGNALS)}{hint}')
