"""For any Compose file, each field is converted or reported, and there is no traceback."""

import json
import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from diegod.specs.compose.assembly import assembled
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.files.canonical import canonical_model
from diegod.specs.compose.files.model import load_model
from diegod.specs.compose.options import ComposeOptions
from diegod.specs.compose.project import SERVICE_FIELDS
from diegod.specs.compose.unsupported import LEFT_OUT, READ_ELSEWHERE
from diegod.specs.yaml_nodes import dump
from tests.unit.specs.compose.projects import project

KEYS = sorted([*SERVICE_FIELDS, *LEFT_OUT, *READ_ELSEWHERE, "x-mine", "unknown", "<<"])
#: Keys that are valid inside some field.
INNER = (
    *("condition", "test", "interval", "retries", "disable", "source", "target", "type", "path"),
    *("file", "service", "context", "args", "limits", "resources", "memory", "cpus", "replicas"),
    *("mode", "placement", "constraints", "soft", "hard", "published", "db", "A", ""),
)
TEXTS = st.sampled_from(
    [
        *("", " ", "web", "db", ".", "/", "..", "../..", "~", "a:b", "./x:/y", "/x:/y:ro", ":"),
        *("1", "-1", "0", "9" * 20, "1.5", "80:80", "1-2:3", "1h", "10s", "5m", "1e9", "::"),
        *("${A}", "${", "$", "$$", "${A:-${B:?x}}", "'", '"a', "a=b", "=", "no", "true"),
        *("CMD", "NONE", "\x7f", "é", "\u2028", "a\nb", "/dev/null", "/etc", "\\"),
        *("service_started", "service_healthy", "service_completed_successfully"),
    ]
)
SCALARS = st.one_of(TEXTS, st.none(), st.booleans(), st.integers(-5, 10**12), st.floats())
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3), st.dictionaries(st.sampled_from(INNER), inner, max_size=3)
    ),
    max_leaves=6,
)
SERVICES = st.dictionaries(
    st.sampled_from(["web", "db", "a.b", "é", ""]),
    st.one_of(VALUES, st.dictionaries(st.sampled_from(KEYS), VALUES, max_size=5)),
    max_size=3,
)
SECTIONS = st.dictionaries(
    st.sampled_from(["volumes", "secrets", "configs", "networks", "include", "name", "x-y"]),
    VALUES,
    max_size=2,
)


@pytest.mark.integration
@settings(max_examples=120, deadline=None, derandomize=True)
@given(services=SERVICES, sections=SECTIONS)
def test_each_field_appears_in_the_conversion_log(
    services: dict[str, object], sections: dict[str, object]
) -> None:
    compose = dump({"services": services, **sections})
    with tempfile.TemporaryDirectory() as folder:
        found = project(Path(folder), compose)
    if found.log.of(Conversion.REFUSED):
        return
    assembled(found, {})
    for service in found.services:
        for key in service.fields.members:
            is_read = key in ("depends_on", "profiles", "extends") or key.startswith("x-")
            assert is_read or found.log.told_of(f"{service.path}.{key}"), key


@pytest.mark.integration
@settings(max_examples=150, deadline=None, derandomize=True)
@given(key=st.sampled_from(KEYS), value=VALUES)
def test_one_arbitrary_field_causes_no_exception(key: str, value: object) -> None:
    """The other fields are valid, so that the rest of the file is processed completely."""
    compose = dump({"services": {"web": {"image": "app", key: value}, "db": {"image": "redis"}}})
    with tempfile.TemporaryDirectory() as folder:
        found = project(Path(folder), compose)
    if not found.log.of(Conversion.REFUSED):
        assembled(found, {})


@settings(max_examples=60, deadline=None, derandomize=True)
@given(content=st.binary(max_size=60))
def test_arbitrary_bytes_cause_no_exception(content: bytes) -> None:
    with tempfile.TemporaryDirectory() as folder:
        project(Path(folder), b"services: {web: {image: a, command: " + content)
        project(Path(folder), content)


@pytest.mark.integration
@settings(max_examples=100, deadline=None, derandomize=True)
@given(key=st.sampled_from(KEYS), first=VALUES, second=VALUES)
def test_arbitrary_values_can_be_merged_and_printed(
    key: str, first: object, second: object
) -> None:
    documents = [dump({"services": {"web": {"image": "a", key: each}}}) for each in (first, second)]
    with tempfile.TemporaryDirectory() as folder:
        project(Path(folder), "---\n".join(documents))
        model = load_model(ComposeOptions(project_name="shop", project_directory=folder), {})
        printed = canonical_model(model)
    assert model.log.of(Conversion.REFUSED) or tuple(printed["services"]) == model.selected
    json.dumps(printed, allow_nan=False)
