"""Finds the variables from which an app's framework reads the address of its database. Pure."""

import re
from contextlib import suppress

from diegod.builders.app_source import AppSource
from diegod.builders.php.laravel import laravel_variables
from diegod.builders.ruby.rails import rails_variables
from diegod.contracts.builder import BuildError
from diegod.specs.databases.binding_values import MARIADB_SCHEME
from diegod.specs.databases.credentials import JDBC, SPRING

#: These have only one meaning, so an image of an unknown language also gets them.
JAVA_VARIABLES = (*SPRING, *JDBC)
_JAVA_FILE = re.compile(r"(?:^|/)(?:pom\.xml|build\.gradle(?:\.kts)?|MANIFEST\.MF)$|\.[jw]ar$")
_DEPENDENCY_FILE = re.compile(r"(?:^|/)(?:pom\.xml|build\.gradle(?:\.kts)?|libs\.versions\.toml)$")
#: Where Spring Boot lists the libraries of an archive.
_LIBRARY_LISTS = {".jar": "!/BOOT-INF/classpath.idx", ".war": "!/WEB-INF/classpath.idx"}
_DRIVER = re.compile("mariadb-java-client|mysql-connector-j")


def database_variables(app: AppSource) -> list[str]:
    """Find the database variables that the app's framework reads.

    The result does not depend on the builder, so it also applies to a Dockerfile.
    """
    java = (*JAVA_VARIABLES, *_jdbc_scheme(app)) if any(map(_JAVA_FILE.search, app.paths())) else ()
    return [*java, *laravel_variables(app), *rails_variables(app)]


def _jdbc_scheme(app: AppSource) -> list[str]:
    """Return MariaDB's scheme if the app has its driver, and not MySQL's."""
    drivers = set()
    for path in app.paths():
        drivers.update(_DRIVER.findall(path))
        if (member := _LIBRARY_LISTS.get(path[-4:], "")) or _DEPENDENCY_FILE.search(path):
            with suppress(BuildError):  # the build may not need this file
                drivers.update(_DRIVER.findall(app.read_text(path + member) or ""))
    return [MARIADB_SCHEME] if drivers == {"mariadb-java-client"} else []
