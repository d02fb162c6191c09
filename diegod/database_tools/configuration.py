"""Reads the settings, extensions and passwords that this server was given."""

import os
from pathlib import Path

from diegod.database_tools.configuration_variables import (
    EXTENSIONS_VARIABLE,
    SETTINGS_VARIABLE,
    parse_settings,
)
from diegod.database_tools.layout import READER_KEY, ROLE_KEY, SECRETS
from diegod.database_tools.setting_rules import (
    ARCHIVE_INTERVAL,
    ARCHIVE_INTERVAL_S_MIN,
    archive_interval_s,
)


def listed_settings() -> dict[str, str]:
    """Return the settings for the server itself."""
    return {name: value for name, value in _all_settings().items() if name != ARCHIVE_INTERVAL}


def switch_interval_s() -> int:
    return archive_interval_s(_all_settings().get(ARCHIVE_INTERVAL, "")) or ARCHIVE_INTERVAL_S_MIN


def _all_settings() -> dict[str, str]:
    return parse_settings(os.environ.get(SETTINGS_VARIABLE, ""))


def listed_extensions() -> list[str]:
    return os.environ.get(EXTENSIONS_VARIABLE, "").split()


def stored_passwords() -> dict[str, str]:
    return {
        file.name.removeprefix(key): file.read_text("utf-8").strip()
        for key in (ROLE_KEY, READER_KEY)
        for file in Path(SECRETS).glob(f"{key}*")
    }
