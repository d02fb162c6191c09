"""Validation of secret references. Each case breaks exactly one rule."""

from typing import Any

import pytest

from diegod.models.limits import SECRET_REFERENCES_MAX
from diegod.models.validation import admission
from tests.unit.models.samples import a_task, an_lrp

VARIABLE = {"name": "db", "key": "password", "environment_variable": "PW"}
FILE = {"name": "db", "key": "password", "path": "/run/secrets/pw"}

FAULTS: list[tuple[list[dict[str, Any]], str, str]] = [
    ([VARIABLE | {"name": ""}], "[0].name", "is required"),
    ([VARIABLE | {"name": "a/b"}], "[0].name", "may contain only"),
    ([VARIABLE | {"key": ""}], "[0].key", "is required with environment_variable"),
    ([FILE | {"key": ".."}], "[0].key", "not a valid file name"),
    ([VARIABLE | {"path": "/pw"}], "[0]", "exactly one of environment_variable and path"),
    ([{"name": "db"}], "[0]", "exactly one of environment_variable and path"),
    (
        [VARIABLE | {"environment_variable": "A B"}],
        "[0].environment_variable",
        "not a valid environment variable name",
    ),
    (
        [VARIABLE | {"environment_variable": "DIEGOD_TASK_GUID"}],
        "[0].environment_variable",
        "is reserved",
    ),
    ([VARIABLE | {"mode": "0400"}], "[0].mode", "requires path"),
    ([VARIABLE | {"owner": "app"}], "[0].owner", "requires path"),
    ([FILE | {"mode": "4755"}], "[0].mode", "is not an octal mode, like 0400"),
    ([FILE | {"mode": "r--"}], "[0].mode", "is not an octal mode, like 0400"),
    ([FILE | {"owner": "a b"}], "[0].owner", "is not a valid user"),
    ([FILE | {"path": "pw"}], "[0].path", "not an absolute path"),
    ([FILE | {"path": "/"}], "[0].path", "cannot be the root directory"),
    ([FILE | {"path": "//proc/x"}], "[0].path", "is reserved for the kernel"),
    ([VARIABLE, VARIABLE], "[1].environment_variable", "PW is already set in secrets[0]"),
    ([FILE, FILE], "[1].path", "overlaps with secrets[0].path"),
    ([FILE, FILE | {"path": "/run/./secrets/"}], "[1].path", "overlaps with secrets[0].path"),
    (
        [VARIABLE | {"on_change": "SIGNAL"}],
        "[0].on_change",
        "use RESTART, or mount the secret as a file",
    ),
    ([VARIABLE] * (SECRET_REFERENCES_MAX + 1), "", "at most 64 are allowed"),
]


@pytest.mark.parametrize(("references", "place", "message"), FAULTS)
def test_each_fault_gives_one_problem_at_its_field_path(
    references: Any, place: str, message: str
) -> None:
    (problem,) = admission.problems(an_lrp(secrets=references))
    assert problem.path == f"secrets{place}"
    assert message in problem.message


def test_secret_file_may_be_inside_a_mount_but_not_at_or_above_it() -> None:
    def problems(path: str) -> list[str]:
        mounts = [{"path": path, "tmpfs": {}}]
        return [
            str(each) for each in admission.problems(a_task(secrets=[FILE], volume_mounts=mounts))
        ]

    assert problems("/run/secrets") == problems("/run/secrets/other") == []
    wrong = "secrets[0].path: is a file where volume_mounts[0] needs a directory"
    assert problems("/run/secrets/pw/") == problems("/run/secrets/pw/x") == [wrong]


def test_variable_set_by_both_a_secret_and_the_environment_is_rejected() -> None:
    task = a_task(secrets=[VARIABLE], environment_variables={"PW": "hush"})
    (problem,) = admission.problems(task)
    assert (
        str(problem)
        == "secrets[0].environment_variable: PW is already set in environment_variables"
    )


def test_on_change_is_rejected_for_tasks() -> None:
    restarts = VARIABLE | {"on_change": "RESTART"}
    (problem,) = admission.problems(a_task(secrets=[restarts]))
    assert (
        str(problem)
        == "secrets[0].on_change: is only for LRPs: a task keeps the value that it started with"
    )
    assert not admission.problems(an_lrp(secrets=[restarts]))


def test_default_mode_is_filled_in_for_secret_files() -> None:
    sibling = FILE | {"path": "/run/secrets-too", "key": ""}
    task = a_task(secrets=[VARIABLE, FILE, sibling | {"mode": "444"}])
    assert not admission.problems(task)
    admission.fill_defaults(task)
    assert [each.mode for each in task.secrets] == ["", "0400", "444"]
