#!/bin/sh
# Builds the Windows test environment in .cache/windows: Wine with a real Windows CPython, this clone's own
# packages, and the stand-in for the host services that Wine lacks (plugins/windows_hcs/tests/standin).
#
# The suite windows calls it. Wine and the compiler are Debian's; Python and the C runtime that it
# needs come from conda-forge, and its packages from requirements.lock, with their hashes.
set -eu
cd "$(dirname "$0")/.."

TARGET=.cache/windows
PYTHON=$TARGET/python
STANDIN=plugins/windows_hcs/tests/standin
CC=x86_64-w64-mingw32-gcc-win32

fail() {
    echo "set-up: $*" >&2
    exit 1
}

contents() {
    pwd
    cat tools/windows.sh requirements.lock pyproject.toml plugins/windows_hcs/pyproject.toml \
        "$STANDIN"/*.[ch] | cksum
}

install_programs() {
    set --
    [ -x /usr/lib/wine/wine64 ] || set -- "$@" wine64
    command -v "$CC" >/dev/null 2>&1 || set -- "$@" gcc-mingw-w64-x86-64-win32
    [ $# = 0 ] || sh tools/apt.sh "$@"
}

# Installs Python without pip and other unneeded packages, then deletes micromamba's cache.
make_python() {
    command -v micromamba >/dev/null 2>&1 ||
        fail "micromamba is not in PATH; it is needed to install Python for Windows"
    echo "set-up: Python for Windows in $PYTHON"
    HOME="$PWD/$TARGET/mamba" micromamba create --quiet --yes --no-rc --root-prefix "$PWD/$TARGET/mamba" \
        --platform win-64 --override-channels --channel conda-forge --no-deps \
        --prefix "$PWD/$PYTHON" \
        "python=3.11" ucrt vc14_runtime openssl libffi libexpat libzlib bzip2 liblzma libsqlite >/dev/null 2>&1 ||
        fail "cannot install Python: micromamba create --platform win-64 -c conda-forge python=3.11"
    rm -rf "$TARGET/mamba"
    rm -f "$PYTHON"/api-ms-win-*.dll # Wine has these
}

# The packages that a cell, the client and their tests import. The lock covers every platform.
make_packages() {
    awk -v names="$(wanted)" '
        BEGIN { split(names, listed, " "); for (i in listed) is_wanted[listed[i]] = 1 }
        /^[a-z]/ { split($1, pin, "=="); keep = pin[1] in is_wanted && !/python_full_version >=|== .darwin./; sub(/ ; .*\\$/, " \\") }
        keep' requirements.lock >"$TARGET/packages.lock"
    .venv/bin/python -m pip install --quiet --disable-pip-version-check --no-deps --require-hashes \
        --platform win_amd64 --python-version 3.11 --only-binary=:all: \
        --target "$PYTHON/Lib/site-packages" --requirement "$TARGET/packages.lock"
}

wanted() {
    echo cffi click colorama cronsim cryptography execnet googleapis-common-protos grpcio \
        grpcio-health-checking grpcio-reflection iniconfig lmdb markdown-it-py mdurl numpy packaging \
        pluggy prometheus-client protobuf pycparser pygments pytest pytest-asyncio pytest-timeout \
        pytest-xdist rich ruamel-yaml shellingham structlog tomlkit typer typing-extensions tzdata \
        annotated-doc idna
}

# Our own packages are used in place, as in .venv, whose metadata has their entry points.
link_own_packages() {
    home=$(pwd | sed 's,/,\\,g')
    site=$PYTHON/Lib/site-packages
    printf 'Z:%s\nZ:%s\\plugins\\windows_hcs\n' "$home" "$home" >"$site/diegod.pth"
    for name in diegod diegod_windows_hcs; do
        cp -r .venv/lib/python3*/site-packages/"$name"-[0-9]*.dist-info "$site/"
    done
}

make_prefix() {
    echo "set-up: Wine in $TARGET/prefix"
    said=$(.venv/bin/python -m tests.windows.wine wineboot --init) || fail "wineboot: $said"
    system=$TARGET/prefix/drive_c/windows/system32
    for name in computecore computenetwork vmcompute; do
        "$CC" -O1 -Wall -Werror -shared -o "$system/$name.dll" "$STANDIN/$name.c" -lole32
    done
    "$CC" -O1 -Wall -Werror -shared -o "$system/bcryptprimitives.dll" "$STANDIN/bcryptprimitives.c" -ladvapi32
}

# The image of test containers: one executable under many names.
make_image() {
    mkdir -p "$TARGET/image/bin" "$TARGET/image/etc"
    "$CC" -O1 -Wall -Werror -municode -o "$TARGET/image/bin/sh.exe" "$STANDIN/busybox.c" -lws2_32
    for name in cat cmd env hostname httpd sleep true; do
        ln -f "$TARGET/image/bin/sh.exe" "$TARGET/image/bin/$name.exe"
    done
}

[ "$(contents)" != "$(cat "$TARGET/made-from" 2>/dev/null || true)" ] || exit 0
install_programs
rm -rf "$TARGET"
mkdir -p "$TARGET"
make_python
make_packages
link_own_packages
make_prefix
make_image
contents >"$TARGET/made-from"
