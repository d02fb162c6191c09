"""Reports a Node.js app that uses SQLite without a volume. Pure."""

import re
from collections.abc import Iterator
from contextlib import suppress

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.node.package_json import read_package
from diegod.builders.storage_advice import storage_note
from diegod.contracts.builder import BuildError


def sqlite_advice(app: AppSource) -> Iterator[str]:
    packages: set[str] = set()
    with suppress(BuildError):  # the build reports it
        packages = {*read_package(app).dependencies}
    has_driver = packages & {"sqlite3", "better-sqlite3"} and not packages & {"pg", "mysql2"}
    has_schema = re.search(r'provider *= *"sqlite"', readable_text(app, "prisma/schema.prisma"))
    if (has_driver or has_schema) and not app.volume_paths:
        note = storage_note(app, "The app stores its SQLite database", "/data")
        yield f"{note} (and configure the app to use a file in /data)"
