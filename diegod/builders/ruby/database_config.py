"""Reads the production databases from Rails' config/database.yml. Pure.

The file is an ERB template, which a YAML parser can reject, so this module accepts any text.
"""

import re
from typing import Any

from diegod.builders.app_source import readable_text, table_at
from diegod.contracts.builder import Source

DATABASE_CONFIG = "config/database.yml"
_ENTRY = re.compile(r"(?m)^( *)(\w+|<<):(.*)", re.ASCII)


def production_databases(source: Source) -> dict[str, dict[str, Any]]:
    """Return the settings of each database, by its name."""
    production = table_at(_mappings(readable_text(source, DATABASE_CONFIG)), "production")
    has_names = production and all(isinstance(each, dict) for each in production.values())
    return production if has_names else {"primary": production}


def url_variable(database: str) -> str:
    return "DATABASE_URL" if database == "primary" else f"{database.upper()}_DATABASE_URL"


def _mappings(text: str) -> dict[str, Any]:
    anchors: dict[str, dict[str, Any]] = {}
    parents: list[tuple[int, dict[str, Any]]] = [(-1, {})]
    for indent, key, rest in _ENTRY.findall(text):
        while parents[-1][0] >= len(indent):
            parents.pop()
        parent, value = parents[-1][1], rest.partition(" #")[0].strip()
        if key == "<<":
            parent.update(anchors.get(value[1:], {}))
        elif value[:1] in ("", "&"):
            parent[key] = anchors[value[1:]] = {}
            parents.append((len(indent), parent[key]))
        else:
            parent[key] = anchors.get(value[1:], {}) if value[0] == "*" else value.strip("\"'")
    return parents[0][1]
