#!/bin/sh
# Installs the named Debian packages, and prints their names first.
#
#     tools/apt.sh PACKAGE…
#
# It never removes a package and installs no recommended ones. It fails with one line if
# DIEGOD_NO_APT=1 is set, if the user is not root, or if the system has no apt-get.
set -eu

fail() {
    echo "set-up: $*" >&2
    exit 1
}

[ "${DIEGOD_NO_APT:-}" != 1 ] || fail "DIEGOD_NO_APT=1 is set, so these packages were not installed: $*"
command -v apt-get >/dev/null 2>&1 || fail "apt-get was not found; install these packages yourself: $*"
[ "$(id -u)" = 0 ] || fail "installing packages needs root; run: sudo apt-get install $*"

echo "set-up: installing with apt-get: $* (DIEGOD_NO_APT=1 skips this)"
export DEBIAN_FRONTEND=noninteractive
# Parallel tests and make targets install concurrently, and apt fails if it is locked.
exec 9</var/lib/apt
flock 9
apt-get update -qq
apt-get install -qq -y --no-install-recommends --no-remove "$@" </dev/null 9<&-
