"""No key of the Compose format is ignored silently, and the reference has a row for each."""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.files.schema import DOCUMENT, SERVICE, Shape, ValueType
from diegod.specs.compose.project import SERVICE_FIELDS
from diegod.specs.compose.unsupported import LEFT_OUT, LEFT_OUT_BELOW, READ_ELSEWHERE
from tests.repo import tree
from tests.unit.specs.compose.projects import project, written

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
#: A valid value for each key that has required subkeys. The test adds one more subkey.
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
    "/secrets": {"file": "file"},
    "/configs": {"file": "file"},
}
_MOUNTS: Mapping[str, dict[str, object]] = {
    "bind": {"type": "bind", "source": "/srv/a", "target": "/d"},
    "tmpfs": {"type": "tmpfs", "target": "/d"},
    "image": {"type": "image", "source": "app", "target": "/d"},
}
_WITHOUT_EFFECT = {
    # The test's value is the default, or the key needs another one.
    *("attach", "depends_on.required", "env_file.required", "volumes.bind.create_host_path"),
    "cpu_period",
    # Metadata that no container sees.
    *("ports.app_protocol", "volumes.volume.labels", "/volumes.labels", "/secrets.labels"),
    *("/configs.labels", "/configs.name", "/configs.external.name"),
    *("/networks.labels", "/networks.name", "/networks.external.name", "/networks.attachable"),
    # For Docker Desktop, and for hosts with SELinux.
    *("volumes.consistency", "volumes.bind.selinux"),
}


def leaves(shape: Shape, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield the path of each value, with [] for a list and * for a name."""
    if isinstance(shape, ValueType):
        yield path, _VALUES[shape]
    elif isinstance(shape, list):
        yield from leaves(shape[0], (*path, "[]"))
    else:
        for name, each in shape.items():
            yield from leaves(each, (*path, name))


def name_of(path: tuple[str, ...]) -> str:
    """Return a key's name: `build.args` in a service, or `/volumes.name` at the top level."""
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


def outcome(directory: Path, given: dict[str, Any]) -> tuple[set[str], str]:
    """Return the keys that are reported as ignored or rejected, and the converted result."""
    web = {"image": "app", **given.pop("services", {}).get("web", {})}
    uses = {"volumes": ["key:/d"], "secrets": ["key"], "configs": ["key"], "networks": ["key"]}
    web |= {kind: uses[kind] for kind in given if kind in uses}
    declared = {kind: {"key": _BASES.get(f"/{kind}")} for kind in uses}
    compose = json.dumps({"services": {"web": web, "db": {"image": "db"}}, **declared, **given})
    found = project(directory, compose)
    reported = {
        name_of(tuple(re.sub(r"\[\d+]|\.(web|key|db|nofile)\b", "", each.path).split(".")))
        for each in (*found.log.of(Conversion.LEFT_OUT), *found.log.of(Conversion.REFUSED))
    }
    services = [
        (
            each.definition,
            each.build and vars(each.build),
            [(mount.source, mount.target, mount.config) for mount in each.local_mounts],
        )
        for each in found.services
    ]
    others = found.secrets, found.dependencies, found.restarts_with, [*map(vars, found.volumes)]
    converted = repr((found.log.of(Conversion.CHANGED), services, others))
    return reported, converted


@pytest.mark.integration
def test_each_key_has_an_effect_or_is_reported(tmp_path: Path) -> None:
    written(tmp_path, {"file": "a", "other": "B=1", "empty": "", "Dockerfile": ""})
    silent = set()
    for path, value in leaves(DOCUMENT):
        if path[0] in ("include", "version", "name"):
            continue
        name = name_of(path)
        reported, converted = outcome(tmp_path, document(path, value))
        is_reported = any(f"{name}.".startswith(f"{each}.") for each in reported)
        if not is_reported and (reported, converted) == outcome(tmp_path, document(path, None)):
            silent.add(name)
    assert silent == _WITHOUT_EFFECT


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


def test_each_key_has_one_row_in_the_reference() -> None:
    named = [key for key, _ in rows()]
    assert sorted(key for key in named if "." not in key) == sorted(
        [*SERVICE, *(f"/{key}" for key in DOCUMENT)]
    )
    paths = ["/services.", *(name_of(path) + "." for path, _ in leaves(DOCUMENT))]
    assert [key for key in named if not any(each.startswith(f"{key}.") for each in paths)] == []


@pytest.mark.parametrize("support", ["same", "differs"])
def test_an_ignored_key_is_listed_as_unsupported(support: str) -> None:
    ignored = {*LEFT_OUT, *LEFT_OUT_BELOW}
    assert [key for key, found in rows() if found == support and key in ignored] == []
    assert ignored <= {key for key, _ in rows()}
