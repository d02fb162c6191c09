"""No key of the Compose format is ignored silently, and the reference has a row for each."""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.project import SERVICE_FIELDS
from diegod.specs.compose.schema import DOCUMENT, SERVICE, Shape, ValueType
from diegod.specs.compose.unsupported import LEFT_OUT, LEFT_OUT_BELOW, READ_ELSEWHERE
from tests.repo import tree
from tests.unit.specs.compose.projects import project

_VALUES: Mapping[ValueType, object] = {
    ValueType.STRING: "other",
    ValueType.STRINGS: ["other"],
    ValueType.BOOLEAN: True,
    ValueType.INTEGER: 7,
    ValueType.DECIMAL: 0.7,
    ValueType.SIZE: "70m",
    ValueType.DURATION: "7s",
    ValueType.MODE: "0600",
    ValueType.PATH: "other",
    ValueType.COMMAND: ["other"],
    ValueType.PAIRS: {"other": "7"},
    ValueType.HOSTS: ["other=192.0.2.7"],
    ValueType.ANY: {"other": "7"},
}
#: A valid value for each key that must have some of its keys, to which the test adds one more.
_BASES: Mapping[str, dict[str, object]] = {
    "build": {"context": "."},
    "build.secrets": {"source": "key"},
    "configs": {"source": "key"},
    "secrets": {"source": "key"},
    "devices": {"source": "/dev/a"},
    "env_file": {"path": "empty"},
    "healthcheck": {"test": "true"},
    "ports": {"target": 80, "published": "8080"},
    "volumes": {"type": "volume", "source": "key", "target": "/d"},
    "volumes.bind": {},
    "/secrets": {"file": "file"},
    "/configs": {"file": "file"},
}
_MOUNTS: Mapping[str, dict[str, object]] = {
    "bind": {"type": "bind", "source": "/srv/a", "target": "/d"},
    "tmpfs": {"type": "tmpfs", "target": "/d"},
    "image": {"type": "image", "source": "app", "target": "/d"},
}
#: Keys whose test value changes nothing, and why that is right.
_WITHOUT_EFFECT = {
}


def leaves(shape: Shape, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """The path of each value, with [] for a list and * for a name."""
    if isinstance(shape, ValueType):
        yield path, _VALUES[shape]
    elif isinstance(shape, list):
        yield from leaves(shape[0], (*path, "[]"))
    else:
        for name, each in shape.items():
            yield from leaves(each, (*path, name))


def name_of(path: tuple[str, ...]) -> str:
    """`build.args` for a service's key, and `/volumes.name` for a top-level one."""
    keys = [each for each in path if each not in ("[]", "*")]
    return ".".join(keys[1:]) if keys[0] == "services" else "/" + ".".join(keys)


def document(path: tuple[str, ...], value: object, depth: int = 0) -> Any:
    if depth == len(path):
        return value
    inner = document(path, value, depth + 1)
    if path[depth] == "[]":
        return [inner]
    if path[depth] == "*":
        names = {"services": "web", "depends_on": "db", "ulimits": "nofile"}
        return {names.get(path[depth - 1], "key"): inner}
    here = name_of(path[:depth]) if depth else ""
    base = _MOUNTS.get(path[depth]) if here == "volumes" else None
    return {**(base or _BASES.get(here, {})), **({} if inner is None else {path[depth]: inner})}


def outcome(directory: Path, given: dict[str, Any]) -> object:
    web = {"image": "app", **given.pop("services", {}).get("web", {})}
    uses = {"volumes": ["key:/d"], "secrets": ["key"], "configs": ["key"], "networks": ["key"]}
    web |= {kind: uses[kind] for kind in given if kind in uses}
    declared = {kind: {"key": _BASES.get(f"/{kind}")} for kind in uses}
    compose = json.dumps({"services": {"web": web, "db": {"image": "db"}}, **declared, **given})
    found = project(directory, compose, {"file": "a", "other": "B=1", "empty": "", "Dockerfile": ""})
    reported = [
        (each.path, each.explanation)
        for each in found.log.conversions
        if each.conversion is not Conversion.TAKEN
    ]
    is_ignored = any(path.removeprefix("services.web.") in LEFT_OUT for path, _ in reported)
    return is_ignored or repr((reported, found.secrets, found.dependencies, found.restarts_with, [
        {name: value for name, value in vars(each).items() if name not in ("fields", "around", "log")}
        for each in found.services
    ]))


def test_each_key_has_an_effect_or_is_reported(tmp_path: Path) -> None:
    silent = set()
    for path, value in leaves(DOCUMENT):
        if path[0] in ("include", "version", "name"):
            continue
        with_key, without = (outcome(tmp_path, document(path, each)) for each in (value, None))
        if with_key is not True and with_key == without:
            silent.add(name_of(path))
    assert sorted(silent) == sorted(_WITHOUT_EFFECT)


def test_each_key_of_a_service_has_one_reader() -> None:
    assert sorted([*SERVICE_FIELDS, *LEFT_OUT, *READ_ELSEWHERE]) == sorted(SERVICE)


def rows() -> list[tuple[str, str]]:
    page = (tree.ROOT / "docs/reference/compose.md").read_text(encoding="utf-8")
    cells = [line.split("|") for line in page.splitlines() if line.startswith("| ") and "`" in line]
    return [
        (("/" if "top-level" in row[1] else "") + key, row[2].strip())
        for row in cells
        for key in re.findall(r"`([\w.]+)`", row[1])
    ]


def test_each_key_has_one_row() -> None:
    named = [key for key, _ in rows()]
    assert sorted(key for key in named if "." not in key) == sorted(
        [*SERVICE, *(f"/{key}" for key in DOCUMENT)]
    )
    paths = [name_of(path) + "." for path, _ in leaves(DOCUMENT)]
    assert [key for key in named if not any(each.startswith(f"{key}.") for each in paths)] == []


@pytest.mark.parametrize("support", ["same", "differs"])
def test_an_ignored_key_is_listed_as_unsupported(support: str) -> None:
    ignored = {*LEFT_OUT, *LEFT_OUT_BELOW}
    assert [key for key, found in rows() if found == support and key in ignored] == []
    assert ignored <= {key for key, _ in rows()}
