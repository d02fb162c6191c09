"""Converts the Docker Engine's errors to one-line messages for users.

Docker's messages are chains of wrapped errors, and the useful part is at the end. This module does
no I/O.
"""

import json
import re

from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound

_NAME = r'exec: "(?P<name>(?:[^"\\]|\\.)*)": '
_MISSING = re.compile(
    f"{_NAME}.*?(?P<why>no such file or directory|not a directory"
    r"|executable file not found in \$PATH)"
)
#: Other reasons, such as an I/O error, may not be caused by the executable.
_PROGRAM = re.compile(f"{_NAME}.*?(?P<why>permission denied|is a directory|exec format error)")
_IN_USE = re.compile(r"port is already allocated|address already in use")
#: The host port. Docker 27 and 28 print `for HOST:PORT:CONTAINER:PORT/tcp`, 29 `HOST:PORT/tcp`.
_PORT = re.compile(
    r"(?:Bind for|listen \w+|failed to bind (?:host )?port(?: for)?) "
    r"(?:\[[^]]*\]|[\d.]*|::):(?P<port>\d+)"
)
_USER = re.compile(r"unable to find (?P<what>user|group) (?P<name>[^:]+): .*")


class DockerApiError(BackendError):
    """The engine rejected the request, so it had no effect."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def error_message(body: bytes) -> str:
    """Return the message of an error response, as one line."""
    try:
        text = json.loads(body)["message"]
    except (ValueError, KeyError, TypeError):
        text = body.decode(errors="replace")
    return " ".join(str(text).split()) or "no reason given"


def explain_error(docker_message: str) -> BackendError:
    """Convert the engine's reason for not starting a process or container to an error for users."""
    if match := _MISSING.search(docker_message):
        return ProgramNotFound(f"cannot run {match['name']}: {match['why']}")
    if match := _PROGRAM.search(docker_message):
        return ProgramNotExecutable(f"cannot run {match['name']}: {match['why']}")
    if match := _USER.search(docker_message):
        return BackendError(
            f"{match['what']} {match['name']} does not exist in the root file system"
        )
    if _IN_USE.search(docker_message):
        port = f"port {match['port']}" if (match := _PORT.search(docker_message)) else "a port"
        return BackendError(f"{port} is already in use on this host")
    if "unable to apply caps" in docker_message:
        return BackendError(
            "cannot give the container its capabilities, because dockerd lacks one of them. A "
            "privileged container needs all: add only those that it uses, or use the runc backend"
        )
    return BackendError(f"Docker rejected the request: {docker_message}")
