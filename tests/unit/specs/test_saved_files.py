"""Spec files in the encodings and formats that users, editors and other systems produce."""

import codecs

import pytest

from diegod.specs.files import parse_spec, read_spec_file
from diegod.v1.definition_pb2 import TaskDefinition

TASK = "kind: task\ntask_guid: {}\nrootfs: preloaded:busybox\naction: {{run: {{path: echo}}}}\n"
JSON = (
    '{"kind": "task", "task_guid": "a", "rootfs": "preloaded:busybox",\n'
    ' "action": {"run": {"path": "echo", "args": ["%s"]}}}\n'
)


def a_task(content: bytes) -> TaskDefinition:
    read = parse_spec("t.yaml", content)
    assert read.problems == []
    definition = read.documents[0].definition
    assert isinstance(definition, TaskDefinition)
    return definition


@pytest.mark.parametrize(
    ("mark", "encoding"),
    [
        (codecs.BOM_UTF8, "utf-8"),
        (codecs.BOM_UTF16_LE, "utf-16-le"),
        (codecs.BOM_UTF16_BE, "utf-16-be"),
    ],
)
@pytest.mark.parametrize("text", [TASK.format("a"), JSON % "é"])
@pytest.mark.parametrize("line_break", ["\n", "\r\n", "\r"])
def test_byte_order_marks_and_all_line_endings_are_accepted(
    mark: bytes, encoding: str, text: str, line_break: str
) -> None:
    content = mark + text.replace("\n", line_break).encode(encoding)
    assert a_task(content).task_guid == "a"


def test_concatenated_files_with_byte_order_marks_are_accepted() -> None:
    one = codecs.BOM_UTF8 + (JSON % "x").encode()
    assert len(parse_spec("two.json", one + one).documents) == 2


@pytest.mark.parametrize(
    "text",
    [
        TASK.format("a\t"),
        TASK.format("a").replace("task_guid: ", "task_guid:\t"),
        TASK.format("a") + "\t\n\t# a comment\n",
        TASK.format("a\t# a comment"),
    ],
)
def test_tabs_outside_indentation_are_accepted(text: str) -> None:
    assert a_task(text.encode()).task_guid == "a"


@pytest.mark.parametrize("field", ["environment_variables", "placement_tags", "callback_policy"])
def test_a_field_that_contains_only_comments_is_omitted(field: str) -> None:
    text = TASK.format("a")
    assert a_task(f"{text}{field}:\n  # x: y\n".encode()) == a_task(text.encode())


@pytest.mark.parametrize("character", ["\x85", "\u2028", "\u2029", "\ue000"])
def test_characters_that_yaml_1_1_treats_as_line_breaks_are_preserved(character: str) -> None:
    text = f"wait{character} done"
    assert a_task((JSON % text).encode()).action.run.args[0] == text
    as_yaml = TASK.format("a") + f'annotation: "{text}"\n'
    assert a_task(as_yaml.encode()).annotation == text


def test_a_yaml_flow_mapping_is_not_mistaken_for_json() -> None:
    text = "{kind: task, task_guid: a, rootfs: preloaded:x, action: {run: {path: echo}}}"
    assert a_task(text.encode()).task_guid == "a"


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("cron: */5 * * * *", 'a string that starts with * must be quoted: "*/5 * * * *"'),
        (
            "cron: * * * * *  # each minute",
            'a string that starts with * must be quoted: "* * * * *"',
        ),
        ("cron: @daily", 'a string that starts with @ must be quoted: "@daily"'),
        ("annotation: a: b", 'a string that contains ": " must be quoted'),
        ("action:\n\trun: {path: x}", "this line contains a tab (U+0009)"),
        ("action:\n\u00a0 run: {path: x}", "the name contains a no-break space (U+00A0)"),
        ("\u200bannotation: x", "the name contains a zero width space (U+200B)"),
        ("annotation: a\x07b", "a control character (U+0007) is not allowed"),
        ('annotation: "\\UFFFFFFFF"', "the largest \\U escape is \\U0010FFFF"),
        ('annotation: "\\ud800"', "unpaired surrogate"),
        ("a: " + "[" * 3000, "nested too deeply: more than 64 levels"),
        ("a:\n" + "\n".join(" " * n + "- " for n in range(99)), "nested too deeply"),
    ],
)
def test_a_parse_error_reports_its_cause(text: str, found: str) -> None:
    lines = parse_spec("t.yaml", f"kind: task_schedule\n{text}\n".encode()).problems
    assert any(found in line for line in lines), lines


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ('{"a": NaN}', "t.yaml:1 invalid JSON: NaN is not a valid number"),
        ('{"a":\n "\\ud800"}', "t.yaml:2 unpaired surrogate (\\ud800–\\udfff must come in pairs)"),
        ('{"a": ' + "[" * 100_000, "t.yaml:1 nested too deeply: more than 64 levels"),
        ('// a task\n{"a": 1}', "t.yaml:1 invalid JSON: comments are not allowed"),
        ('{"a": 1, // one\n}', "t.yaml:1 invalid JSON: comments are not allowed"),
        ('{"a": 1}\n\n{"a": \n1, b}', "t.yaml:4 invalid JSON: Expecting property name enclosed in"),
    ],
)
def test_json_is_read_by_the_rules_of_json(text: str, found: str) -> None:
    assert parse_spec("t.yaml", text.encode()).problems[-1].startswith(found)


def test_json_documents_may_be_separated_by_yaml_markers() -> None:
    text = '{"kind": "task"}\n---\n{"kind": "task"}\n---\n'
    lines = [problem.split(" ")[0] for problem in parse_spec("t.yaml", text.encode()).problems]
    assert sorted(set(lines)) == ["t.yaml:1", "t.yaml:3"]


def test_non_text_bytes_are_rejected_with_their_line() -> None:
    assert parse_spec("t", b"a\r\nb\r\n\xe9").problems == [
        "t:3 not UTF-8 (byte 0xE9): save it as UTF-8"
    ]
    without_mark = "kind: task\n".encode("utf-16-le")
    (found,) = parse_spec("t", without_mark).problems
    assert "contains a NUL byte" in found


def test_a_markdown_code_fence_is_rejected_with_a_hint() -> None:
    (found,) = parse_spec("t", f"```yaml\n{TASK.format('a')}```\n".encode()).problems
    assert found == "t:1 starts with a Markdown code fence: remove the ` or ~ marks"


def test_an_integer_may_be_written_with_a_decimal_point() -> None:
    assert a_task((TASK.format("a") + "memory_mb: 64.0\n").encode()).memory_mb == 64


def test_reading_stops_at_the_file_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("diegod.models.limits.SPEC_FILE_BYTES_MAX", 1000)
    assert read_spec_file("/dev/zero").problems == [
        "/dev/zero:1 is larger than the limit of 1000 bytes"
    ]
