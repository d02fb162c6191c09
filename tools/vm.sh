#!/bin/sh
# Builds a test VM in .cache/vm/ARCHITECTURE: the disk, kernel and initrd of a Debian with systemd
# and cgroup v2, without diegod.
#
#     vm.sh amd64
#     emulate.sh sh vm.sh arm64     also retains the root directory, to build the package in it
#
# The tests of the suite vm start copies of it in QEMU (tests/vm/machine.py). It is built
# once, from this host's Debian release, because diegod's package is built for that release. For
# another release, set DIEGOD_TEST_RELEASE=trixie and DIEGOD_TEST_PACKAGE to a package built there.
set -eu
cd "$(dirname "$0")/.."

ARCHITECTURE=$1
TARGET=.cache/vm/$ARCHITECTURE

# The kernel and init, then the dependencies of diegod's package, because the VM
# reaches no mirror. The last package runs the tests' commands.
PACKAGES=linux-image-cloud-$ARCHITECTURE,initramfs-tools,systemd-sysv,udev,dbus,procps,ca-certificates
PACKAGES=$PACKAGES,python3,runc,conmon,tini,busybox-static,bash-static,nftables,iproute2
PACKAGES=$PACKAGES,conntrack,skopeo,umoci,haproxy,dnsmasq-base,restic,btrfs-progs,lego
PACKAGES=$PACKAGES,wireguard-tools,wireguard-go,crun,apparmor,qemu-guest-agent

fail() {
    echo "set-up: $*" >&2
    exit 1
}

install_programs() {
    set --
    case $ARCHITECTURE in
    amd64) command -v qemu-system-x86_64 >/dev/null 2>&1 || set -- qemu-system-x86 ;;
    arm64) command -v qemu-system-aarch64 >/dev/null 2>&1 || set -- qemu-system-arm ;;
    *) fail "the architecture is amd64 or arm64, not $ARCHITECTURE" ;;
    esac
    command -v qemu-img >/dev/null 2>&1 || set -- "$@" qemu-utils
    command -v mmdebstrap >/dev/null 2>&1 || set -- "$@" mmdebstrap
    command -v mke2fs >/dev/null 2>&1 || set -- "$@" e2fsprogs
    [ $# = 0 ] || sh tools/apt.sh "$@"
}

recipe() {
    echo "$SUITE"
    cksum <tools/vm.sh
}

# Prints this host's Debian mirror.
mirror() {
    # shellcheck disable=SC2016 # apt expands it
    apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1
}

# Under emulation, each of these adds seconds to a boot, and no test needs it.
lighten() { # ROOT
    printf 'MODULES=list\nCOMPRESS=gzip\n' >"$1/etc/initramfs-tools/conf.d/vm"
    printf 'virtio_pci\nvirtio_blk\n' >>"$1/etc/initramfs-tools/modules"
    chroot "$1" update-initramfs -u >/dev/null
    chroot "$1" systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer
}

make_machine() {
    echo "set-up: a machine with Debian $SUITE in $TARGET (once, a few minutes)"
    root=$TARGET/root
    mmdebstrap --quiet --variant=apt --include="$PACKAGES" --aptopt='APT::Install-Recommends "false"' \
        --architectures="$ARCHITECTURE" --skip=check/qemu \
        "$SUITE" "$root" "deb $(mirror) $SUITE main" || fail "mmdebstrap cannot build Debian $SUITE"
    echo vm >"$root/etc/hostname"
    echo 127.0.0.1 localhost vm >"$root/etc/hosts"
    printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n' >"$root/etc/systemd/network/eth0.network"
    chroot "$root" systemctl --quiet enable systemd-networkd 2>/dev/null
    lighten "$root"
    cp "$root"/boot/vmlinuz-* "$TARGET/kernel"
    cp "$root"/boot/initrd.img-* "$TARGET/initrd"
    mke2fs -q -t ext4 -d "$root" "$TARGET/disk" 6G >/dev/null
    [ "$ARCHITECTURE" = arm64 ] || rm -rf "$root"
}

# shellcheck source=/dev/null
SUITE=${DIEGOD_TEST_RELEASE:-$(. /etc/os-release && echo "${VERSION_CODENAME:-}")}
install_programs
[ "$(recipe)" != "$(cat "$TARGET/made-from" 2>/dev/null || true)" ] || exit 0
rm -rf "$TARGET"
mkdir -p "$TARGET"
make_machine
recipe >"$TARGET/made-from"
