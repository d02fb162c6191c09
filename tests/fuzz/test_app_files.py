"""Any file that `diegod push` reads gives a result or a printable error, never a traceback."""

from contextlib import suppress
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.client.sources import SourceError
from diegod.client.sources.patterns import PatternError, docker_patterns, git_patterns
from diegod.models.validation.field_rules import environment
from diegod.specs.apps.app_json import read_app_json
from diegod.specs.apps.manifest import read_manifest
from diegod.specs.apps.manifest_variables import read_variables
from diegod.specs.apps.procfile import ProcfileError, parse_procfile
from diegod.specs.apps.shell_commands import run_action
from diegod.specs.nodes import DocumentError
from diegod.world.text_files import TextError, plain_text
from tests.fuzz.damage import damaged
from tests.unit.client.sources.trees import git, uploaded, write_files

MANIFEST = (Path(__file__).parents[1] / "unit/specs/apps/manifest.yml").read_bytes()
SETTINGS = (Path(__file__).parents[1] / "unit/specs/apps/manifest_settings.yml").read_bytes()
RESOURCES = (Path(__file__).parents[1] / "unit/specs/apps/manifest_resources.yml").read_bytes()
APP_JSON = b'{"env": {"A": {"value": 1}, "B": {"generator": "secret"}}, "addons": [{"plan": "a"}]}'
PROCFILE = b"# a\nweb: cd a && A='b c' gunicorn a:b -b \":${PORT:-80}\" 2>&1\nrelease: ./migrate\n"
IGNORE_FILE = b"# a\n*.py[cod]\n/a/**/b/\n!a/[[:alpha:]-z]?\\ \n**.log\n!.env\n"
DOCKERFILE = b'FROM a\nCOPY --chown=1 a/* \\\n .env /\nADD ["a/b", "/"]\n'
VALUES = (
    *("", "~", "[]", "{}", "[[]]", "[~]", "[{}]", "{a: ~}", "-1", "1e99", "9" * 30, "9" * 30 + "G"),
    *("²", '""', '"\\0"', '"\\e[2J"', '"\\ud800"', "((a))", "*shop", "a:0", "http://[", "é." * 200),
)


def check_manifest(text):
    manifest = read_manifest(text, variables={"count": "2"})
    assert all(line.isprintable() for line in (*manifest.errors, *manifest.report_lines()))
    assert manifest.applications or manifest.errors or not manifest.is_cloud_foundry


@given(damaged([MANIFEST, SETTINGS, RESOURCES]))
def test_a_damaged_manifest_is_parsed_or_rejected(content):
    with suppress(TextError):
        check_manifest(plain_text(content))


@given(
    st.sampled_from([MANIFEST, SETTINGS, RESOURCES]).map(bytes.decode),
    st.sampled_from(VALUES),
    st.data(),
)
def test_a_manifest_with_a_wrong_value_is_parsed_or_rejected(text, value, data):
    line = data.draw(st.sampled_from(text.splitlines()))
    check_manifest(text.replace(line, f"{line.partition(':')[0]}: {value}", 1))


@given(damaged([b"count: 2\nname: 'a'\n"]))
def test_a_damaged_variable_file_is_parsed_or_rejected(content):
    with suppress(TextError, DocumentError):
        assert all(isinstance(each, str) for each in read_variables(plain_text(content)).values())


@given(damaged([APP_JSON]))
def test_a_damaged_app_json_gives_valid_variables(content):
    found = read_app_json(content.decode(errors="replace"))
    assert not [*environment("", found.variables)]
    assert all(map(str.isprintable, (*found.notes, *(each.name for each in found.add_ons))))


@given(damaged([PROCFILE]))
def test_a_damaged_procfile_is_parsed_or_rejected(content):
    with suppress(TextError, ProcfileError):
        for command in parse_procfile(plain_text(content)).processes.values():
            assert run_action(command).args[-1].replace("exec ", "") == command.strip()


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    directory = tmp_path_factory.mktemp("app")
    write_files(directory, ["a/b/c.pyc", "a/é", ".env"])
    git(directory, "init")
    git(directory, "-c", "index.version=4", "add", ".")
    return directory, (directory / ".git/index").read_bytes()


@given(data=st.data())
def test_a_source_with_a_damaged_file_is_uploaded_or_rejected(repository, data):
    directory, index = repository
    files = dict.fromkeys((".gitignore", ".cfignore", ".dockerignore"), IGNORE_FILE)
    files |= {"Dockerfile": DOCKERFILE, ".git/index": index}
    chosen = data.draw(st.sampled_from(sorted(files)))
    for name, content in {**files, chosen: data.draw(damaged([files[chosen]]))}.items():
        (directory / name).write_bytes(content)
    with suppress(SourceError):
        paths = uploaded(directory, for_dockerfile=True)
        assert {"Dockerfile"} <= paths <= {"Dockerfile", "a/b/c.pyc", "a/é"}


@pytest.mark.parametrize("piece", ["*a", "**/a/", "a**", "[", "[[:", "\\"])
def test_patterns_do_not_backtrack_exponentially(piece):
    for parse in (git_patterns, docker_patterns):
        with suppress(PatternError):
            assert parse(f"{piece * 50}b").last_match("a/" * 200 + "a" * 200, False) == -1
