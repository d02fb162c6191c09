"""An error in a dialog names the form's fields, and its commands work in any terminal."""

import shlex

import pytest

from diegod.dashboard.actions.catalog import ACTIONS
from diegod.dashboard.actions.error_texts import DialogErrors
from diegod.engines.postgres import POSTGRES
from diegod.specs.apps.bindings import BindingRequest, add_binding
from diegod.specs.apps.config import AppConfigError
from diegod.v1.app_pb2 import AppConfig
from tests.unit.dashboard.test_commands import parse_command


def errors_of(key, context=None):
    return DialogErrors(ACTIONS[key], "shop", context)


@pytest.mark.parametrize("key", ["app/bind", "db/bind"])
def test_a_conflict_of_a_binding_names_the_fields_that_resolve_it(key):
    config = AppConfig(environment_variables={"DATABASE_URL": "x"})
    with pytest.raises(AppConfigError) as conflict:
        add_binding(config, "web", BindingRequest(database="db", engine=POSTGRES))
    assert errors_of(key).message(str(conflict.value)) == (
        "db is not bound, because DATABASE_URL is already set. To replace it, set "
        '"If the variable is already set" to "Replace it". To use both, set "Variable" to OTHER_URL'
    )


@pytest.mark.parametrize(
    ("key", "text", "shown"),
    [
        (
            "db/restore",
            "Choose another name for --as, or see: diegod db show old",
            'Choose another name for "Name of the new database", or see: '
            "diegod db show -d shop old",
        ),
        ("db/restore", "To copy its data, omit --to", 'To copy its data, clear "Restore to"'),
        ("db/restore", "Add --to with a time", 'Set "Restore to" with a time'),
        ("db/restore", "For the last, add: --to now", 'For the last, set "Restore to" to now'),
        (
            "db/restore",
            "omit --replacement",
            'set "Purpose" to "Inspect the data, on a single server"',
        ),
        ("db/update", "--replicas must be 1 or 3", '"Servers" must be 1 or 3'),
        (
            "db/update",
            "it needs --repository with an address",
            "it needs --repository with an address. This form has no field for --repository, so "
            "that needs a terminal",
        ),
        (
            "db/update",
            "To copy it: diegod db restore a --as NEW --memory 9",
            "To copy it: diegod db restore -d shop a --as NEW --memory 9",
        ),
        (
            "db/bind",
            "run `diegod db bind a b --read-only --replace`",
            "run `diegod db bind -d shop a b --read-only --replace`",
        ),
        ("app/env", "diegod sets PORT. See diegod cell ls", "diegod sets PORT. See diegod cell ls"),
        ("app/env", "the command sort--to failed", "the command sort--to failed"),
    ],
)
def test_a_flag_outside_a_command_becomes_a_field(key, text, shown):
    assert errors_of(key).message(text) == shown


@pytest.mark.parametrize(
    "command",
    [
        *("app logs web", "app logs web -d shop", "db show a", "lrp show web", "secret set a B=-"),
        *("task cancel t", "task show t", "explain web", "logs t", "ps", "push"),
    ],
)
def test_a_command_gets_the_domain_and_the_context(command):
    shown = errors_of("app/env", "prod").message(f"See: diegod {command}. Or wait")
    words = shlex.split(shown.removeprefix("See: ").removesuffix(". Or wait"))
    assert (words[:3], words.count("-d")) == (["diegod", "--context", "prod"], 1)
    parse_command(words[3:])


def test_a_problem_of_a_request_has_the_label_of_its_field():
    assert errors_of("db/update").detail("size_mb: too big") == "Size of its volume in MB: too big"
    assert errors_of("db/update").detail("ERROR: too big") == "ERROR: too big"
