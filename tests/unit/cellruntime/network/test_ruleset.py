"""Rules that the kernel of the test host may accept, but older supported kernels reject."""

import re

from diegod.cellruntime.network.ruleset import table_text
from tests.unit.cellruntime.network.test_kernel_table import FRAME


def test_no_rule_uses_a_map_as_a_set() -> None:
    """Debian 12's Linux 6.1 rejects the complete table for that, so no container starts."""
    text = table_text(FRAME, ())
    maps = set(re.findall(r"^ *map (\w+) \{", text, re.MULTILINE))
    used_as_sets = set(re.findall(r"(?<!map )@(\w+)", text))
    assert maps
    assert maps & used_as_sets == set()
