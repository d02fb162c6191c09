#!/bin/sh
# Builds .cache/uml/linux, a User-mode Linux kernel with only cgroup v2, for the suite cgroup2.
#
# Debian's package user-mode-linux lacks the `inet` family of nftables, and NAT. The source is that
# of Debian unstable, because earlier kernels have much slower system calls.
set -eu
cd "$(dirname "$0")/.."

TARGET=$PWD/.cache/uml
KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg
OPTIONS="
    64BIT SMP EXPERT MULTIUSER PRINTK BUG FUTEX EPOLL SIGNALFD TIMERFD EVENTFD SHMEM AIO
    ADVISE_SYSCALLS MEMBARRIER POSIX_TIMERS FHANDLE FILE_LOCKING KCMP SYSVIPC POSIX_MQUEUE KEYS
    HIGH_RES_TIMERS NO_HZ_IDLE BINFMT_ELF BINFMT_SCRIPT TTY UNIX98_PTYS NULL_CHAN STDERR_CONSOLE
    DEVTMPFS DEVTMPFS_MOUNT UML_RANDOM

    CGROUPS MEMCG BLK_CGROUP CGROUP_SCHED FAIR_GROUP_SCHED CFS_BANDWIDTH CGROUP_PIDS CGROUP_BPF
    CPUSETS BPF_SYSCALL PSI SWAP NAMESPACES UTS_NS IPC_NS USER_NS PID_NS NET_NS SECCOMP
    SECCOMP_FILTER

    BLOCK BLK_DEV BLK_DEV_UBD BLK_DEV_LOOP HOSTFS EXT4_FS EXT4_FS_POSIX_ACL EXT4_FS_SECURITY
    OVERLAY_FS TMPFS TMPFS_XATTR TMPFS_POSIX_ACL PROC_FS PROC_SYSCTL PROC_PAGE_MONITOR PROC_CHILDREN
    SYSFS INOTIFY_USER

    NET PACKET UNIX INET INET_DIAG IPV6 IP_MULTICAST IP_ADVANCED_ROUTER IP_MULTIPLE_TABLES
    NETDEVICES NET_CORE DUMMY VETH VXLAN TUN BRIDGE

    NETFILTER NETFILTER_ADVANCED NETFILTER_INGRESS BRIDGE_NETFILTER NF_CONNTRACK NF_CONNTRACK_MARK
    NF_CT_NETLINK NF_NAT NF_TABLES NF_TABLES_INET NF_TABLES_NETDEV NF_TABLES_BRIDGE NFT_BRIDGE_META
    NF_CONNTRACK_BRIDGE NFT_NUMGEN NFT_CT NFT_LIMIT NFT_MASQ NFT_REDIR NFT_NAT NFT_REJECT NFT_HASH
    NFT_SOCKET NFT_FIB_IPV4 NFT_FIB_IPV6 NFT_FIB_INET
"

fail() {
    echo "set-up: $*" >&2
    exit 1
}

install_programs() {
    set --
    for program in gcc flex bison bc; do
        command -v $program >/dev/null 2>&1 || set -- "$@" $program
    done
    command -v mke2fs >/dev/null 2>&1 || set -- "$@" e2fsprogs
    [ -e /usr/include/stdio.h ] || set -- "$@" libc6-dev
    [ $# = 0 ] || sh tools/apt.sh "$@"
}

# Runs apt-get or apt-cache on Debian unstable, with its state in the current directory.
unstable() {
    "$@" -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts="$PWD/parts" \
        -o Dir::State::lists="$PWD/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD" \
        -o APT::Sandbox::User=root
}

unpack_source() {
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    [ -n "$mirror" ] || fail "apt knows no Debian mirror; run apt-get update"
    echo "deb [signed-by=$KEYRING] $mirror unstable main" >sources.list
    mkdir -p lists/partial parts source
    unstable apt-get -qq update
    package=$(unstable apt-cache depends linux-source | awk '$1 == "Depends:" { print $2 }')
    unstable apt-get -qq download "$package"
    dpkg-deb --fsys-tarfile "$package"_*.deb | tar -xO "./usr/src/$package.tar.xz" |
        tar -xJ -C source --strip-components 1
}

build() {
    # shellcheck disable=SC2086 # one word per option
    { printf 'CONFIG_%s=y\n' $OPTIONS && echo CONFIG_NR_CPUS=2; } >wanted.config
    make -s ARCH=um KCONFIG_ALLCONFIG=wanted.config allnoconfig
    ! grep -vxFf .config wanted.config || fail "this version of Linux lacks the options above"
    make -s ARCH=um -j "$(nproc)" linux
}

[ "$(uname -m)" = x86_64 ] || fail "User-mode Linux needs x86-64. Use a host with cgroup v2"
install_programs
[ "$(echo "$OPTIONS" | cksum)" != "$(cat "$TARGET/made-from" 2>/dev/null || true)" ] || exit 0
echo "set-up: a Linux kernel in .cache/uml (once, about 15 CPU minutes)"
rm -rf "$TARGET"
mkdir -p "$TARGET/work"
trap 'rm -rf "$TARGET/work"' EXIT
unset MAKEFLAGS # the variables of `make test` would override the kernel's
cd "$TARGET/work"
unpack_source
cd source
build
cp linux "$TARGET"
echo "$OPTIONS" | cksum >"$TARGET/made-from"
