"""Finds the variables from which an app's framework reads the address of its database. Pure."""

import re

from diegod.builders.app_source import AppSource
from diegod.builders.php.laravel import laravel_variables
from diegod.builders.ruby.rails import rails_variables
from diegod.specs.databases.credentials import JDBC, SPRING

#: These have only one meaning, so an image of an unknown language also gets them.
JAVA_VARIABLES = (*SPRING, *JDBC)
_JAVA_FILE = re.compile(r"(?:^|/)(?:pom\.xml|build\.gradle(?:\.kts)?|MANIFEST\.MF)$|\.[jw]ar$")


def database_variables(app: AppSource) -> list[str]:
    """Find the database variables that the app's framework reads.

    The result does not depend on the builder, so it also applies to a Dockerfile.
    """
    java = JAVA_VARIABLES if any(map(_JAVA_FILE.search, app.paths())) else ()
    return [*java, *laravel_variables(app), *rails_variables(app)]
