"""Reading Compose projects in different encodings, and split over several files."""

from pathlib import Path

import pytest

from diegod.specs.compose.conversion_report import Conversion
from tests.unit.specs.compose.projects import definitions, load_project, lrp, project, told

WEB = "services:\n  web:\n    image: app\n    environment: {A: b}\n"


@pytest.mark.parametrize(
    "compose",
    [
        WEB.replace("\n", "\r\n").encode(),
        b"\xef\xbb\xbf" + WEB.encode(),
        WEB.encode("utf-16"),
        b"---\n" + WEB.encode() + b"...\n",
        WEB.replace("image: app", "image: app\t").encode(),
    ],
)
def test_a_compose_file_is_read_however_it_was_saved(tmp_path: Path, compose: bytes) -> None:
    assert lrp(project(tmp_path, compose)).environment_variables == {"A": "b"}


@pytest.mark.parametrize(
    ("compose", "refusal"),
    [
        (b"services:\n  web:\n    image: caf\xe9\n", "compose.yaml:3 not UTF-8 (byte 0xE9)"),
        (b"services:\n\tweb: {image: app}\n", "2 : invalid YAML: "),
        (b"", "1 : the file contains no document"),
        (b"- a\n", "1 : a Compose file must be a mapping with `services`"),
        (b"services:\n", "1 services: no services are defined"),
        (b"services:\n  web:\n", "2 services.web: must set `image` or `build`"),
        (b"services: [a]\n", "1 services: expected a mapping, got a list"),
        (b"servces: {}\nservices: {a: {image: a}}\n", "1 servces: unknown; did you mean services"),
        (
            b"services: {a: {image: a, image: b}}\n",
            "1 services.a.image: is already set on line 1",
        ),
        (b"services: {a: {image: '${A'}}\n", "1 services.a.image: ${ has no closing }"),
        (b"services: {a: {image: '${A:?say it}'}}\n", "A is required: say it"),
        (b"services: {a: {image: a}}\n---\nb: 1\n", "3 b: unknown"),
        (b"services: {a: {<<: 3, image: a}}\n", "1 services.a.<<: only mappings can be merged"),
    ],
)
def test_a_file_that_is_not_a_compose_file_is_rejected(
    tmp_path: Path, compose: bytes, refusal: str
) -> None:
    refused = told(project(tmp_path, compose), Conversion.REFUSED)
    assert any(refusal in line for line in refused), refused


def test_all_problems_are_reported_together(tmp_path: Path) -> None:
    compose = "services:\n  a: {imag: x}\n  b:\n    image: b\n    ports: [x]\n    cpus: y\n"
    lines = [line.split(" ")[0] for line in told(project(tmp_path, compose), Conversion.REFUSED)]
    assert lines == ["2", "2", "5", "6"]


VARIABLES = """\
x-common: &common
  environment: &variables {A: "${A:-a}", B: $B, C: $$C, D: "${D-d}"}
services:
  web:
    <<: *common
    image: app:${TAG}
  worker:
    image: app:${TAG}
    environment:
      <<: *variables
      A: own
"""


def test_variables_and_merge_keys_are_expanded(tmp_path: Path) -> None:
    found = project(tmp_path, VARIABLES, {".env": "TAG=1\nB='from file'\n"}, {"TAG": "2"})
    made = definitions(found)
    expected = {"A": "a", "B": "from file", "C": "$C", "D": "d"}
    assert made["web"].environment_variables == expected
    assert made["worker"].environment_variables == {**expected, "A": "own"}
    assert made["web"].rootfs == "docker://app:2"  # the environment wins over .env


def test_an_unset_variable_is_reported_once(tmp_path: Path) -> None:
    found = project(tmp_path, "services: {web: {image: a, user: $U, labels: {a: $U}}}")
    assert [line for line in told(found, Conversion.CHANGED) if "$U is not set" in line] == [
        "1 services.web.user: $U is not set, so an empty string is used; set it in .env "
        "or the environment"
    ]


def test_env_files_are_merged_in_order_and_environment_overrides_them(tmp_path: Path) -> None:
    compose = (
        "services: {web: {image: a, environment: [A=own, PASSED, NOT_SET],"
        " env_file: [one.env, {path: two.env}, {path: gone.env, required: false}]}}"
    )
    files = {"one.env": "A=1\nB=1\nC=1\n", "two.env": "B=2\nD=${C}\n"}
    found = lrp(project(tmp_path, compose, files, {"PASSED": "on"}))
    assert found.environment_variables == {"A": "own", "B": "2", "C": "1", "D": "1", "PASSED": "on"}


def test_a_second_file_overrides_the_first(tmp_path: Path, monkeypatch) -> None:
    first = (
        "services: {web: {image: a, ports: ['1:1'], environment: [A=1, B=1], command: x y,"
        " volumes: ['./a:/a', './b:/b']}}"
    )
    second = (
        "services: {web: {image: b, ports: ['1:1', '2:2'], environment: {B: 2}, command: [z],"
        " volumes: ['./c:/b']}, db: {image: redis}}"
    )
    written = project(tmp_path, first, {"sub/more.yaml": second})
    assert lrp(written).rootfs == "docker://a"
    monkeypatch.chdir(tmp_path)
    found = load_project(["compose.yaml", "sub/more.yaml"], {}, name="shop")
    made = lrp(found)
    assert made.rootfs == "docker://b"
    assert [each.container_port for each in made.ports] == [1, 2]
    assert made.environment_variables == {"A": "1", "B": "2"}
    assert list(made.action.run.args) == ["z"]
    mounts = found.services[0].local_mounts
    assert [(each.target, each.written) for each in mounts] == [("/a", "./a"), ("/b", "./c")]
    assert [each.name for each in found.services] == ["web", "db"]


EXTENDING = """\
include: [other/compose.yaml]
services:
  base: {image: a, environment: {A: 1, B: 1}, labels: [x=1]}
  web: {extends: base, environment: [B=2]}
  far: {extends: {file: other/base.yaml, service: it}, user: me}
"""


def test_extends_and_include_are_resolved(tmp_path: Path) -> None:
    files = {
        "other/compose.yaml": "services: {db: {image: redis, env_file: db.env}}",
        "other/db.env": "E=1",
        "other/base.yaml": "services: {it: {image: far, env_file: db.env}}",
    }
    made = definitions(project(tmp_path, EXTENDING, files))
    assert made["web"].environment_variables == {"A": "1", "B": "2"}
    assert made["web"].metric_tags["x"] == "1"
    assert made["db"].environment_variables == {"E": "1"}  # relative to the referencing file
    assert (made["far"].rootfs, made["far"].action.run.user) == ("docker://far", "me")
    assert made["far"].environment_variables == {"E": "1"}


@pytest.mark.parametrize(
    ("compose", "refusal"),
    [
        ("services: {a: {extends: b}, b: {extends: a}}", "`extends` forms a cycle"),
        ("include: compose.yaml\nservices: {a: {image: a}}", "`include` forms a cycle"),
        ("services: {a: {extends: b}}", "has no service b"),
        ("include: [no.yaml]\nservices: {a: {image: a}}", "no.yaml: no such file"),
    ],
)
def test_cycles_and_missing_references_are_rejected(
    tmp_path: Path, compose: str, refusal: str
) -> None:
    refused = told(project(tmp_path, compose), Conversion.REFUSED)
    assert any(refusal in line for line in refused), refused


def test_profiles_select_services(tmp_path: Path) -> None:
    compose = (
        "services: {a: {image: a}, b: {image: b, profiles: [x]}, c: {image: c, profiles: [y]}}"
    )

    def names(**options: object) -> list[str]:
        return [each.name for each in project(tmp_path, compose, **options).services]  # type: ignore[arg-type]

    assert names() == ["a"]
    assert names(profiles=["x"]) == ["a", "b"]
    assert names(environment={"COMPOSE_PROFILES": "x,y"}) == ["a", "b", "c"]


@pytest.mark.parametrize(
    ("head", "environment", "flag", "expected"),
    [
        ("", {}, "", "myshop"),
        ("name: other\n", {}, "", "other"),
        ("name: other\n", {"COMPOSE_PROJECT_NAME": "theirs"}, "", "theirs"),
        ("name: other\n", {"COMPOSE_PROJECT_NAME": "theirs"}, "Mine!", "mine"),
    ],
)
def test_the_project_name_comes_from_flag_environment_file_or_directory(
    tmp_path: Path, head: str, environment: dict[str, str], flag: str, expected: str
) -> None:
    folder = tmp_path / "My Shop"
    found = project(folder, f"{head}services: {{a: {{image: a}}}}", None, environment, name=flag)
    assert found.name == expected
    assert lrp(found, "a").domain == expected
