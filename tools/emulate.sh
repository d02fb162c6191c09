#!/bin/sh
# Runs a command that executes arm64 programs, such as a chroot, in its own mount namespace.
#
#     emulate.sh COMMAND…
#
# It needs root. The emulator is registered with the kernel only until the command exits.
set -eu

EMULATOR=$(cd "$(dirname "$0")/.." && pwd)/.cache/qemu-aarch64-static
# The ELF header of an arm64 program, and the mask of the bits to compare.
MAGIC='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
MASK='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
FORMATS=/proc/sys/fs/binfmt_misc

# Installing the package would register all of its emulators permanently.
unpack_emulator() (
    echo "set-up: unpacking qemu-user-static into .cache" >&2
    directory=$(mktemp -d)
    trap 'rm -rf "$directory"' EXIT
    cd "$directory"
    apt-get download -qq -o APT::Sandbox::User=root qemu-user-static
    dpkg-deb --fsys-tarfile ./*.deb | tar -x ./usr/bin/qemu-aarch64-static
    install -D usr/bin/qemu-aarch64-static "$EMULATOR"
)

if [ "$1" != --in-namespace ]; then
    [ -x "$EMULATOR" ] || unpack_emulator
    exec unshare --mount nice -n 19 sh "$0" --in-namespace "$@"
fi
shift
mount -t binfmt_misc none $FORMATS
name=diegod-arm64-$$
# With the flag F, the kernel opens the emulator now, so a chroot does not need a copy.
printf '%s' ":$name:M::$MAGIC:$MASK:$EMULATOR:F" >$FORMATS/register
trap 'echo -1 >"$FORMATS/$name"' EXIT
trap 'exit 1' HUP INT TERM
"$@"
