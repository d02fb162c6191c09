"""The configurations of Docker's official images, which the tests' own images copy.

The facts are from the images' Dockerfiles and from the repository docker-library/repo-info. None of
these images sets a user. Variables that only record a download's address, key or checksum are
omitted, and a version variable has the version of the test's image.
"""

from dataclasses import dataclass, replace
from pathlib import Path

from tests.images.packing import flags, write_file

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_RUN_ARGUMENTS = '#!/bin/sh\nexec "$@"\n'


@dataclass(frozen=True)
class OfficialImage:
    command: tuple[str, ...]
    variables: tuple[str, ...] = ()  # they may contain {version}
    path: str = PATH
    entrypoint: str = ""  # a name without a directory is in /usr/local/bin
    script: str = _RUN_ARGUMENTS  # of the entry point
    stop_signal: str = ""
    port: int = 0
    directory: str = ""
    volume: str = ""

    def apply(self, root: Path, version: str) -> list[str]:
        """Add the entry point and the directories to `root`. Return the options of umoci config."""
        if self.entrypoint:
            write_file(root, str(Path("/usr/local/bin", self.entrypoint)), self.script)
        for directory in (self.directory, self.volume):
            (root / directory.lstrip("/")).mkdir(parents=True, exist_ok=True)
        if any("en_US" in each for each in self.variables):
            (root / "usr/lib/locale").mkdir(parents=True, exist_ok=True)
            (root / "usr/lib/locale/en_US.utf8").symlink_to("C.utf8")
        variables = (each.format(version=version) for each in self.variables)
        optional = {
            "entrypoint": self.entrypoint,
            "stopsignal": self.stop_signal,
            "exposedports": self.port and f"{self.port}/tcp",
            "workingdir": self.directory,
            "volume": self.volume,
        }
        return [
            *flags("cmd", self.command),
            *flags("env", [f"PATH={self.path}", *variables]),
            *(f"--config.{name}={value}" for name, value in optional.items() if value),
        ]


def _with_default_program(program: str, then: str = "") -> str:
    """Return an entry point that passes arguments which start with a dash to `program`."""
    return f'#!/bin/sh -e\ncase $1 in -*) set -- {program} "$@" ;; esac\n{then}exec "$@"\n'


#: Redis and nginx also print their command, so that a test can see that the entry point ran.
_START_REDIS = """\
if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
    find . ! -user redis -exec chown redis {} +
    exec gosu redis "$0" "$@"
fi
echo "entry point: $(id -un): $*"
"""
_START_POSTGRES = """\
if [ "$1" = postgres ] && [ "$(id -u)" = 0 ]; then
    mkdir -p "$PGDATA"
    chown -R postgres "$PGDATA"
    exec gosu postgres "$0" "$@"
fi
if [ "$1" = postgres ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
    user=${POSTGRES_USER:-postgres} method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
    [ "$method" = trust ] || : "${POSTGRES_PASSWORD:?a new database needs a password}"
    echo "$POSTGRES_PASSWORD" |
        initdb --username "$user" ${POSTGRES_PASSWORD:+--pwfile /proc/self/fd/0} $POSTGRES_INITDB_ARGS
    echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
    [ "${POSTGRES_DB:-$user}" = postgres ] ||
        echo "create database \\"${POSTGRES_DB:-$user}\\"" | postgres --single postgres
fi
"""  # noqa: E501
_START_NODE = '[ -f "$(command -v "$1")" ] || set -- node "$@"\n'
_PHP_VARIABLES = (
    "PHP_INI_DIR=/usr/local/etc/php",
    "PHPIZE_DEPS=autoconf dpkg-dev file g++ gcc libc-dev make pkg-config re2c",
    "PHP_CFLAGS=-fstack-protector-strong -fpic -fpie -O2",
    "PHP_CPPFLAGS=-fstack-protector-strong -fpic -fpie -O2",
    "PHP_LDFLAGS=-Wl,-O1 -pie",
)
_JDK = OfficialImage(
    ("jshell",),
    (
        *("JAVA_HOME=/opt/java/openjdk", "JAVA_VERSION=jdk-21"),
        *("LANG=en_US.UTF-8", "LANGUAGE=en_US:en", "LC_ALL=en_US.UTF-8"),
    ),
    path=f"/opt/java/openjdk/bin:{PATH}",
    entrypoint="/__cacert_entrypoint.sh",
)
_PYTHON = OfficialImage(("python3",), ("PYTHON_VERSION={version}",), f"/usr/local/bin:{PATH}")
_OLDER_PYTHON = replace(_PYTHON, variables=(*_PYTHON.variables, "LANG=C.UTF-8"))

#: By name and tag, or by name if the tags that the tests use do not differ.
_IMAGES = {
    "composer": OfficialImage(
        ("composer",),
        (
            *_PHP_VARIABLES,
            *("COMPOSER_ALLOW_SUPERUSER=1", "COMPOSER_HOME=/tmp", "COMPOSER_VERSION={version}"),
        ),
        entrypoint="/docker-entrypoint.sh",
        script=_with_default_program("composer"),
        directory="/app",
    ),
    "debian": OfficialImage(("bash",)),
    "eclipse-temurin:21-jdk": _JDK,
    "eclipse-temurin:21-jre": replace(_JDK, command=()),
    "golang": OfficialImage(
        ("bash",),
        ("GOLANG_VERSION={version}", "GOPATH=/go", "GOTOOLCHAIN=local"),
        path=f"/go/bin:/usr/local/go/bin:{PATH}",
        directory="/go",
    ),
    "maven": replace(
        _JDK,
        command=("mvn",),
        variables=(*_JDK.variables, "MAVEN_HOME=/usr/share/maven", "MAVEN_CONFIG=/root/.m2"),
        entrypoint="/usr/local/bin/mvn-entrypoint.sh",
        script='#!/bin/sh\nunset MAVEN_CONFIG\nexec "$@"\n',
    ),
    "nginx": OfficialImage(
        ("nginx", "-g", "daemon off;"),
        ("NGINX_VERSION=1.22.1",),
        entrypoint="/docker-entrypoint.sh",
        script='#!/bin/sh\necho "entry point: $*"\nexec "$@"\n',
        stop_signal="SIGQUIT",
        port=80,
    ),
    "node": OfficialImage(
        ("node",),
        ("NODE_VERSION={version}", "YARN_VERSION=1.22.22"),
        entrypoint="docker-entrypoint.sh",
        script=_with_default_program("node", _START_NODE),
    ),
    "php": OfficialImage(
        ("apache2-foreground",),
        (
            *(*_PHP_VARIABLES, "PHP_VERSION={version}"),
            *("APACHE_CONFDIR=/etc/apache2", "APACHE_ENVVARS=/etc/apache2/envvars"),
        ),
        entrypoint="docker-php-entrypoint",
        script=_with_default_program("apache2-foreground"),
        stop_signal="SIGWINCH",
        port=80,
        directory="/var/www/html",
    ),
    "postgres": OfficialImage(
        ("postgres",),
        (
            *("PGDATA=/var/lib/postgresql/data", "LANG=en_US.utf8"),
            *("PG_MAJOR={version}", "PG_VERSION={version}"),
        ),
        path=f"{PATH}:/usr/lib/postgresql/15/bin",
        entrypoint="docker-entrypoint.sh",
        script=_with_default_program("postgres", _START_POSTGRES),
        stop_signal="SIGINT",
        port=5432,
        volume="/var/lib/postgresql/data",
    ),
    "python": _PYTHON,
    "python:3.10.4": _OLDER_PYTHON,
    "python:3.12": _OLDER_PYTHON,
    "redis": OfficialImage(
        ("redis-server",),
        ("REDIS_VERSION={version}",),
        entrypoint="docker-entrypoint.sh",
        script=_with_default_program("redis-server", _START_REDIS),
        port=6379,
        directory="/data",
        volume="/data",
    ),
    "ruby": OfficialImage(
        ("irb",),
        (
            *("RUBY_VERSION={version}", "LANG=C.UTF-8", "GEM_HOME=/usr/local/bundle"),
            *("BUNDLE_APP_CONFIG=/usr/local/bundle", "BUNDLE_SILENCE_ROOT_WARNING=1"),
        ),
        path=f"/usr/local/bundle/bin:{PATH}",
    ),
    "rust": OfficialImage(
        ("bash",),
        ("RUST_VERSION={version}", "CARGO_HOME=/usr/local/cargo", "RUSTUP_HOME=/usr/local/rustup"),
        path=f"/usr/local/cargo/bin:{PATH}",
    ),
}


#: The Debian release of each tag, from the repository docker-library/official-images. A program
#: that a build copies to another image may need the C library of its own release.
DEBIAN_RELEASES = {
    **dict.fromkeys(("python:3.10.4", "python:3.10.4-slim"), 11),
    **dict.fromkeys(("node:22", "node:22-slim", "node:24", "node:24-slim", "ruby:3.1"), 12),
    **dict.fromkeys(("python:3.12-slim-bookworm", "python:3.13-slim-bookworm"), 12),
    **dict.fromkeys(("python:3.12", "python:3.12-slim", "python:3.13", "python:3.13-slim"), 13),
    **dict.fromkeys(("debian:13-slim", "debian:stable-slim", "nginx:stable", "golang:1.26"), 13),
    **dict.fromkeys(("php:8.2-apache", "php:8.4-apache", "php:8.6-apache", "ruby:3.4"), 13),
    **dict.fromkeys(("node:26", "rust:1", "rust:1-slim"), 13),
}
#: Their images are based on Ubuntu or Alpine, or are not official.
NOT_DEBIAN = ("composer", "eclipse-temurin", "gitea", "maven")


def official(name: str) -> OfficialImage:
    """Return the configuration of an image such as `php:8.2-apache`."""
    return _IMAGES.get(name) or _IMAGES[name.partition(":")[0]]
