# Installs the system packages with apt, and adds every file that this changes to the image. That
# includes what the packages' scripts write, such as ld.so.cache and alternatives.
# shellcheck disable=SC2154,SC1091  # parameters.sh is generated, and sets the variables
set -euf
. /diegod/scripts/parameters.sh
cache=/diegod/cache/apt
changes=$cache/$(echo "$DIEGOD_BASE_ID $packages" | sha256sum | sed 's/ .*//').tar

fail() {
    printf 'error: %s\n' "$*"
    exit 1
}

apt_get() {
    DEBIAN_FRONTEND=noninteractive apt-get -q -y -o "Dir::Cache::archives=$cache/archives" \
        -o APT::Cmd::Pattern-Only=true -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold "$@"
}

# Debian stops renewing the index of a retired release, and later removes it from its mirrors.
apt_failed() {
    release=$(cut -d. -f1 /etc/debian_version 2>/dev/null || true)
    case $release in
    [0-9] | 1[01])
        fail "apt cannot install the packages. $build_image is based on Debian $release, which is retired:" \
            "its package index has expired or was removed. Select a newer version of the language, or a --base-image"
        ;;
    esac
    if ! apt_get update >/dev/null 2>&1 && apt_get -o Acquire::Check-Valid-Until=false update >/dev/null 2>&1; then
        fail "the package index of $build_image has expired: its release is retired, or the mirror is" \
            "outdated. Select a newer version of the language, or a --base-image"
    fi
    fail "$1"
}

# The change time is omitted, because it also changes when the cell links to a file of the image.
list_files() {
    set -- -path ./diegod
    for skipped in proc sys dev run tmp root var/tmp var/cache/apt var/lib/apt/lists var/log/apt \
        etc/hosts etc/hostname etc/resolv.conf; do
        set -- "$@" -o -path "./$skipped"
    done
    find . -xdev \( "$@" \) -prune -o ! -type s ! -name '*-old' -printf '%y %i %s %T@ %m %U:%G %p\n' |
        LC_ALL=C sort
}

# Prints the paths that differ from the list in the file $1, each after its parent directories.
changed_paths() {
    list_files | LC_ALL=C comm -13 "$1" - | cut -d' ' -f7- |
        awk '{ path = $0; while (path != "." && !seen[path]++) { print path; sub("/[^/]*$", "", path) } }' |
        LC_ALL=C sort
}

install() {
    mkdir -p "$cache/archives/partial"
    # The slim images lack these directories, which the scripts of some packages need.
    mkdir -p /usr/share/man/man1 /usr/share/man/man7
    list_files >/tmp/diegod-before-apt
    # By default, apt only warns about an unreachable source, such as that of the security updates.
    apt_get update ${upgrades_base:+--error-on=any} ||
        apt_failed "apt-get update failed. Check that the cell can reach the package mirror"
    if [ -n "${upgrades_base:-}" ]; then
        apt_get upgrade --with-new-pkgs --no-install-recommends ||
            fail "apt cannot upgrade the packages of $build_image. $apt_hint"
    fi
    # shellcheck disable=SC2086  # one argument for each package
    apt_get install --no-install-recommends $packages ||
        apt_failed "apt cannot install the packages. ${apt_hint:-Check that the names in Aptfile or build.packages exist in $build_image}"
    apt_get autoclean >/dev/null
    find "$cache" -maxdepth 1 -name '*.tar' -delete
    changed_paths /tmp/diegod-before-apt >/tmp/diegod-changed
    tar --no-unquote --no-recursion --numeric-owner -cf "$cache/incomplete" -T /tmp/diegod-changed
    mv "$cache/incomplete" "$changes"
}

command -v apt-get >/dev/null ||
    fail "the system packages need apt-get, which the image $build_image does not have." \
        "Use a Debian-based image, or a Dockerfile"
cd /
# After a week, apt runs again, so that the app gets security updates.
if [ -f "$changes" ] && [ -n "$(find "$changes" -mtime -7)" ]; then
    echo "-----> Reusing system packages: $packages"
    tar --numeric-owner -xpf "$changes"
else
    echo "-----> Installing system packages: $packages"
    install
fi
if [ -n "$runs_on_build_image" ]; then
    tar -C "$DIEGOD_IMAGE_ROOT" --numeric-owner -xpf "$changes"
fi
