"""Reads the settings and extensions that an operator has given this server."""

import os

from diegod.database_tools.configuration_variables import (
    EXTENSIONS_VARIABLE,
    SETTINGS_VARIABLE,
    parse_settings,
)


def listed_settings() -> dict[str, str]:
    return parse_settings(os.environ.get(SETTINGS_VARIABLE, ""))


def listed_extensions() -> list[str]:
    return os.environ.get(EXTENSIONS_VARIABLE, "").split()
