"""The two variables in which a server gets the settings and extensions of `db update`. Pure."""

from collections.abc import Mapping

SETTINGS_VARIABLE, EXTENSIONS_VARIABLE = "DATABASE_SETTINGS", "DATABASE_EXTENSIONS"


def settings_text(settings: Mapping[str, str]) -> str:
    return "\n".join(f"{name}={value}" for name, value in sorted(settings.items()))


def parse_settings(text: str) -> dict[str, str]:
    return dict(line.partition("=")[::2] for line in text.split("\n") if line)
