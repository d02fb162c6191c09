"""Validates the actions and sidecars of a definition."""

import re
from collections.abc import Iterator

from diegod.models import limits
from diegod.models.definitions.actions import GROUP_KINDS, child_actions, kind_of, walk
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.models.validation.secret_rules import secret_key, secret_name
from diegod.v1.definition_pb2 import (
    Action,
    DownloadAction,
    LrpDefinition,
    RunAction,
    Sidecar,
    TaskDefinition,
    UploadAction,
)

KINDS = tuple(field.name for field in Action.DESCRIPTOR.fields)
#: Checksum algorithm -> the number of hexadecimal digits in its value.
CHECKSUMS = {"sha256": 64, "sha512": 128, "sha1": 40, "md5": 32}
UPLOAD_METHODS = ("POST", "PUT")
_HEX = re.compile(r"[0-9a-fA-F]*")
_HEADER = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_HEADER_VALUE = re.compile(r"[ -~]*")
_SIDECAR = re.compile(r"[a-z0-9_-]+")
#: Headers that are added to each request automatically.
_AUTOMATIC_HEADERS = frozenset({"host", "content-length", "transfer-encoding", "connection"})


def actions(definition: TaskDefinition | LrpDefinition, has_image: bool) -> Iterator[Problem]:
    """Validate all actions and sidecars. With an image, the command is optional."""
    if kind_of(definition.action):
        yield from action("action", definition.action, has_image)
    elif not has_image:
        yield Problem("action", "is required: set action.run to the command to run")
    if not isinstance(definition, LrpDefinition):
        return
    if definition.HasField("setup"):
        yield from action("setup", definition.setup, has_image)
    if len(definition.sidecars) > limits.SIDECARS_MAX:
        found = f"{len(definition.sidecars)} sidecars, at most {limits.SIDECARS_MAX} are allowed"
        yield Problem("sidecars", found)
        return
    for number, sidecar in enumerate(definition.sidecars):
        yield from _sidecar(f"sidecars[{number}]", sidecar, has_image)
    yield from rules.unique("sidecars", [each.name for each in definition.sidecars], ".name")


def _sidecar(path: str, sidecar: Sidecar, has_image: bool) -> Iterator[Problem]:
    if not _SIDECAR.fullmatch(sidecar.name):
        shown = rules.shortened(sidecar.name)
        yield Problem(f"{path}.name", f'"{shown}" must be one or more of a–z 0–9 _ -')
    yield from rules.at_most_bytes(f"{path}.name", sidecar.name, limits.NAME_BYTES_MAX)
    yield from rules.between(f"{path}.memory_mb", sidecar.memory_mb, 0, limits.MEMORY_MB_MAX)
    yield from rules.between(f"{path}.disk_mb", sidecar.disk_mb, 0, limits.DISK_MB_MAX)
    yield from action(f"{path}.action", sidecar.action, has_image)


def action(path: str, given: Action, has_image: bool) -> Iterator[Problem]:
    """Validate an action and all its descendants."""
    nested = [*walk(given, path)]
    if len(nested) > limits.ACTIONS_MAX:
        yield Problem(path, f"{len(nested)} actions, at most {limits.ACTIONS_MAX} are allowed")
        return
    for place, each in nested:
        yield from _single_action(place, each, has_image)


def _single_action(path: str, given: Action, has_image: bool) -> Iterator[Problem]:
    kind = kind_of(given)
    here = f"{path}.{kind}"
    if not kind:
        yield Problem(path, f"is required: one of {', '.join(KINDS)}")
    elif kind == "run":
        yield from _run(here, given.run, has_image)
    elif kind == "download":
        yield from _download(here, given.download)
    elif kind == "upload":
        yield from _upload(here, given.upload)
    elif kind == "timeout":
        most = limits.EXECUTION_TIMEOUT_MS_MAX
        yield from rules.between(f"{here}.timeout_ms", given.timeout.timeout_ms, 1, most)
    elif kind == "emit_progress":
        for name in ("start_message", "success_message", "failure_message_prefix"):
            yield from rules.argument(f"{here}.{name}", getattr(given.emit_progress, name))
    elif kind in GROUP_KINDS and not child_actions(given):
        yield Problem(f"{here}.actions", "is required: list at least one action")


def _run(path: str, run: RunAction, has_image: bool) -> Iterator[Problem]:
    if not has_image:
        yield from rules.required(f"{path}.path", run.path)
    yield from rules.argument(f"{path}.path", run.path)
    yield from rules.arguments(f"{path}.args", run.args)
    if run.dir:
        yield from rules.absolute_path(f"{path}.dir", run.dir)
    yield from rules.environment(f"{path}.env", run.env)
    yield from rules.user(f"{path}.user", run.user)


def _download(path: str, download: DownloadAction) -> Iterator[Problem]:
    source = getattr(download, "from")
    yield from rules.required(f"{path}.from", source)
    yield from rules.http_url(f"{path}.from", source)
    yield from rules.required(f"{path}.to", download.to)
    if download.to:
        yield from rules.absolute_path(f"{path}.to", download.to)
    yield from _checksum(path, download)
    yield from rules.argument(f"{path}.cache_key", download.cache_key)
    yield from rules.at_most_bytes(f"{path}.cache_key", download.cache_key, limits.URL_BYTES_MAX)
    yield from _headers(path, download)
    yield from rules.user(f"{path}.user", download.user)


def _checksum(path: str, download: DownloadAction) -> Iterator[Problem]:
    algorithm, value = download.checksum_algorithm, download.checksum_value
    if not algorithm and not value:
        return
    digits = CHECKSUMS.get(algorithm)
    if digits is None:
        shown, known = rules.shortened(algorithm), ", ".join(CHECKSUMS)
        yield Problem(f"{path}.checksum_algorithm", f'"{shown}" is not one of {known}')
    elif len(value) != digits or not _HEX.fullmatch(value):
        shown = rules.shortened(value)
        found = f'"{shown}" is not a valid {algorithm} checksum: expected {digits} hex digits'
        yield Problem(f"{path}.checksum_value", found)


def _upload(path: str, upload: UploadAction) -> Iterator[Problem]:
    source = getattr(upload, "from")
    yield from rules.required(f"{path}.from", source)
    if source:
        yield from rules.absolute_path(f"{path}.from", source)
    yield from rules.required(f"{path}.to", upload.to)
    yield from rules.http_url(f"{path}.to", upload.to)
    if upload.method and upload.method not in UPLOAD_METHODS:
        shown = rules.shortened(upload.method)
        yield Problem(f"{path}.method", f'"{shown}" is neither {" nor ".join(UPLOAD_METHODS)}')
    yield from _headers(path, upload)


def _headers(path: str, request: DownloadAction | UploadAction) -> Iterator[Problem]:
    """Validate the headers of a request. No message shows a value, because it may be a password."""
    headers, count = request.headers, len(request.headers) + len(request.secret_headers)
    if count > limits.HEADERS_MAX:
        message = f"{count} headers, at most {limits.HEADERS_MAX} are allowed"
        yield Problem(f"{path}.headers", message)
        return
    taken = {name.lower() for name in headers}
    for number, each in enumerate(request.secret_headers):
        here = f"{path}.secret_headers[{number}]"
        yield from _header_name(f"{here}.header", each.header)
        if each.header.lower() in taken:
            yield Problem(f"{here}.header", f"{rules.shortened(each.header)} is set twice")
        taken.add(each.header.lower())
        yield from secret_name(f"{here}.name", each.name)
        yield from secret_key(f"{here}.key", each.key)
        if not is_header_value(each.prefix):
            yield Problem(f"{here}.prefix", "may contain only printable ASCII characters")
        yield from rules.at_most_bytes(f"{here}.prefix", each.prefix, limits.HEADER_BYTES_MAX)
    for name in sorted(headers):
        here = f"{path}.headers.{rules.shortened(name)}"
        yield from _header_name(here, name)
        if not is_header_value(headers[name]):
            yield Problem(here, "the value may contain only printable ASCII characters")
        yield from rules.at_most_bytes(here, headers[name], limits.HEADER_BYTES_MAX)


def _header_name(path: str, name: str) -> Iterator[Problem]:
    if not _HEADER.fullmatch(name):
        yield Problem(path, "is not a valid header name")
    elif name.lower() in _AUTOMATIC_HEADERS:
        yield Problem(path, "cannot be set: this header is added automatically")


def is_header_value(text: str) -> bool:
    return _HEADER_VALUE.fullmatch(text) is not None
