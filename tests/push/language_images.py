"""Images with the paths of the official images of Go, Java, Ruby, PHP and Rust.

Each function fills `root` with the files to add. It returns the Debian system to add them to, and
the variables that the official image lacks. The package managers use the local index.
"""

import shutil
from collections.abc import Callable
from pathlib import Path

from tests.images.packing import run, write_file
from tests.push.image_parts import INDEX_URL, conda_prefix, debian_root

Image = tuple[Path, list[str]]

_MAVEN_SETTINGS = f"""<settings><mirrors><mirror>
<id>index</id><mirrorOf>*</mirrorOf><url>{INDEX_URL}/maven</url>
</mirror></mirrors></settings>"""
_CARGO_SETTINGS = f"""[source.crates-io]
replace-with = "local"
[source.local]
registry = "sparse+{INDEX_URL}/crates/"
"""
#: The official script compiles the extensions. This one copies Debian's.
_INSTALL_EXTENSIONS = """#!/bin/sh -e
for name; do
    case $name in -j*) continue ;; esac
    cp "/usr/src/php-extensions/$name.so" "$(php -r 'echo ini_get("extension_dir");')"
    echo "extension=$name" >"$PHP_INI_DIR/conf.d/docker-php-ext-$name.ini"
done
"""
_START_APACHE = '#!/bin/sh -e\n. "$APACHE_ENVVARS"\nexec apache2 -DFOREGROUND "$@"\n'


def go_directory() -> Path:
    return conda_prefix("go=1.26") / "go"


def java_home() -> Path:
    return conda_prefix("openjdk=21") / "lib/jvm"


def maven_home() -> Path:
    return conda_prefix("maven=3.9") / "opt/maven"


def rust_prefix() -> Path:
    return conda_prefix("rust=1.95", "rust-std-x86_64-unknown-linux-gnu=1.95")


def debian_libraries() -> Path:
    """Return a system with Debian's builds of Rails, Laravel and Composer."""
    return debian_root(
        *(
            "libraries",
            "ruby-rails",
            "puma",
            "ruby-pg",
            "ruby-mysql2",
            "ruby-sinatra",
            "ruby-sprockets-rails",
        ),
        *("composer", "php-laravel-framework", "php-pgsql", "php-mysql", "php-bcmath"),
    )


def _debian(root: Path) -> Image:
    return debian_root("debian"), []


def _golang(root: Path) -> Image:
    unused = shutil.ignore_patterns("*_test.go", "testdata", "test", "api", "cmd")
    shutil.copytree(go_directory(), root / "usr/local/go", ignore=unused)
    shutil.copytree(go_directory().parent / "bin", root / "usr/local/go/bin", dirs_exist_ok=True)
    write_file(
        root, "/etc/ssl/certs/ca-certificates.crt", "# the certificates of the build image\n"
    )
    return debian_root("debian"), [
        *(f"GOPROXY={INDEX_URL}/go", "GOSUMDB=off"),
        "CGO_ENABLED=0",  # conda-forge's Go expects its own C compiler
    ]


def _rust(root: Path) -> Image:
    unused = shutil.ignore_patterns("rust-analyzer*", "*clippy*", "rustdoc", "*fmt", "etc", "share")
    shutil.copytree(rust_prefix(), root / "usr/local/cargo", ignore=unused, symlinks=True)
    write_file(root, "/.cargo/config.toml", _CARGO_SETTINGS)
    system = debian_root(
        "compiler", "gcc", "libc6-dev", "zlib1g-dev", "libyaml-dev", "ca-certificates"
    )
    return system, []


def _java(root: Path, modules: str = "ALL-MODULE-PATH") -> Image:
    jlink = (str(java_home() / "bin/jlink"), "--module-path", str(java_home() / "jmods"))
    run(*jlink, "--add-modules", modules, "--output", str(root / "opt/java/openjdk"))
    return debian_root("debian"), []


def _java_runtime(root: Path) -> Image:
    modules = ("crypto.ec", "unsupported", "httpserver", "management", "net", "zipfs")
    return _java(root, ",".join(["java.se", *(f"jdk.{each}" for each in modules)]))


def _maven(root: Path) -> Image:
    system, _ = _java(root)
    shutil.copytree(maven_home(), root / "usr/share/maven")
    (root / "usr/bin").mkdir()
    (root / "usr/bin/mvn").symlink_to("/usr/share/maven/bin/mvn")
    write_file(root, "/root/.m2/settings.xml", _MAVEN_SETTINGS)
    return system, [f"MVNW_REPOURL={INDEX_URL}/maven"]


def _ruby(root: Path) -> Image:
    (root / "usr/local/bundle").mkdir(parents=True)
    return debian_root(
        "ruby", "ruby", "bundler", "libpq5", "libmariadb3", "libxml2", "libxslt1.1"
    ), []


def _php(root: Path) -> Image:
    system = debian_root(
        *("php", "libapache2-mod-php", "apache2", "php-cli", "php-xml", "php-mbstring", "php-curl"),
        *("php-sqlite3", "php-intl", "libpq-dev", "ca-certificates"),
    )
    (extensions,) = (debian_libraries() / "usr/lib/php").glob("2*")
    shutil.copytree(extensions, root / "usr/src/php-extensions")
    shutil.copytree(
        system / "etc/php/8.2/cli/conf.d", root / "usr/local/etc/php/conf.d", symlinks=True
    )
    (root / extensions.relative_to(debian_libraries())).mkdir(parents=True)
    shutil.copy(extensions / "mysqlnd.so", root / extensions.relative_to(debian_libraries()))
    write_file(root, "/usr/local/etc/php/conf.d/10-mysqlnd.ini", "extension=mysqlnd\n")
    write_file(root, "/usr/local/bin/docker-php-ext-install", _INSTALL_EXTENSIONS)
    write_file(root, "/usr/local/bin/apache2-foreground", _START_APACHE)
    return system, ["PHP_INI_SCAN_DIR=/usr/local/etc/php/conf.d"]


def _php_8_6(root: Path) -> Image:
    """It has neither pecl nor mbstring. Its installer also accepts a directory with a module."""
    system, variables = _php(root)
    (root / "usr/local/etc/php/conf.d/20-mbstring.ini").unlink()
    copying = "case $name in /*) cp $name/*.so /usr/src/php-extensions; name=${name##*/} ;; esac\n"
    script = _INSTALL_EXTENSIONS.replace("    cp ", f"    {copying}    name=${{name%-*}}\n    cp ")
    write_file(root, "/usr/local/bin/docker-php-ext-install", script)
    return system, [*variables, f"PECL_URL={INDEX_URL}/pecl"]


def _composer(root: Path) -> Image:
    libraries = debian_libraries()
    shutil.copy(Path(__file__).with_name("pack_composer.php"), libraries)
    run(
        "chroot",
        str(libraries),
        "env",
        "TMPDIR=/tmp",
        "php",
        "-d",
        "phar.readonly=0",
        "/pack_composer.php",
    )
    (root / "usr/bin").mkdir(parents=True)
    shutil.move(libraries / "tmp/composer.phar", root / "usr/bin/composer")
    return _php(root)


IMAGES: dict[str, Callable[[Path], Image]] = {
    "debian:stable-slim": _debian,
    "golang:1.26": _golang,
    "rust:1": _rust,
    "maven:3-eclipse-temurin-21": _maven,
    "eclipse-temurin:21-jdk": _java,
    "eclipse-temurin:21-jre": _java_runtime,
    "ruby:3.1": _ruby,
    "php:8.2-apache": _php,
    "php:8.6-apache": _php_8_6,
    "composer:2": _composer,
}
