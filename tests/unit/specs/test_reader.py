"""One pass finds every error in a file, each with its line and path."""
# ruff: noqa: E501 - a table of exact lines, one row a line

import pytest

from diegod.specs.files import parse_spec

TWELVE_FAULTS = """\
kind: lrp
process_guid: web shop
instances: "3"
rootfs: busybox
memroy_mb: 3
cpu_weight: 20
cpu_weight: 30
action:
  run: {path: /bin/web, args: [1.10]}
environment_variables: {DIEGOD_X: "1"}
ports:
  - {name: http, container_port: 80800}
check_definition:
  checks:
    - {http_check: {port: 80800}, tcp_check: {port: 1}}
stop_timeout_ms: -1
placement_tags: public
max_pids:
"""

ITS_LINES = [
    'web.yaml:2 process_guid: "web shop" may contain only A–Z a–z 0–9 _ -',
    'web.yaml:3 instances: expected an integer, but "3" is a string: remove the quotes',
    'web.yaml:4 rootfs: "busybox" must have one of the forms docker://IMAGE, preloaded:NAME, dir:/PATH (for an image, use docker://busybox)',
    "web.yaml:5 memroy_mb: unknown field; did you mean memory_mb?",
    "web.yaml:7 cpu_weight: is already set on line 6",
    'web.yaml:9 action.run.args[0]: expected a string, but 1.10 is a number: quote it as "1.10"',
    "web.yaml:10 environment_variables.DIEGOD_X: "
    "is reserved: DIEGOD_* and CF_INSTANCE_* are set by the cell",
    "web.yaml:12 ports[0].container_port: 80800 is not a port (1–65535)",
    "web.yaml:15 check_definition.checks[0].tcp_check: "
    "cannot be combined with http_check: set only one of them",
    "web.yaml:15 check_definition.checks[0].http_check.port: 80800 is not a port (1–65535)",
    "web.yaml:16 stop_timeout_ms: -1 is out of range (0–18446744073709551615)",
    'web.yaml:17 placement_tags: expected a list, got "public"',
    "web.yaml:18 max_pids: has no value; set one, or remove the field",
]

KINDS = "task, lrp, task_schedule, domain, volume or database"
NO_KIND = f"is not a valid kind; expected {KINDS}"


def problems(text: str) -> list[str]:
    return parse_spec("web.yaml", text.encode()).problems


def test_errors_of_many_kinds_are_reported_together() -> None:
    assert problems(TWELVE_FAULTS) == ITS_LINES


def a_task(*lines: str) -> str:
    head = ["kind: task", "task_guid: t", "rootfs: preloaded:busybox"]
    return "\n".join([*head, "action: {run: {path: /bin/true}}", *lines])


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("memory_mb: 1g", 'memory_mb: "1g" is not an integer: write 1024'),
        ("execution_timeout_ms: 1m30s", 'execution_timeout_ms: "1m30s" is not an integer: write 90000'),
        ("memory_mb: 1.5", "memory_mb: 1.5 is not an integer"),
        ("memory_mb: true", "memory_mb: true is not an integer"),
        ("memory_mb: 99999999999", "memory_mb: 99999999999 is out of range (0–4294967295)"),
        ("memory_mb: {a: 1}", "memory_mb: expected an integer, got a mapping"),
        ("annotation: 12", 'annotation: expected a string, but 12 is a number: quote it as "12"'),
        ("annotation: [a]", "annotation: expected a string, got a list"),
        ("placement: spread", 'placement: expected a mapping, got "spread"'),
        ("placement: {stratgy: x}", "placement.stratgy: unknown field; did you mean strategy?"),
        ("placement_tags: [a, [b]]", "placement_tags[1]: expected a string, got a list"),
        ("metric_tags: [a]", "metric_tags: expected a mapping of names to strings, got a list"),
        ("container: {ulimits: {nofile: '9'}}", 'container.ulimits.nofile: expected an integer, but "9" is a string: remove the quotes'),
        ("container: {ulimits: [nofile]}", "container.ulimits: expected a mapping of names to integers, got a list"),
        ("metric_tags: {a: 1}", 'metric_tags.a: expected a string, but 1 is a number: quote it as "1"'),
        ("metric_tags: {a: x, a: y}", "metric_tags.a: is already set on line 5"),
        ("metric_tags: {1: x}", 'metric_tags.1: expected a string, but 1 is a number: quote it as "1"'),
        ("environment_variables: {A: }", 'environment_variables.A: has no value; write "" for an empty string'),
        ("kind: task", "kind: unknown field"),
    ],
)  # fmt: skip
def test_each_error_is_reported_as_one_line(line: str, found: str) -> None:
    assert problems(a_task(line)) == [f"web.yaml:5 {found}"]


def test_a_string_that_yaml_1_1_would_convert_stays_a_string() -> None:
    read = parse_spec("t", a_task("environment_variables: {COUNTRY: NO, AT: 8080:22}").encode())
    assert read.problems == []
    definition = read.documents[0].definition
    assert definition is not None
    assert dict(definition.environment_variables) == {"COUNTRY": "NO", "AT": "8080:22"}


def test_an_invalid_list_item_does_not_shift_the_indexes_of_the_others() -> None:
    text = a_task("placement_tags: [1, a b]")
    assert [line.partition(": ")[0] for line in problems(text)] == [
        "web.yaml:5 placement_tags[0]",
        "web.yaml:5 placement_tags[1]",
    ]


def test_an_invalid_field_is_not_also_reported_as_missing() -> None:
    text = "kind: task\ntask_guid: [x]\nrootfs: preloaded:busybox\naction: {runn: {}}\n"
    assert problems(text) == [
        "web.yaml:2 task_guid: expected a string, got a list",
        "web.yaml:4 action.runn: unknown field; did you mean run?",
    ]


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("task_guid: a", f"web.yaml:1 kind: is required: {KINDS}"),
        ("kind: tsk", f'web.yaml:1 kind: "tsk" {NO_KIND}; did you mean task?'),
        ("kind: [a]", f"web.yaml:1 kind: a list {NO_KIND}"),
        ("- a", "web.yaml:1 a document must be a mapping with a kind, not a list"),
        ("just text", 'web.yaml:1 a document must be a mapping with a kind, not "just text"'),
        ("", "web.yaml:1 the file contains no document"),
    ],
)  # fmt: skip
def test_a_document_without_a_valid_kind_is_rejected(text: str, found: str) -> None:
    assert problems(text) == [found]


def test_a_missing_field_is_reported_at_the_line_of_its_parent() -> None:
    assert problems("kind: task\naction:\n  run: {}\n") == [
        "web.yaml:1 task_guid: is required",
        "web.yaml:1 rootfs: is required: docker://IMAGE, preloaded:NAME, dir:/PATH",
        "web.yaml:3 action.run.path: is required",
    ]


def test_every_document_of_a_file_is_read() -> None:
    text = a_task() + "\n---\n" + a_task("cpu_weight: 0") + "\n---\nkind: lrp\n"
    read = parse_spec("many.yaml", text.encode())
    assert [document.kind for document in read.documents] == ["task", "task", "lrp"]
    assert [line.partition(" ")[0] for line in read.problems] == [
        "many.yaml:10",
        "many.yaml:12",
        "many.yaml:12",
        "many.yaml:12",
    ]
