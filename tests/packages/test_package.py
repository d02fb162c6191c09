"""Builds the Debian package, and installs it in a temporary copy of this machine."""

import os
import subprocess
from pathlib import Path

import pytest

pytestmark = [pytest.mark.root, pytest.mark.cluster]

#: An overlay on this machine's files receives all writes, and is discarded with the namespace.
_COPY = """\
set -e
ip link set lo up
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" none "$1/root"
mount -t proc proc "$1/root/proc"
mount -t tmpfs none "$1/root/run"
mount --bind /dev "$1/root/dev"
cp "$2" "$1/root/run/diegod.deb"
rm -rf "$1/root/etc/diegod" "$1/root/var/lib/diegod"
exec chroot "$1/root" env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -ec "$3"
"""


def _in_copy(package: Path, place: Path, script: str) -> str:
    command = ["unshare", "--mount", "--pid", "--net", "--fork", "sh", "-c", _COPY, "sh"]
    done = subprocess.run(
        [*command, str(place), str(package), script], capture_output=True, text=True, timeout=300
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.timeout(600)
def test_the_package_works_starts_no_service_and_keeps_data_on_purge(
    package: Path, tmp_path: Path
) -> None:
    before = set(os.listdir("/etc/systemd/system")) if Path("/etc/systemd/system").exists() else ()
    said = _in_copy(
        package,
        tmp_path,
        """
        dpkg --force-depends -i /run/diegod.deb >/dev/null
        echo "version: $(diegod --version)"
        echo "backends: $(diegod plugin ls -o name | tr '\\n' ' ')"
        status=0; diegod --role=cell 2>/run/said || status=$?
        echo "bare machine: $status $(grep -c 'diegod join' /run/said)"
        echo "enabled: $(find /etc/systemd/system -name 'diegod*' | wc -l)"
        echo "user: $(getent passwd diegod | cut -d: -f1,7)"
        export _DIEGOD_COMPLETE=complete_bash COMP_WORDS='diegod tok' COMP_CWORD=1
        echo "completed: $(diegod)"
        unset _DIEGOD_COMPLETE
        zcat /usr/share/man/man1/diegod.1.gz | head -n 1
        grep -h ^KillMode /usr/lib/systemd/system/diegod-cell.service
        diegod init prod --host 127.0.0.1 --id m1 --role bbs -q
        /opt/diegod/libexec/hand-over
        own='setpriv --reuid=diegod --regid=diegod --clear-groups'
        $own diegod --role=bbs --role=brain --config /etc/diegod/diegod.toml 2>/run/log & member=$!
        for try in $(seq 60); do diegod status >/dev/null 2>&1 && break; sleep 0.5; done
        echo "as its own user: $(diegod status | grep -c '^brain *m1')"
        echo "upgrade: $(diegod upgrade check /run/diegod.deb 2>&1 >/run/said)"
        kill $member; wait $member || cat /run/log
        echo kept >/var/lib/diegod/data
        dpkg --force-depends -i /run/diegod.deb >/dev/null
        dpkg --purge diegod >/dev/null 2>&1
        echo "after a purge: $(cat /var/lib/diegod/data) $(ls /opt/diegod 2>/dev/null | wc -l)"
        """,
    )
    lines = dict(line.split(": ", 1) for line in said.splitlines() if ": " in line)
    assert lines["version"].startswith("diegod ")
    assert {"backend/exec", "backend/runc", "backend/docker"} <= set(lines["backends"].split())
    assert lines["bare machine"] == "2 1"
    assert lines["enabled"] == "0"
    assert lines["user"] == "diegod:/usr/sbin/nologin"
    assert lines["completed"] == "token"
    assert lines["as its own user"] == "1"
    assert lines["upgrade"].startswith("nothing blocks the upgrade to ")
    assert lines["after a purge"] == "kept 0"
    assert ".TH DIEGOD 1" in said
    assert "KillMode=process" in said
    after = set(os.listdir("/etc/systemd/system")) if Path("/etc/systemd/system").exists() else ()
    assert after == before


@pytest.mark.parametrize(
    ("setup", "remaining"),
    [
        ("mkdir diegod", ""),
        ("mkdir diegod; mount -t tmpfs none diegod", "diegod\n"),
        ("mkdir /run/data; ln -s /run/data diegod", "diegod\n"),
    ],
    ids=["directory", "mount point", "link"],
)
def test_a_purge_succeeds_with_any_empty_data_directory(package, tmp_path, setup, remaining):
    script = f"""
        cd /var/lib; {setup}
        dpkg --force-depends -i /run/diegod.deb >/dev/null
        dpkg --purge diegod >/dev/null
        ls -d diegod 2>/dev/null || true
        """
    assert _in_copy(package, tmp_path, script) == remaining
