"""Ten times the input needs at most eleven times the function calls. Time is not measured."""

from collections.abc import Callable
from pathlib import Path

import pytest

from diegod.deploy.documents.kinds import ordered
from diegod.specs.env_files import read_environment
from diegod.specs.files import parse_spec
from tests.unit.call_count import calls
from tests.unit.specs.compose.projects import definitions, load_project, written

pytestmark = pytest.mark.integration

YAML = "---\nkind: task\ntask_guid: t{}\nrootfs: preloaded:x\naction: {{run: {{path: echo}}}}\n"
JSON = (
    '{{"kind": "task", "task_guid": "t{}", "rootfs": "preloaded:x", "action":\n'
    ' {{"run": {{"path": "echo"}}}}, "depends_on": [{{"task": "t0"}}]}}\n'
)
FAULTS = "kind: task\nenvironment_variables:\n"


def apply_order(text: str) -> None:
    definitions = [each.definition for each in parse_spec("t", text.encode()).documents]
    ordered([each for each in definitions if each is not None][1:])


@pytest.mark.parametrize(
    ("beginning", "piece", "read"),
    [
        ("", YAML, lambda text: parse_spec("t", text.encode())),
        ("", JSON, lambda text: parse_spec("t", text.encode()).problems),
        ("", JSON, apply_order),
        (FAULTS, "  a b{}: 1\n", lambda text: parse_spec("t", text.encode())),
        ("kind: task\nplacement_tags:\n", "- {}\n", lambda text: parse_spec("t", text.encode())),
        ("", "A{0}=x\nB='$A{0}' # ${{C}}\nD=${{E\n", lambda text: read_environment(text, {})),
    ],
)
def test_parsing_cost_is_linear_in_the_input_size(
    beginning: str, piece: str, read: Callable[[str], object]
) -> None:
    few, many = (beginning + "".join(piece.format(n) for n in range(size)) for size in (60, 600))
    read(few)  # warm up the caches
    assert calls(lambda: read(many)) <= 11 * calls(lambda: read(few))


def one_file(count: int) -> dict[str, str]:
    services = (f"  s{n}: {{image: x, ports: ['{n + 1}:80'], dns: a}}\n" for n in range(count))
    return {"compose.yaml": "services:\n" + "".join(services)}


def extended(count: int) -> dict[str, str]:
    services = (f"  s{n}: {{extends: {{file: base.yaml, service: s{n}}}}}\n" for n in range(count))
    base = one_file(count)["compose.yaml"]
    return {"compose.yaml": "services:\n" + "".join(services), "base.yaml": base}


def included(count: int) -> dict[str, str]:
    files = {f"{n}.yaml": f"services: {{s{n}: {{image: x}}}}" for n in range(count)}
    return {"compose.yaml": f"include: [{', '.join(files)}]", **files}


@pytest.mark.parametrize("files_of", [one_file, extended, included])
def test_conversion_cost_is_linear_in_the_number_of_services(
    tmp_path: Path, files_of: Callable[[int], dict[str, str]]
) -> None:
    def work(count: int) -> int:
        written(tmp_path, files_of(count))
        return calls(lambda: definitions(load_project([str(tmp_path / "compose.yaml")], {})))

    work(10)  # warm up the caches
    assert work(100) <= 11 * work(10)
