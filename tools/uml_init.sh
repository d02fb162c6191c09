#!/bin/sh
# The first process of the kernel that tools/testing/uml.py boots. It runs $SCRATCH/command, and
# writes the exit status to $SCRATCH/status.
#
# The root file system is the host's, below an overlay on the guest's own disk. Only $SCRATCH and
# the reports of `make test-all` are written to the host. The only network is loopback.
set -eu
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
cache=$(cat "$SCRATCH/cache")

mount -n /dev/ubda "$SCRATCH/disk"
cd "$SCRATCH/disk"
mkdir upper work root
mount -n -t overlay -o lowerdir=/,upperdir=upper,workdir=work none root
# Containers need a file system that is no overlay.
mkdir -m 1777 temporary
mkdir -p demo "root$cache/demo"
mount -n --bind temporary "root$TEMPORARY"
mount -n --bind demo "root$cache/demo"
mkdir "root$SCRATCH"
cd root
mkdir -p host
pivot_root . host
cd /

mount -t proc none /proc
# The option is the host's path. The syntax of util-linux depends on its version.
busybox mount -t hostfs -o "$SCRATCH" none "$SCRATCH"
[ ! -d "$cache/test-all" ] || busybox mount -t hostfs -o "$cache/test-all" none "$cache/test-all"
mount -t sysfs none /sys
mount -t cgroup2 none /sys/fs/cgroup
mount -t devtmpfs none /dev
mount -t tmpfs none /run
mkdir -p /dev/pts /dev/shm
mount -t devpts none /dev/pts
mount -t tmpfs none /dev/shm
ln -s /proc/self/fd /dev/fd
ln -s fd/0 /dev/stdin
ln -s fd/1 /dev/stdout
ln -s fd/2 /dev/stderr
ip link set lo up
busybox hostname localhost
busybox stty -onlcr <&1
prlimit --pid $$ --nofile=65536

# shellcheck disable=SC2016 # the inner shell expands it
exec tini-static -- sh -c '
    { setsid --wait sh "$SCRATCH/command"; echo $? >"$SCRATCH/status"; } </dev/null 2>&1 | cat
    sleep 1 # the console writes the last lines
    busybox poweroff -f'
