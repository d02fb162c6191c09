"""Conversion of error messages from several Docker versions to messages for users."""

import pytest
from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound

from diegod_docker.api_errors import error_message, explain_error

_RUNC = "OCI runtime create failed: runc create failed: unable to start container process: "
_CONNECTIVITY = "driver failed programming external connectivity on endpoint a (b): "
_IN_USE = "is already in use on this host"


@pytest.mark.parametrize(
    ("docker_message", "kind", "expected"),
    [
        (
            f'{_RUNC}exec: "/bin/x": stat /bin/x: no such file or directory: unknown',
            ProgramNotFound,
            "cannot run /bin/x: no such file or directory",
        ),
        (
            f'failed to create task for container: {_RUNC}error during container init: exec: "x":'
            " executable file not found in $PATH: unknown",
            ProgramNotFound,
            "cannot run x: executable file not found in $PATH",
        ),
        (
            'OCI runtime exec failed: exec failed: exec: "/etc": permission denied: unknown',
            ProgramNotExecutable,
            "cannot run /etc: permission denied",
        ),
        (
            "unable to find user web: no matching entries in passwd file",
            BackendError,
            "user web does not exist in the root file system",
        ),
        (
            "driver failed programming external connectivity on endpoint a (b):"
            " Bind for 0.0.0.0:61001 failed: port is already allocated",
            BackendError,
            "port 61001 is already in use on this host",
        ),
        (
            "driver failed programming external connectivity on endpoint a (b): Error starting"
            " userland proxy: listen tcp4 0.0.0.0:80: bind: address already in use",
            BackendError,
            "port 80 is already in use on this host",
        ),
        *(
            (f"{_CONNECTIVITY}{text}: address already in use", BackendError, f"{port} {_IN_USE}")
            for text, port in (
                ("failed to bind port 0.0.0.0:80/tcp: listen tcp4 0.0.0.0:80: bind", "port 80"),
                ("failed to bind host port for 0.0.0.0:61001:172.17.0.2:8080/tcp", "port 61001"),
                ("failed to bind host port for [::]:61001:172.17.0.2:8080/tcp", "port 61001"),
                ("failed to bind host port for 127.0.0.1::172.17.0.15:8080/tcp", "a port"),
                ("failed to bind host port 0.0.0.0:53/udp", "port 53"),
                ("failed to listen on TCP socket", "a port"),
            )
        ),
        *(
            (text, BackendError, f"Docker rejected the request: {text}")
            for text in (
                "failed to bind host port 10.0.0.9:8000/tcp: cannot assign requested address",
                f'{_RUNC}exec: "/bin/x": stat /bin/x: input/output error: unknown',
            )
        ),
        (
            "no space left on device",
            BackendError,
            "Docker rejected the request: no space left on device",
        ),
    ],
)
def test_engine_error_is_converted_to_a_user_error(
    docker_message: str, kind: type[BackendError], expected: str
) -> None:
    error = explain_error(docker_message)
    assert (type(error), str(error)) == (kind, expected)


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (b'{"message":"no such\\n image"}', "no such image"),
        (b"<html>", "<html>"),
        (b"", "no reason given"),
    ],
)
def test_error_body_is_reduced_to_one_line(body: bytes, text: str) -> None:
    assert error_message(body) == text
