"""Reads the PHP version and the extensions that Composer or Cloud Foundry's options require."""

import re
from dataclasses import dataclass
from typing import Any

from diegod.builders.app_source import list_at, read_json, table_at, text_at
from diegod.builders.version_files import VersionPin, first_pin, version_pins
from diegod.builders.version_ranges import allowed_intervals, first_allowed
from diegod.contracts.builder import BuildError, Source
from diegod.models.hints.invisible_characters import in_one_line

OPTIONS = ".bp-config/options.json"
#: The versions that a range can select, in order of preference. The first is the default.
_PREFERRED = ("8.4", "8.5", "8.3", "8.2", "8.1", "8.0", "7.4", "8.6")
#: The official image has these extensions.
_INCLUDED = (
    *("core", "ctype", "curl", "date", "dom", "fileinfo", "filter", "hash", "iconv", "json", "spl"),
    *("libxml", "mbstring", "mysqlnd", "opcache", "zend-opcache", "openssl", "pcre", "pdo", "phar"),
    *("pdo_sqlite", "posix", "random", "readline", "reflection", "session", "simplexml", "sodium"),
    *("sqlite3", "standard", "tokenizer", "uri", "xml", "xmlreader", "xmlwriter", "zlib"),
)
#: Apps rarely declare their database driver, because hosting services install these. Queue
#: workers use pcntl, if it is present, to finish their job after SIGTERM.
_ALWAYS = ("pcntl", "mysqli", "pdo_mysql", "pdo_pgsql", "pgsql")
#: The Debian packages that each extension is compiled with. These come with PHP's source.
_BUNDLED = {
    **dict.fromkeys(("bcmath", "calendar", "dba", "exif", "ftp", "gettext", "mysqli", "pcntl"), ""),
    **dict.fromkeys(("pdo_mysql", "shmop", "sockets", "sysvmsg", "sysvsem", "sysvshm"), ""),
    **dict.fromkeys(("pdo_pgsql", "pgsql"), "libpq-dev"),
    "bz2": "libbz2-dev",
    "gd": "libfreetype-dev libjpeg-dev libpng-dev libwebp-dev",
    "gmp": "libgmp-dev",
    "intl": "libicu-dev",
    "ldap": "libldap-dev",
    "soap": "libxml2-dev",
    "tidy": "libtidy-dev",
    "xsl": "libxslt1-dev",
    "zip": "libzip-dev",
}
#: From PHP 8.6 on, the official image lacks these, which most apps use.
_OMITTED = {"mbstring": "libonig-dev"}
#: These are downloaded from PECL.
_PECL = {
    **dict.fromkeys(("apcu", "igbinary", "msgpack", "redis"), ""),
    "amqp": "librabbitmq-dev",
    "imagick": "libmagickwand-dev",
    "memcached": "libmemcached-dev libssl-dev zlib1g-dev",
    "mongodb": "libssl-dev",
    "yaml": "libyaml-dev",
}


@dataclass(frozen=True)
class PhpProject:
    composer: dict[str, Any]
    lock: dict[str, Any]
    options: dict[str, Any]

    def requires(self, package: str) -> bool:
        return package in table_at(self.composer, "require")

    def requirements(self) -> list[tuple[str, str]]:
        """Return the name and the range of each requirement of the app and of its packages."""
        packages = [self.composer, *list_at(self.lock, "packages")]
        pairs = (pair for each in packages for pair in table_at(each, "require").items())
        return [(name.lower(), text) for name, text in pairs if isinstance(text, str)]


@dataclass(frozen=True)
class Extensions:
    bundled: list[str]
    pecl: list[str]  # the name, and each interval of allowed versions as FIRST:END
    system_packages: list[str]


def read_php_project(source: Source) -> PhpProject:
    composer, options = read_json(source, "composer.json"), read_json(source, OPTIONS)
    return PhpProject(composer, read_json(source, "composer.lock"), options)


def requires_package(source: Source, package: str) -> bool:
    """Whether the app requires the package.

    An invalid composer.json requires nothing, and the build reports it.
    """
    try:
        return package in table_at(read_json(source, "composer.json"), "require")
    except BuildError:
        return False


def php_version(source: Source, project: PhpProject, notes: list[str]) -> str:
    """Choose the PHP version. Composer enforces its requirements, so they take precedence."""
    required = sorted({text for name, text in project.requirements() if name == "php"})
    option = re.sub(r"\{PHP_(\d)(\d)_LATEST\}", r"\1.\2", text_at(project.options, "PHP_VERSION"))
    pins = [VersionPin(option, OPTIONS), *version_pins(source, "php", ".php-version")]
    if pin := first_pin(pins, notes):
        number = pin.number(r"([78](?:\.\d{1,2}){0,2})(?:\.[x*])?", _PREFERRED[0])
        if version := first_allowed(_PREFERRED, [number, *required]):
            return version
        notes.append(f"{pin} is not applied, because Composer requires another version.")
    # The lock file was resolved for this version, so it is the most likely to work.
    platform = re.findall(r"^[78]\.\d\b", text_at(project.composer, "config.platform.php"), re.A)
    if version := first_allowed([*platform, *_PREFERRED], required):
        return version
    raise BuildError(
        "no version of PHP matches all requirements of composer.json and composer.lock: "
        f"{in_one_line(', '.join(required), 200)}. Run: composer update"
    )


def php_extensions(project: PhpProject, version: str, notes: list[str]) -> Extensions:
    """Return the extensions. Raise BuildError if Composer requires an unsupported one."""
    required = {name[4:] for name, _ in project.requirements() if name.startswith("ext-")}
    packages = (project.composer, *list_at(project.lock, "packages"))
    provided = {name.lower()[4:] for each in packages for name in table_at(each, "provide")}
    keys = ("PHP_EXTENSIONS", "ZEND_EXTENSIONS")
    listed = {str(name).lower() for key in keys for name in list_at(project.options, key)}
    known = {*_INCLUDED, *_BUNDLED, *_PECL}
    if unknown := sorted(required - known - provided):
        raise BuildError(
            f"Composer requires the PHP extensions {in_one_line(', '.join(unknown), 200)}, which "
            "the builder cannot install. Add a Dockerfile"
        )
    if unknown := sorted(listed - known):
        names = in_one_line(", ".join(unknown), 300)
        notes.append(f"Not applied: the extensions {names} in {OPTIONS}. They need a Dockerfile.")
    omitted = _OMITTED if [*map(int, version.split("."))] >= [8, 6] else {}
    wanted, in_source = sorted({*required, *listed, *_ALWAYS, *omitted}), _BUNDLED | omitted
    libraries = {each for name in wanted for each in (in_source | _PECL).get(name, "").split()}
    pecl = [_with_versions(project, name) for name in wanted if name in _PECL]
    return Extensions([name for name in wanted if name in in_source], pecl, sorted(libraries))


def _with_versions(project: PhpProject, extension: str) -> str:
    ranges = [text for name, text in project.requirements() if name == f"ext-{extension}"]
    intervals = allowed_intervals([re.sub(r"@\w+", "", text) for text in ranges])
    words = (":".join(".".join(map(str, end)) for end in interval) for interval in intervals)
    return " ".join([extension, *words])
