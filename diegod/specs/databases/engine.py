"""An engine as diegod's own code sees it: the public interface, and what only PostgreSQL has.

Other modules read these fields, and never test an engine's name.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, replace

from diegod.contracts.database import DatabaseEngine
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.specs.databases.binding_values import (
    MYSQL_SCHEMES,
    binding_values,
    url_key,
    url_schemes,
)


@dataclass(frozen=True, kw_only=True)
class ManagedEngine(DatabaseEngine):
    tools: str = ""  # empty: they are part of `diegod.database_tools`
    tools_file: str = ""  # the packed `tools`, in a process that lacks their plugin
    #: Prints what the failed export of the named database needs: MEGABYTES|[SETTING=VALUE]
    export_diagnosis: tuple[str, ...] = ()
    #: Prints a line for each table whose policies do not apply to writable bindings.
    row_security_command: tuple[str, ...] = ()
    #: Prints an `ActivityReport` in JSON, whose sessions also have their `query`.
    queries_command: tuple[str, ...] = ()
    memory_settings: tuple[str, ...] = ()  # a restore with less memory omits them
    extensions: tuple[str, ...] = ()  # those that `--extension` accepts
    #: The start of some extensions' names, and a package that only their images have.
    extension_packages: tuple[tuple[str, str], ...] = ()
    #: It archives its writes in a repository, so it restores any moment, and has trial restores.
    has_archive: bool = False
    member_packages: tuple[str, ...] = ()  # empty: it has no --replicas
    #: Returns why three members cannot have a setting that `setting_objection` accepts, or "".
    member_objection: Callable[[str, str], str] = lambda _name, _value: ""

    @property
    def url_key(self) -> str:
        """The key of a binding's secret that an app gets as the engine's own variable."""
        return url_key(self.schemes[0] if self.schemes[0] in MYSQL_SCHEMES else "")

    @property
    def schemes(self) -> tuple[str, ...]:
        return url_schemes(self.url)

    def for_members(self) -> "ManagedEngine":
        """Return the engine with the packages that replication needs.

        A single server's image omits them, because it is built on small machines.
        """
        return replace(self, packages=(*self.packages, *self.member_packages))

    def with_extensions(self, names: Collection[str]) -> "ManagedEngine":
        """Return the engine with the packages that these extensions need."""
        needed = (
            x for start, x in self.extension_packages if any(n.startswith(start) for n in names)
        )
        return replace(self, packages=tuple(dict.fromkeys((*self.packages, *needed))))

    def url_for(self, address: str, role: str, password: str) -> str:
        return self.url.format(address=address, role=role, password=password)

    def binding_values(self, host: str, role: str, password: str) -> dict[str, str]:
        """Return every form of the address, because no client can read the password later."""
        values = binding_values(self.url_for(f"{host}:{self.port}", role, password), self.variable)
        return values | {name: values[key] for name, key in self.separate_variables.items()}


def engine_among(engines: Callable[[], Iterable[ManagedEngine]], text: str) -> ManagedEngine | None:
    """Return the engine for a new database. A plugin's name precedes another's `other_names`."""
    name = text.lower()
    found = next((each for each in engines() if each.name == name), None)
    return found or next((each for each in engines() if name in each.other_names), None)


def unknown_engine(engines: Iterable[ManagedEngine], text: str, *details: str) -> DeployError:
    names = ", ".join(dict.fromkeys(each.name for each in engines))
    return DeployError(
        Reason.INVALID_REQUEST,
        f'unknown engine "{one_line(text)}": use one of {names}. Run another engine or version '
        "from its image, with diegod lrp run",
        details,
    )
