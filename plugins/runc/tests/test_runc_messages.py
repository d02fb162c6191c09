"""Conversion of runc's error messages to one readable line."""

from pathlib import Path

import pytest
from diegod.contracts.backend import BackendError, ProgramNotExecutable, ProgramNotFound
from diegod.oci.runtime import last_error

from diegod_runc.runc import parse_error, readable_message


@pytest.mark.parametrize(
    ("message", "line"),
    [
        (
            "runc create failed: unable to start container process: "
            'exec: "/nope": stat /nope: no such file or directory\n',
            "cannot run /nope: no such file or directory",
        ),
        (
            'runc create failed: unable to start container process: exec: "nope": '
            "executable file not found in $PATH",
            "cannot run nope: executable file not found in $PATH",
        ),
        (
            'exec failed: unable to start container process: exec: "a": permission denied',
            "cannot run a: permission denied",
        ),
        ("container does not exist", "container does not exist"),
        ("two\nlines", "two lines"),
    ],
)
def test_runc_message_becomes_one_readable_line(message: str, line: str) -> None:
    assert readable_message(message) == line


def test_last_error_returns_the_last_complete_error_entry(tmp_path: Path) -> None:
    log = tmp_path / "runc.log"
    assert last_error(log) == ""
    log.write_text(
        '{"level":"error","msg":"first"}\n'
        '{"level":"error","msg":"runc create failed: second"}\n'
        '{"level":"warning","msg":"third"}\n'
        '{"level":"error","ms'
    )
    assert last_error(log) == "runc create failed: second"
    log.write_text('{\n  "msg": "crun 1.28 {}",\n  "level": "error"\n}\n{\n  "msg": "cut')
    assert last_error(log) == "crun 1.28 {}"


@pytest.mark.parametrize(
    ("message", "kind"),
    [
        ('exec: "/nope": stat /nope: no such file or directory', ProgramNotFound),
        ('exec: "nope": executable file not found in $PATH', ProgramNotFound),
        ('exec: "/etc/passwd": permission denied', ProgramNotExecutable),
        ('exec: "/etc": is a directory', ProgramNotExecutable),
        ('error during container init: exec: "/x": stat /x: not a directory', ProgramNotFound),
        ('error during container init: exec: "/etc": is a directory', ProgramNotExecutable),
        ('exec: "/a:b": stat /a:b: no such file or directory', ProgramNotFound),
        ('exec: "/bin/x": stat /bin/x: input/output error', BackendError),
        ('exec: "/bin/x": a text of a later version', BackendError),
        ("cgroup: no such file or directory", BackendError),
    ],
)
def test_runc_message_determines_the_error_type(message: str, kind: type[BackendError]) -> None:
    error = parse_error(f"runc create failed: unable to start container process: {message}")
    assert type(error) is kind
