"""Saves the cluster's values for a role's next start. `config.saved_values` reads them."""

import json
from collections.abc import Mapping
from contextlib import suppress

from diegod.config.saved_values import read_saved, saved_file
from diegod.config.schema import Settings
from diegod.security.files import SECRET, write_over


def save_values(settings: Settings, role: str, values: Mapping[str, str]) -> None:
    """Blocking. Raises SecurityError."""
    if read_saved(settings, role) == values:
        return
    file = saved_file(settings, role)
    with suppress(OSError):  # `write_over` reports it
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_over(file, json.dumps(dict(values), indent=1, sort_keys=True).encode(), SECRET)
