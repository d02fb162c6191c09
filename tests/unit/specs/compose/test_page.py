"""The reference names every key of a service."""

import re

from diegod.specs.compose.project import SERVICE_FIELDS
from diegod.specs.compose.unsupported import LEFT_OUT, READ_ELSEWHERE
from tests.repo import tree


def test_every_key_has_its_row() -> None:
    page = (tree.ROOT / "docs/reference/compose.md").read_text(encoding="utf-8")
    rows = [line.split("|")[1] for line in page.splitlines() if line.startswith("| `")]
    named = [key for row in rows for key in re.findall(r"`(\w+)`", row)]
    assert sorted(named) == sorted([*SERVICE_FIELDS, *LEFT_OUT, *READ_ELSEWHERE])
