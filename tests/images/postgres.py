"""A PostgreSQL image that behaves like the official one.

Its entry point creates the database from the `POSTGRES_` variables, but runs no initial scripts.
"""

import os
import shutil
from pathlib import Path

from tests.images.debian import add_user, unpack
from tests.images.official import official
from tests.images.packing import pack

_UID = 999
_PACKAGES = (
    "postgresql-15", "postgresql-client-15", "gosu", "libaudit1", "libcap-ng0", "libcap2",
    "libcom-err2", "libffi8", "libgcc-s1", "libgcrypt20", "libgmp10", "libgnutls30",
    "libgpg-error0", "libgssapi-krb5-2", "libhogweed6", "libicu72", "libidn2-0", "libk5crypto3",
    "libkeyutils1", "libkrb5-3", "libkrb5support0", "libldap-2.5-0", "liblz4-1", "liblzma5",
    "libnettle8", "libp11-kit0", "libpam0g", "libpq5", "libreadline8", "libsasl2-2", "libssl3",
    "libstdc++6", "libsystemd0", "libtasn1-6", "libtinfo6", "libunistring2", "libxml2", "libzstd1",
    "libc-bin", "tzdata", "zlib1g",
)  # fmt: skip
_DATA = "/var/lib/postgresql/data"
#: Directories of /usr with most of the packages' files.
_UNUSED = ("share/doc", "share/locale", "share/postgresql/15/man", "lib/postgresql/15/lib/bitcode")


def create_root(root: Path, cache: Path, more_packages: tuple[str, ...] = ()) -> None:
    unpack((*_PACKAGES, *more_packages), cache, root)
    for directory in _UNUSED:
        shutil.rmtree(root / "usr" / directory)
    add_user(root, "postgres", _UID, "/var/lib/postgresql")
    (root / "var/run").symlink_to("/run")
    for directory in ("var/lib/postgresql", _DATA[1:], "run/postgresql"):
        (root / directory).mkdir(parents=True)
        os.chown(root / directory, _UID, _UID)
    with (root / "usr/share/postgresql/15/postgresql.conf.sample").open("a") as settings:
        settings.write("listen_addresses = '*'\n")


def make(layout: Path, tag: str, cache: Path, scratch: Path) -> None:
    root = scratch / f"postgres-{tag}"
    create_root(root, cache)
    pack(layout, tag, root, *official("postgres").apply(root, "15"))
