"""Everything that differs between database engines. This interface is private.

Other modules read these fields, and never test an engine's name. The part of an engine that runs in
its container is a `database_tools.engine.EngineModule`.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from typing import NamedTuple


class OmittedDatabases(NamedTuple):
    """How to find and export the databases of a server that `db export` omits."""

    list_command: tuple[str, ...]  # prints one name on each line
    ignored: tuple[str, ...]  # the exported one, and those of the engine or of diegod
    export_command: tuple[str, ...]  # the name follows


@dataclass(frozen=True, kw_only=True)
class DatabaseEngine:
    name: str
    other_names: tuple[str, ...] = ()  # also accepted by --engine
    title: str
    major: str
    memory_mb: int  # the default. It is halved on small servers
    memory_mb_min: int
    #: For a server with all data in memory: the size of the data that a memory limit allows.
    data_mb_max: Callable[[int], int] | None = None

    debian: str  # the release whose packages it uses
    packages: tuple[str, ...]  # the first one is the server
    #: Shell commands of the image's build. $root is the directory of the image's files.
    script_before_packages: str = ""
    script_after_packages: str = ""
    image_variables: tuple[tuple[str, str], ...] = ()

    port: int
    variable: str  # has the URL in a bound app
    #: Returns the URL and its other forms, for HOST:PORT, a role and its password.
    url_values: Callable[[str, str, str], dict[str, str]]

    console: tuple[str, ...]  # the command of `db shell`
    console_password_variable: str = ""  # empty: the console needs no password
    export_command: tuple[str, ...]  # writes a dump to standard output
    #: After a failed export, it prints what the export needs: MEGABYTES|[SETTING=VALUE]
    export_diagnosis: tuple[str, ...] = ()
    omitted_databases: OmittedDatabases | None = None

    #: Returns why `db update --set` rejects a name with a value, or "".
    setting_objection: Callable[[str, str], str]
    memory_settings: tuple[str, ...] = ()  # a restore with less memory omits them
    extensions: tuple[str, ...] = ()  # those that `--extension` accepts
    #: The start of some extensions' names, and a package that only their images have.
    extension_packages: tuple[tuple[str, str], ...] = ()

    can_import: bool = False
    #: It archives its writes in a repository, so it has `db restore` and trial restores.
    has_archive: bool = False
    member_packages: tuple[str, ...] = ()  # empty: it has no --replicas

    @property
    def data_format(self) -> str:
        """The name of the data format, which is also a key of the database's secret.

        Files never move between data formats.
        """
        return f"{self.name}-{self.major}-debian-{self.debian}"

    def for_members(self) -> "DatabaseEngine":
        """Return the engine with the packages that replication needs.

        A single server's image omits them, because it is built on small machines.
        """
        return replace(self, packages=(*self.packages, *self.member_packages))

    def with_extensions(self, names: Collection[str]) -> "DatabaseEngine":
        """Return the engine with the packages that these extensions need."""
        needed = (
            x for start, x in self.extension_packages if any(n.startswith(start) for n in names)
        )
        return replace(self, packages=tuple(dict.fromkeys((*self.packages, *needed))))

    def binding_values(self, host: str, role: str, password: str) -> dict[str, str]:
        """Return every form of the address, because no client can read the password later."""
        parts = {"host": host, "port": str(self.port), "username": role, "password": password}
        return parts | self.url_values(f"{host}:{self.port}", role, password)
