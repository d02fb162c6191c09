"""The interface of a database engine: what clients need to build, start and bind its server.

The code that runs in the server's container implements `diegod.database_tools.api.EngineTools`.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple


class OmittedDatabases(NamedTuple):
    """How to find and export the databases that `DatabaseEngine.export_command` omits.

    An engine whose server can have several databases must set it. If there are any, `db export`
    packs all dumps into an archive, which `EngineTools.import_databases` loads. The commands run in
    the server's container, which can have older tools. If one fails, the export fails.
    """

    list_command: tuple[str, ...]  # prints one name on each line
    ignored: tuple[str, ...]  # the exported one, and those of the engine or of diegod
    export_command: tuple[str, ...]  # writes a dump to standard output. The name follows


class SampleStatements(NamedTuple):
    """How the conformance suite uses a server, from another container with the server's image."""

    #: A shell command that runs the statements on its standard input, and fails if one fails. It
    #: connects to $HOST as $ROLE with $PASSWORD, and prints only the values of the results.
    client: str
    create: str  # creates an empty collection of numbers
    write: str  # one transaction that stores NUMBER twice, in separate statements
    read: str  # returns each stored copy of each number
    privileged: tuple[str, ...]  # each works only for an administrator
    #: Like `client`, if that waits for the end of its input. It runs each line as it arrives, in
    #: one connection. Its output and its exit status are ignored. Since interface version 1.13.
    session_client: str = ""


@dataclass(frozen=True, kw_only=True)
class DatabaseEngine:
    """One major version of an engine, from the packages of one Debian release."""

    name: str  # that of its plugin
    other_names: tuple[str, ...] = ()  # also accepted by --engine
    title: str
    major: str  # the first numbers of its package's version, such as "17" or "3.5"
    memory_mb: int  # the default. It is halved on small servers
    memory_mb_min: int  # previews get this
    #: For a server with all data in memory: the size of the data that a memory limit allows.
    data_mb_max: Callable[[int], int] | None = None

    debian: str  # the release whose packages it uses
    packages: tuple[str, ...]  # the first one is the server. The tools need python3
    #: Shell commands of the image's build. $root is the directory of the image's files.
    script_before_packages: str = ""
    script_after_packages: str = ""
    image_variables: tuple[tuple[str, str], ...] = ()
    #: The module that runs in the container, such as "diegod_acme.tools". The container gets all
    #: modules of its top package, but an empty `__init__.py` for that package.
    tools: str
    tools_version: int = 1  # `db update` never replaces a higher one

    port: int
    variable: str  # has the URL in a bound app
    url: str  # with {role}, {password} and {address}, which is HOST:PORT
    #: More variables of a binding. Each has the URL's host, port, username, password or database.
    #: Those whose names differ only after the last underscore are set together, or not at all.
    separate_variables: Mapping[str, str] = field(default_factory=dict, hash=False)

    console: tuple[str, ...]  # the command of `db shell`. It runs as the user nobody
    console_password_variable: str = ""  # empty: the console needs no password
    #: The console's arguments that close the session {pid}. Since interface version 1.13.
    termination_arguments: tuple[str, ...] = ()
    export_command: tuple[str, ...] = ()  # writes a dump to standard output. Empty: no `db export`
    omitted_databases: OmittedDatabases | None = None
    can_import: bool = False
    has_read_only_roles: bool = False
    #: Returns why `db update --set` rejects a name with a value, or "". None: it has no settings.
    setting_objection: Callable[[str, str], str] | None = None

    samples: SampleStatements

    @property
    def data_format(self) -> str:
        """The name of the data format. Files never move between data formats."""
        return f"{self.name}-{self.major}-debian-{self.debian}"
