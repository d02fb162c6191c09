"""Validation of actions at any position in an action tree."""

import pytest
from google.protobuf.json_format import ParseDict

from diegod.models.definitions.actions import text_of
from diegod.models.definitions.rows import lrp_row
from diegod.models.validation.admission import fill_defaults, problems
from diegod.v1.definition_pb2 import Action, LrpDefinition, TaskDefinition

RUN = {"run": {"path": "/bin/true"}}
URL = "http://files.example.com/x.tgz"


def _messages(action: object, rootfs: str = "preloaded:busybox") -> list[str]:
    task = ParseDict({"task_guid": "t", "rootfs": rootfs, "action": action}, TaskDefinition())
    return [f"{each.path}: {each.message}" for each in problems(task)]


@pytest.mark.parametrize(
    ("action", "found"),
    [
        ({"serial": {"actions": [RUN, RUN]}}, []),
        ({"serial": {}}, ["action.serial.actions: is required: list at least one action"]),
        ({"try": {"action": {"run": {}}}}, ["action.try.action.run.path: is required"]),
        (
            {"timeout": {"action": RUN}},
            ["action.timeout.timeout_ms: 0 is not within 1–31536000000"],
        ),
        (
            {"download": {"from": "ftp://a.example/x", "to": "data"}},
            [
                'action.download.from: "ftp://a.example/x" is not an http or https URL',
                'action.download.to: "data" is not an absolute path',
            ],
        ),
        (
            {"download": {"from": URL, "to": "/d", "checksum_value": "ab"}},
            ['action.download.checksum_algorithm: "" is not one of sha256, sha512, sha1, md5'],
        ),
        (
            {
                "download": {
                    "from": URL,
                    "to": "/d",
                    "checksum_algorithm": "md5",
                    "checksum_value": "xy",
                }
            },
            [
                'action.download.checksum_value: "xy" is not a valid md5 checksum: expected '
                "32 hex digits"
            ],
        ),
        (
            {
                "upload": {
                    "from": "/r",
                    "to": URL,
                    "method": "GET",
                    "headers": {"Host": "x", "A": "ü"},
                }
            },
            [
                'action.upload.method: "GET" is neither POST nor PUT',
                "action.upload.headers.A: the value may contain only printable ASCII characters",
                "action.upload.headers.Host: cannot be set: this header is added automatically",
            ],
        ),
        (
            {
                "download": {
                    "from": URL,
                    "to": "/d",
                    "headers": {"X-Key": "x"},
                    "secret_headers": [
                        {"header": "x-key", "name": "db", "key": "key"},
                        {"header": "Host", "name": "", "key": "key", "prefix": "a\n"},
                    ],
                }
            },
            [
                "action.download.secret_headers[0].header: x-key is set twice",
                "action.download.secret_headers[1].header: cannot be set: this header is added"
                " automatically",
                "action.download.secret_headers[1].name: is required",
                "action.download.secret_headers[1].prefix: may contain only printable "
                "ASCII characters",
            ],
        ),
        (
            {"parallel": {"actions": [RUN] * 64}},
            ["action: 65 actions, at most 64 are allowed"],
        ),
    ],
)
def test_each_problem_has_its_field_path(action: object, found: list[str]) -> None:
    assert _messages(action) == found


def test_error_for_an_empty_action_lists_the_kinds() -> None:
    (found,) = _messages({"parallel": {"actions": [{}]}})
    assert found.startswith("action.parallel.actions[0]: is required: one of run, download, ")


def test_run_action_may_omit_the_path_with_an_image() -> None:
    assert _messages({"timeout": {"timeout_ms": 5, "action": {"run": {}}}}, "docker://nginx") == []


def test_sidecars_add_to_the_instance_reservation() -> None:
    sidecars = [{"name": "a", "memory_mb": 16, "disk_mb": 8, "action": RUN}]
    lrp = ParseDict(
        {"process_guid": "p", "rootfs": "preloaded:x", "action": RUN, "sidecars": sidecars},
        LrpDefinition(),
    )
    assert problems(lrp) == []
    fill_defaults(lrp)
    resources = lrp_row(lrp).needs.resources
    assert (resources.memory_mb, resources.disk_mb) == (128 + 16, 256 + 8)
    lrp.sidecars.add().CopyFrom(lrp.sidecars[0])
    lrp.sidecars[1].ClearField("action")
    assert [each.path for each in problems(lrp)] == ["sidecars[1].action", "sidecars[1].name"]


def test_action_tree_is_formatted_as_one_line() -> None:
    several = {"parallel": {"actions": [RUN, {"timeout": {"action": {"run": {"path": "a"}}}}]}}
    tree = {"serial": {"actions": [{"download": {"from": URL}}, several, RUN]}}
    text = text_of(ParseDict(tree, Action()))
    assert text == f"download {URL}; (/bin/true & a); /bin/true"
