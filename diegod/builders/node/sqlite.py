"""Reports a Node.js app that uses SQLite without a volume. Pure."""

import posixpath
import re
from collections.abc import Iterator
from contextlib import suppress

from diegod.builders.app_source import AppSource, readable_text
from diegod.builders.node.package_json import read_package
from diegod.builders.storage_advice import sqlite_file_advice, storage_advice
from diegod.contracts.builder import BuildError

_WHAT = "The app stores its SQLite database"
_PRISMA_URL = re.compile(r'(?m)^[ \t]*url *= *(?:env\("(\w+)"\)|"(.*)")')


def sqlite_advice(app: AppSource) -> Iterator[str]:
    packages: set[str] = set()
    with suppress(BuildError):  # the build reports it
        packages = {*read_package(app).dependencies}
    has_driver = packages & {"sqlite3", "better-sqlite3"} and not packages & {"pg", "mysql2"}
    schema = readable_text(app, "prisma/schema.prisma")
    has_schema = re.search(r'(?m)^[^/\n]*provider *= *"sqlite"', schema)
    variable, url = next(iter(_PRISMA_URL.findall(schema)), ("", ""))
    url = app.variables.get(variable, url)
    is_remote = "@prisma/adapter-libsql" in packages  # its schema also names a file
    if has_schema and url.startswith("file:") and not is_remote:
        file = posixpath.join("prisma", url.removeprefix("file:").partition("?")[0])
        moves = [f"{variable}=file:/data/app.db"] if variable else []
        edit = "" if variable else 'set url in prisma/schema.prisma to "file:/data/app.db"'
        yield from sqlite_file_advice(app, _WHAT, file, "/data", *moves, edit=edit)
    elif (has_driver or has_schema) and not app.volume_paths:
        edit = "configure the app to use a file in /data"
        yield from storage_advice(app, _WHAT, "/data", is_named=False, edit=edit)
