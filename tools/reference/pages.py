"""Lists the generated tables, and inserts each between its two marks in the manual's pages."""

import re
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from diegod.specs.reader import KINDS

from . import (
    alerts,
    api,
    backends,
    commands,
    lifecycle,
    limits,
    manifest_schema,
    metrics,
    programs,
    settings,
    specs,
    statuses,
    tree,
)

ROOT = Path(__file__).parents[2]

TABLES: Mapping[str, Callable[[], str]] = {
    **{f"spec of a {kind}": partial(specs.document, kind) for kind in KINDS},
    "parts of specs": specs.parts,
    "settings": settings.tables,
    "settings of backends": settings.backends,
    "promises of backends": backends.promises,
    "limits of specs": limits.of_specs,
    **{f"limits of {part}": partial(limits.of_part, part) for part in limits.PARTS},
    "exit statuses of commands": statuses.of_commands,
    "exit statuses of roles": statuses.of_roles,
    "reasons": statuses.reasons,
    "commands": commands.commands,
    "common options": commands.common_options,
    "methods": api.methods,
    "metrics": metrics.metrics,
    "alerts": alerts.overview,
    "outside programs": programs.versions,
    "packages": tree.packages,
    "life of a task": lifecycle.of_task,
    "life of an instance": lifecycle.of_instance,
}

_MARKED = re.compile(
    r"(<!-- made by tools/reference: (?P<name>[^>]+) -->\n).*?(<!-- end of (?P=name) -->)",
    re.DOTALL,
)


def outdated() -> dict[Path, str]:
    """Return each outdated page with its regenerated text."""
    pages = {path: path.read_text(encoding="utf-8") for path in sorted(ROOT.glob("docs/**/*.md"))}
    made = {path: made_anew(text) for path, text in pages.items()}
    schema = ROOT / "docs/reference/manifest.schema.json"
    pages[schema], made[schema] = schema.read_text(encoding="utf-8"), manifest_schema.text()
    return {path: text for path, text in made.items() if text != pages[path]}


def made_anew(page: str) -> str:
    """Return the page with regenerated tables. Raise ValueError for an unknown table name."""
    return _MARKED.sub(
        lambda match: match[1] + "\n" + _table(match["name"]) + "\n" + match[3], page
    )


def _table(name: str) -> str:
    if name not in TABLES:
        raise ValueError(f'unknown table "{name}"; available: {", ".join(TABLES)}')
    return TABLES[name]().strip() + "\n"
