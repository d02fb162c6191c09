"""Builds the Debian package for arm64 as a server does, with the steps of `installer.sh`.

The virtual machine reaches no package index, so the steps run in an emulated chroot of its files.
"""

import os
import subprocess
from pathlib import Path

from tests.repo import tree
from tests.vm.machine import ARM64

#: The chroot uses the name servers, the CAs and the package index of this host.
_BUILD = """\
mkdir layer work root source
git -C "$2" archive --format=tar.gz HEAD >source.tar.gz
tar -xzf source.tar.gz -C source diegod/cli/remote/installer.sh
mount -t overlay -o "volatile,lowerdir=$1,upperdir=layer,workdir=work" none root
mount -t proc none root/proc
mount --bind /dev root/dev
mount --bind -o ro /etc/ssl/certs root/etc/ssl/certs
for file in /etc/resolv.conf /etc/hosts /etc/pip.conf; do
    [ ! -e $file ] || cp --remove-destination $file root/etc
done
cp source/diegod/cli/remote/installer.sh root/root
chroot root sh /root/installer.sh update_lists
chroot root sh /root/installer.sh build_package <source.tar.gz
mv root/var/cache/diegod-upgrade/diegod.deb .
"""


def arm_package(directory: Path) -> Path:
    """Build the last commit, unless DIEGOD_TEST_ARM_PACKAGE names a package."""
    if built := os.environ.get("DIEGOD_TEST_ARM_PACKAGE"):
        return Path(built).absolute()
    build = ["sh", "-ec", _BUILD, "sh", ARM64.image / "root", tree.ROOT]
    environ = {
        **os.environ,
        "TMPDIR": "/tmp",
    }  # the directory of this test run is not in the chroot
    command = ["sh", tree.ROOT / "tools/emulate.sh", *build]
    subprocess.run(command, cwd=directory, env=environ, check=True)
    return directory / "diegod.deb"
