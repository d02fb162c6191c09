"""Parses the value of a flag that sets a duration of a definition."""

from diegod.cli.terminal.errors import USAGE, CliError
from diegod.models.hints.units import number_for


def duration_ms(flag: str, text: str) -> int:
    found = 0 if text in ("0", "0s") else number_for("_ms", text)
    if found is None:
        raise CliError(f'{flag}: "{text}" is not a duration, such as 30s or 500ms', USAGE)
    return min(found, 2**63)  # validation rejects this with any other problems
