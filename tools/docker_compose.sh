#!/bin/sh
# Prints the path of Docker Compose, the reference of the suite compose. If PATH has none that is
# recent enough, it installs conda-forge's below .cache/programs.
set -eu
cache="$(cd "$(dirname "$0")/.." && pwd)/.cache/programs"
installed="$cache/docker-compose/bin/docker-compose"

# Some builds print no version, so the check uses `publish`, a command since Compose 2.34.
is_recent() {
    [ -x "$1" ] && "$1" --help 2>/dev/null | grep -q '^ *publish '
}

for each in "$installed" "$(command -v docker-compose || true)"; do
    if is_recent "$each"; then
        echo "$each"
        exit 0
    fi
done
if ! command -v micromamba >/dev/null; then
    echo "set-up: these tests need Docker Compose 2.34 or newer as docker-compose in PATH," \
        "or micromamba to install it" >&2
    exit 1
fi
echo "set-up: installing docker-compose from conda-forge" >&2
micromamba create --quiet --yes --root-prefix "$cache/mamba" --prefix "$cache/docker-compose" \
    --override-channels --channel conda-forge docker-compose >&2
echo "$installed"
