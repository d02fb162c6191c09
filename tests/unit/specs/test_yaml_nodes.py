"""Parsing of YAML's core schema, JSON with line numbers, and truncated files."""

import math

import pytest
from hypothesis import given
from hypothesis import strategies as st

from diegod.specs.files import documents
from diegod.specs.nodes import DocumentError, Mapping, Scalar, Sequence, resolve
from diegod.specs.yaml_nodes import dump


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("", None), ("~", None), ("null", None), ("true", True), ("False", False),
        ("12", 12), ("-3", -3), ("0123", 123), ("0o14", 12), ("0x1F", 31), ("1.10", 1.1),
        ("1e3", 1000.0), (".5", 0.5), (".inf", math.inf), ("no", "no"), ("NO", "NO"),
        ("yes", "yes"), ("on", "on"), ("8080:22", "8080:22"),
        ("2026-11-22", "2026-11-22"), ("1_000", "1_000"), ("0b11", "0b11"),
        ("1.2.3", "1.2.3"), ("9" * 200, math.inf),
    ],
)  # fmt: skip
def test_plain_scalars_follow_the_yaml_core_schema(text: str, value: object) -> None:
    found = resolve(text)
    assert found == value
    assert type(found) is type(value)


def test_quoted_and_block_scalars_are_strings() -> None:
    (node,) = documents("a: '1'\nb: \"true\"\nc: |\n  2\nd: !!str 3\n")
    assert isinstance(node, Mapping)
    values = [entry.node.value for entry in node.entries if isinstance(entry.node, Scalar)]
    assert values == ["1", "true", "2\n", "3"]


def test_line_numbers_start_at_one_and_aliases_are_expanded() -> None:
    (node,) = documents("a: &x\n  - 1\n  - 2\nb: *x\n")
    assert isinstance(node, Mapping)
    first, second = node.entries
    assert first.node == second.node
    assert isinstance(first.node, Sequence)
    assert [item.line for item in first.node.items] == [2, 3]


def test_json_with_any_indentation_is_read_with_line_numbers() -> None:
    (node,) = documents('{\n\t"a": "\\ud83d\\ude00 \\/",\n\t"b": [1,\n2]}')
    assert isinstance(node, Mapping)
    assert isinstance(node.entries[0].node, Scalar)
    assert node.entries[0].node.value == "😀 /"
    assert [entry.key.line for entry in node.entries] == [2, 3]


def test_a_json_lines_file_is_read_as_several_documents() -> None:
    nodes = list(documents('{"a": 1}\n{"a": 2}\n'))
    assert [node.line for node in nodes] == [1, 2]


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("a: b: c", 1, "invalid YAML"),
        ("a:\n  - {x: 1\n", 3, "invalid YAML"),
        ('{"a": 1,}', 1, "invalid JSON"),
        ("a: &x {b: *x}", 1, "an alias cannot be used inside its own anchor"),
        ("a: !secret x", 1, "is not supported"),
        ("[a]: 1", 1, "a key must be a string"),
        ("a: *nobody", 1, "invalid YAML"),
    ],
)
def test_an_invalid_document_is_reported_with_its_line(text: str, line: int, message: str) -> None:
    with pytest.raises(DocumentError) as caught:
        list(documents(text))
    assert caught.value.line == line
    assert message in caught.value.message


def test_a_few_anchors_do_not_become_billions_of_values() -> None:
    lines = ["a0: &a0 [x, x, x, x, x, x, x, x, x, x]"]
    for level in range(1, 12):
        lines.append(f"a{level}: &a{level} [{', '.join([f'*a{level - 1}'] * 10)}]")
    with pytest.raises(DocumentError, match="more than 200000 values"):
        list(documents("\n".join(lines)))


VALUES = st.recursive(
    st.text(st.characters(exclude_categories=["Cs"]))
    | st.integers(-(2**63), 2**63)
    | st.booleans(),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text("ab1- :#", max_size=4), inner)
    ),
    max_leaves=8,
)


def as_plain(node: object) -> object:
    if isinstance(node, Mapping):
        return {entry.key.value: as_plain(entry.node) for entry in node.entries}
    if isinstance(node, Sequence):
        return [as_plain(item) for item in node.items]
    assert isinstance(node, Scalar)
    return node.value


@pytest.mark.integration
@given(VALUES)
def test_dumped_values_round_trip(value: object) -> None:
    (node,) = documents(dump({"value": value}))
    assert as_plain(node) == {"value": value}


@pytest.mark.parametrize("text", ["no", "Yes", "on", "1.10", "0123", "~", "8080:22", "2026-11-22"])
def test_strings_that_an_old_yaml_parser_would_convert_are_quoted(text: str) -> None:
    assert dump({"a": text}) == f'a: "{text}"\n'
