"""Each setting that a person may write has a reader in the product, and is not just accepted."""

import re
from collections.abc import Iterator
from dataclasses import fields, is_dataclass

import pytest

from diegod.config.schema import Settings
from tests.repo import tree


def settings_of(kind: type, section: str = "settings") -> Iterator[tuple[str, str]]:
    """(section, name) of every setting below a class of the schema."""
    for each in fields(kind):
        inner = each.metadata.get("section")
        if inner is not None and is_dataclass(inner):
            yield from settings_of(inner, each.name)
        else:
            yield section, each.name


READERS = "\n".join(
    path.read_text(encoding="utf-8")
    for path in tree.product_modules()
    if "diegod/config/" not in tree.name_of(path)
)


@pytest.mark.parametrize(("section", "name"), [*settings_of(Settings)])
def test_somebody_reads_it(section: str, name: str) -> None:
    lines = "\n".join(line for line in READERS.splitlines() if name in line)
    assert re.search(rf"\b_?(settings|{section})\.{name}\b", lines), "accepted and ignored"
