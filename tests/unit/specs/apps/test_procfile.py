"""Procfiles as users write them, and their usual mistakes."""

import pytest

from diegod.specs.apps.procfile import ProcfileError, parse_procfile


def test_commands_are_retained_as_written():
    procfile = parse_procfile(
        "# a\n// b\n\xa0\n  Web :\tgunicorn a:b -b :$PORT # c \r\nrelease:migrate\nmail_2-b: a \\\\"
    )
    assert procfile.processes == {"web": "gunicorn a:b -b :$PORT # c", "mail_2-b": "a \\\\"}
    assert (procfile.release_command, procfile.notes) == ("migrate", ())


def test_the_last_entry_of_a_type_applies():
    procfile = parse_procfile("web: a\nweb: b")
    assert procfile.processes == {"web": "b"}
    assert procfile.notes == ("Procfile:2: web replaces the entry on line 1",)


@pytest.mark.parametrize(
    "line",
    [
        *("gunicorn a:b", "npm start", "web:", ": a", '"web: a"', "web: a \\", "<<<<<<< HEAD"),
        *("\u200bweb: a", "web:\xa0a", "a" * 64 + ": a", "\x1b[2J: a"),
    ],
)
def test_an_invalid_line_is_reported(line):
    with pytest.raises(ProcfileError) as error:
        parse_procfile(f"worker: a\n{line}\n")
    assert error.value.line == 2
    assert str(error.value).isprintable()


def test_the_number_of_types_is_limited():
    with pytest.raises(ProcfileError) as error:
        parse_procfile("".join(f"w{number}: a\n" for number in range(40)))
    assert error.value.line == 33
