#!/bin/sh
# Creates the virtual environment .venv, with the pinned packages and this checkout's own packages.
#
# Every Makefile target calls it. It records its inputs in .venv, and does nothing while they are
# unchanged, so later runs need no network. With --no-tools, it omits the packages in TOOLS.
set -eu
cd "$(dirname "$0")/.."

PYTHON=${PYTHON:-python3}
LIBRARIES=${LIBRARIES:-locked}
VENV=.venv
# For lint, types, the manual and profiles. The demo and the suite quick do not use them.
TOOLS="ast-serialize|grimp|import-linter|librt|mypy.*|py-spy|ruff|types-.*"
TOOLS="$TOOLS|build|pyproject-hooks|jinja2|markupsafe|pymdown-extensions|zensical.*"

fail() {
    echo "set-up: $*" >&2
    exit 1
}

check_python() {
    command -v "$PYTHON" >/dev/null 2>&1 ||
        fail "$PYTHON is not in PATH; diegod needs Python 3.11 or newer (choose one with make PYTHON=…)"
    "$PYTHON" -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
        fail "$PYTHON is $("$PYTHON" -V 2>&1); diegod needs 3.11 or newer (choose one with make PYTHON=…)"
}

# In a shell where .venv is active, $PYTHON is the environment itself, which cannot recreate itself.
outer_python() {
    "$PYTHON" -c 'import os, sys; print(os.path.realpath(sys._base_executable))'
}

# A virtual environment breaks if its clone or its interpreter moves.
place() {
    pwd
    "$PYTHON" -c 'import sys; print(sys.executable, sys.version)'
}

contents() {
    cat requirements.lock pyproject.toml plugins/*/pyproject.toml | cksum
    [ "$LIBRARIES" != lowest ] || echo lowest
    [ "$LIBRARIES" != newest ] || date +%F # there may be newer ones tomorrow
}

is_recorded() { # NAME VALUE
    [ -e "$VENV/made-from-$1" ] && [ "$2" = "$(cat "$VENV/made-from-$1")" ]
}

make_environment() {
    # Debian ships ensurepip, which venv needs, in a separate package.
    "$PYTHON" -c 'import ensurepip' 2>/dev/null || sh tools/apt.sh python3-venv ||
        fail "$PYTHON cannot create virtual environments (no ensurepip); install python3-venv"
    echo "set-up: virtual environment in $VENV"
    "$PYTHON" -m venv --clear "$VENV"
    place >"$VENV/made-from-place"
}

pip_install() {
    "$VENV/bin/python" -m pip install --quiet --disable-pip-version-check "$@"
}

# Prints the lock file's lines for some packages: each name and version, then the hashes.
pins() { # of|except PATTERN
    awk -v mode="$1" -v names="^($2)==" \
        '/^[a-z]/ { keep = ($1 ~ names) == (mode == "of") } keep' requirements.lock
}

# Builds never fetch unpinned packages. So setuptools is installed first, for the one package
# that has no wheel (pysyncobj), then the lock, which also holds our own build backend, and then our
# own distributions: those are directories, for which pip accepts no hash.
install_packages() {
    pins except "$TOOLS" >"$VENV/libraries.lock"
    echo "set-up: $(grep -c '^[a-z].*==' "$VENV/libraries.lock") pinned packages from requirements.lock"
    pins of setuptools >"$VENV/setuptools.lock"
    pip_install --require-hashes --requirement "$VENV/setuptools.lock"
    pip_install --require-hashes --requirement "$VENV/libraries.lock" --use-pep517 --no-build-isolation
    set -- --editable .
    for project in plugins/*/pyproject.toml; do
        set -- "$@" --editable "${project%/pyproject.toml}"
    done
    if [ "$LIBRARIES" = newest ]; then
        echo "set-up: the newest releases that pyproject.toml allows, as pip gives them to users"
        pip_install --upgrade --upgrade-strategy eager --no-build-isolation "$@"
    else
        pip_install --no-deps --no-build-isolation "$@"
    fi
    if [ "$LIBRARIES" = lowest ]; then
        echo "set-up: the lowest releases that pyproject.toml allows"
        "$VENV/bin/python" tools/lock.py --lowest >"$VENV/lowest.txt"
        pip_install --no-build-isolation --requirement "$VENV/lowest.txt"
    fi
    contents >"$VENV/made-from-contents"
}

install_tools() {
    echo "set-up: the development tools from requirements.lock"
    pins of "$TOOLS" >"$VENV/tools.lock"
    pip_install --require-hashes --no-deps --requirement "$VENV/tools.lock"
    contents >"$VENV/made-from-tools"
}

has_tools() { # the script's arguments
    case " $* " in *" --no-tools "*) ;; *) is_recorded tools "$(contents)" ;; esac
}

case "$LIBRARIES" in
locked | newest | lowest) ;;
*) fail "LIBRARIES is \"$LIBRARIES\"; use locked, newest or lowest" ;;
esac
check_python
PYTHON=$(outer_python)
if is_recorded place "$(place)" && is_recorded contents "$(contents)" && has_tools "$@"; then exit 0; fi
[ "${1:-}" = --guarded ] || exec "$PYTHON" -m tools.guard sh tools/setup.sh --guarded "$@"
is_recorded place "$(place)" || make_environment
is_recorded contents "$(contents)" || install_packages
has_tools "$@" || install_tools
