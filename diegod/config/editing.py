"""Changes values in the text of a settings file, and preserves its comments and layout."""

import tomlkit


def with_value(text: str, section: str, key: str, value: str | list[str]) -> str:
    """Return the text with one key set. The text must be valid settings."""
    document = tomlkit.parse(text)
    table = document.setdefault(section, {})
    if table.get(key) != value:
        table[key] = value
    return tomlkit.dumps(document)
