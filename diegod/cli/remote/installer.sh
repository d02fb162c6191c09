#!/bin/sh
# Installs diegod on the machine on which it runs. A client sends this script over SSH, and names
# one of the functions at its end. Results are printed as NAME=VALUE.
set -eu
umask 022
export LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1

# The directory has a fixed name, so the next run replaces what a killed run has left.
dir=/var/cache/diegod-upgrade
package=$dir/diegod.deb
settings=/etc/diegod/diegod.toml
# It exists from the start of `diegod init` or `join` until that command has succeeded.
unfinished=/var/lib/diegod-setup-unfinished

# A detached command inherits the lock, and retains it after the SSH connection is lost.
lock() {
    exec 9>/run/diegod-upgrade.lock
    flock 9
}

# Its own session and a log file let it finish after Ctrl-C or a lost connection.
detached() {
    setsid --fork --wait "$@" >"$dir/log" 2>&1
}

# A new server often updates itself for some minutes. apt can wait for only one of its three locks.
run_apt() {
    for _ in $(seq 60); do
        detached "$@" </dev/null && return
        grep -Eq 'Could not get lock|locked by' "$dir/log" || break
        sleep 5
    done
    cat "$dir/log" >&2
    return 1
}

apt_install() {
    run_apt apt-get install -q -y -o Dpkg::Use-Pty=0 "$@"
}

# postinst succeeds even if it cannot rebuild the plugins, and marks the lines of that error.
report_plugins() {
    echo
    sed -n 's/^diegod-plugins: /plugin_error=/p' "$dir/log" | tail -n 20
}

is_installed() {
    [ "$(dpkg-query --show --showformat='${db:Status-Status}' "$1" 2>/dev/null)" = installed ]
}

install_missing() {
    missing=
    for each in "$@"; do
        is_installed "$each" || missing="$missing $each"
    done
    # shellcheck disable=SC2086 # it is a list
    [ -z "$missing" ] || apt_install --no-remove --no-install-recommends $missing
}

# Cloud images have the package busybox, which busybox-static replaces.
replace_busybox() {
    removed=$(apt-get install --simulate -qq busybox-static | awk '$1 == "Remv" { print $2 }')
    [ "$removed" = busybox ] && apt_install --no-install-recommends busybox-static
}

has_enabled_unit() {
    systemctl is-enabled --quiet diegod-control diegod-cell diegod-router
}

move_unfinished_setup() { # CONTEXT
    home=$(getent passwd "${SUDO_USER:-root}" | cut -d: -f6)
    aside=$(mktemp -d /var/lib/diegod-unfinished.XXXXXX)
    for each in /etc/diegod/* /var/lib/diegod/* ${1:+"$home/.config/diegod/$1"}; do
        if [ -e "$each" ] && [ -z "$(find "$unfinished" -newer "$each")" ]; then
            mv --backup=numbered "$each" "$aside"
        fi
    done
    rmdir "$aside" 2>/dev/null || echo "moved the files of an unfinished setup to $aside"
}

# The directory, or the parent in which it will be created.
describe_disk() { # NAME DIRECTORY
    [ -d "$2" ] || set -- "$1" "${2%/*}/"
    df -Pk "$2" | awk -v name="$1" 'NR == 2 { print name "_size_kb=" $2 "\n" name "_free_kb=" $4 }'
}

describe_package() { # CLIENT_VERSION
    command -v apt-get >/dev/null || return 0
    echo "architecture=$(dpkg --print-architecture)"
    version=$(dpkg-query --show --showformat='${Version}' diegod 2>/dev/null) || return 0
    echo "version=$version"
    ! is_installed diegod || echo is_installed=1
    ! dpkg --compare-versions "$version" gt "$1" || echo is_newer=1
}

# `cloud-init status --wait` never exits on an image whose units are disabled.
is_initializing() {
    systemctl list-jobs --no-legend cloud-final.service 2>/dev/null | grep -q cloud-final
}

# For requirements.py. The time is last, because the client compares it when the output ends.
describe_host() {
    echo "cpu_flags=$(awk -F: '/^flags/ { print $2; exit }' /proc/cpuinfo)"
    echo "controllers=$(cd /sys/fs/cgroup && { cat cgroup.controllers 2>/dev/null || echo *; })"
    for file in /boot/cmdline.txt /boot/firmware/cmdline.txt; do
        [ ! -e $file ] || echo cmdline_file=$file
    done
    echo "memory_kb=$(awk '/^MemTotal/ { print $2 }' /proc/meminfo)"
    describe_disk opt /opt
    describe_disk data /var/lib/diegod
    echo "listening_ports_hex=$(awk '$4 == "0A" { sub(/.*:/, "", $2); printf "%s ", $2 }' /proc/net/tcp*)"
    echo "time_s=$(date +%s)"
}

# --- The steps. Only the first two run without root.

describe() { # CLIENT_VERSION
    echo
    echo "server_address=$(echo "${SSH_CONNECTION:-}" | cut -d' ' -f3)"
    [ ! -d /run/systemd/system ] || echo has_systemd=1
    ! command -v diegod >/dev/null || echo has_command=1
    # An operator may have closed the directory to other users than root.
    if [ -e "$settings" ] || { [ -d /etc/diegod ] && [ ! -x /etc/diegod ]; }; then
        echo is_configured=1
        [ -e "$unfinished" ] || echo has_joined=1
    fi
    ! is_initializing || echo is_initializing=1
    echo "addresses=$(hostname -I 2>/dev/null)"
    describe_package "$1"
    describe_host
}

wait_for_cloud_init() {
    for _ in $(seq 600); do
        is_initializing || break
        sleep 1
    done
}

show_settings() {
    [ ! -e "$settings" ] || diegod config show --effective -o json
}

# A broken third-party repository must not stop the installation. A missing package is named later.
update_lists() {
    lock
    rm -rf "$dir"
    mkdir "$dir"
    run_apt apt-get update -q || true
    [ -z "$(dpkg --audit)" ] || run_apt dpkg --configure -a || apt_install --fix-broken --no-remove
    echo
    apt-cache policy python3 | awk '/Installed: [0-9]|Candidate: [0-9]/ { print "python=" $2; exit }'
}

receive_package() {
    lock
    cat >"$package"
    dpkg-deb --show --showformat='\nname=${Package}\nversion=${Version}\ndepends=${Depends}\n' "$package"
}

# Standard input has the client's own source. pip checks every download against the lock file.
build_package() {
    lock
    mkdir "$dir/source" "$dir/tmp"
    tar -xz --no-same-owner -C "$dir/source"
    install_missing python3 python3-venv ca-certificates
    trap 'rm -rf "$dir/source" "$dir/tmp" "$dir/tools"' EXIT
    cd "$dir/source"
    export TMPDIR="$dir/tmp" PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
    /usr/bin/python3 -m venv "$dir/tools"
    /usr/bin/python3 -m tools.packages.pins >build.lock
    "$dir/tools/bin/pip" install -q --no-deps --only-binary=:all: --require-hashes -r build.lock
    nice "$dir/tools/bin/python3" -m tools.packages
    mv dist/*.deb "$package"
}

check_upgrade() {
    lock
    apt-get install --simulate -qq --no-remove "$package"
    trap 'rm -rf "$dir/new"' EXIT
    dpkg-deb --extract "$package" "$dir/new"
    cd "$dir"/new/opt/diegod/lib/python3*/site-packages
    ls -d /opt/diegod/lib/python3*/site-packages >installed-before.pth
    "$dir/new/opt/diegod/bin/python3" -I -m diegod upgrade check --machine-only
}

# The programs come first, so that a machine with the package has them too.
install_new() {
    lock
    programs=$(dpkg-deb --field "$package" Recommends | tr -d ,)
    if is_installed busybox && ! replace_busybox; then
        programs=$(echo "$programs" | sed 's/busybox-static//')
    fi
    # shellcheck disable=SC2086 # it is a list
    install_missing $programs
    apt_install --no-remove --no-install-recommends "$package"
    report_plugins
}

# For `diegod plugin install`.
install_pip() {
    ! is_installed python3-pip-whl || return 0
    update_lists
    trap 'rm -rf "$dir"' EXIT
    install_missing python3-pip-whl
}

install_upgrade() {
    lock
    install_missing wireguard-tools # without its recommendation, which is a kernel
    apt_install --no-remove "$package"
    report_plugins
}

# Prints is_set_up=1 instead if the machine is already in a cluster.
set_up() { # CONTEXT COMMAND...
    lock
    [ ! -e "$unfinished" ] || has_enabled_unit || move_unfinished_setup "$1"
    rm -f "$unfinished"
    shift
    if [ -e "$settings" ]; then
        echo is_set_up=1
        return
    fi
    mkdir -p "$dir"
    trap 'cat "$dir/log"; rm -rf "$dir"' EXIT
    touch "$unfinished"
    sync "$unfinished"
    # shellcheck disable=SC2016 # the inner shell expands them
    detached sh -c '"$@" && rm "$0"' "$unfinished" "$@"
}

issue_certificate() { # USER
    files=$(mktemp -d /run/diegod-user.XXXXXX)
    trap 'rm -rf "$files"' EXIT
    diegod ca issue user "$1" --config "$settings" --out "$files" >/dev/null
    echo
    for name in user.crt user.key; do
        echo "$name=$(base64 -w 0 "$files/$name")"
    done
}

show_ca() {
    echo
    echo "ca.crt=$(base64 -w 0 /etc/diegod/tls/ca.crt)"
}

# The router listens on port 443 only when it has a certificate. If it does, this has no effect.
start_port_check() {
    stop_port_check
    systemd-run --quiet --collect --unit diegod-port-check --property RuntimeMaxSec=30 \
        systemd-socket-activate --accept --listen 443 true || true
}

stop_port_check() {
    systemctl stop diegod-port-check 2>/dev/null || true
}

running_units() {
    echo
    for unit in diegod-control diegod-cell diegod-router; do
        if systemctl is-active --quiet $unit; then
            echo "$unit=$(systemctl show --value --property InvocationID $unit)"
        fi
    done
}

start_units() { # UNIT...
    echo
    for unit in "$@"; do
        systemctl is-enabled --quiet "$unit" && systemctl is-active --quiet "$unit" ||
            echo "$unit=started"
    done
    systemctl enable --quiet --now "$@"
}

# The units that run now, but would not start at boot.
disabled_units() {
    echo
    for unit in $(running_units | cut -d= -f1); do
        systemctl is-enabled --quiet "$unit" || echo "$unit=disabled"
    done
}

# A system container may share the host's boot ID, so the start time of process 1 is added.
boot_state() {
    running_units
    echo "boot_id=$(cat /proc/sys/kernel/random/boot_id) $(cut -d' ' -f22 /proc/1/stat)"
}

reboot_machine() {
    lock
    printf '\nis_rebooting=1\n'
    sleep 1 # the client must receive that line before the connection closes
    systemctl reboot
}

remove_copy() {
    lock
    rm -rf "$dir"
}

"$@"
