"""Runs inside the virtual machine: `python3 apparmor_checks.py CHECK RUNTIME`.

It calls the backend as a cell does, because an emulated cluster needs many minutes to start.
"""

import asyncio
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from diegod_runc import doctor
from diegod_runc.backend import RuncBackend

from diegod.contracts.backend import BackendError, ContainerOptions
from diegod.testing.backend_bench import Bench, output

#: Like Ubuntu's profile for Mosquitto, it attaches by path, and denies the image's configuration.
_HOST_PROFILE = "profile mosquitto /tmp/mosquitto/cat flags=(attach_disconnected) { /**/cat mr, }"
_MOSQUITTO = "mkdir -p /tmp/mosquitto; cp /bin/busybox /tmp/mosquitto/cat; /tmp/mosquitto/cat"
_READ_CONFIGURATION = f"{_MOSQUITTO} /etc/passwd >/dev/null"
_LABEL = "cat /proc/self/attr/current"
_DEFAULT, _PERMISSIVE = "diegod-default (enforce)\n", "diegod-permissive (enforce)\n"
_MOUNT = "mkdir -p /tmp/m && mount -t tmpfs none /tmp/m"


def host(line, given=""):
    subprocess.run(["sh", "-ec", line], input=given, text=True, check=True)


class Cell:
    def __init__(self, directory, runtime):
        self._directory = directory
        self._base = {"runtime": runtime, "spare_networks": 1, "allow_capabilities": ["ALL"]}
        self.bench = Bench(self._create_backend, directory / "containers", "preloaded:busybox", 60)

    def _create_backend(self, owner):
        return RuncBackend(owner, self._directory / "state", self._settings)

    async def restart(self, **settings):
        self._settings = self._base | settings
        self.backend = await self.bench.agent()

    async def start(self, **options):
        script = f"trap 'exit 7' TERM; {_LABEL}; sleep 9999 & wait"
        spec = self.bench.spec("sh", "-c", script, options=ContainerOptions(**options))
        await self.bench.start(self.backend, spec)
        await self.bench.wait_for_output(spec, b"\n")
        return spec.handle, output(spec).decode()

    async def exec(self, handle, script, *, fails=False):
        done = await self.backend.exec(handle, ["sh", "-ec", script], {}, 60)
        assert bool(done.status) == fails, (script, done)
        return done.output.decode()


async def confinement(cell):
    host("apparmor_parser --replace", _HOST_PROFILE)
    # Without seccomp, only AppArmor denies mounts. Earlier releases applied no profile.
    await cell.restart(apparmor="unconfined", seccomp="unconfined")
    earlier, _ = await cell.start()
    assert "Permission denied" in await cell.exec(earlier, _READ_CONFIGURATION, fails=True)

    await cell.restart(seccomp="unconfined")
    assert await cell.exec(earlier, _LABEL) == "unconfined\n"
    handle, label = await cell.start()
    assert label == await cell.exec(handle, _LABEL) == _DEFAULT
    await cell.exec(handle, f"{_READ_CONFIGURATION}; kill -0 1; readlink /proc/1/exe")
    unix_socket = "syslogd -O /tmp/log; until grep hi /tmp/log; do logger hi; sleep 0.1; done"
    await cell.exec(handle, unix_socket)
    await cell.exec(earlier, f"unshare -rm sh -c '{_MOUNT}'")
    await cell.exec(handle, f"unshare -rm sh -c '{_MOUNT}'", fails=True)

    # AppArmor 4 gives the runtimes their own labels, and can stack them on the container's.
    host("apparmor_parser --replace", "profile crun { file, capability, signal, ptrace, }")
    stacked = "aa-exec -p 'crun//&diegod-default' --"
    host(f"{stacked} sh -ec 'sleep 9 & readlink /proc/$!/exe; kill $!'")
    host(f"aa-exec -p crun -- kill -TERM {(await cell.backend.inspect(handle)).pid}")
    assert (await cell.bench.in_time(cell.backend.wait(handle))).exit.status == 7


async def privileges(cell):
    host("apparmor_parser --replace", _HOST_PROFILE)
    await cell.restart()
    admin = {"add_capabilities": ["SYS_ADMIN"]}
    builder = {**admin, "user_namespace": True, "allow_new_privileges": True}
    mounts = "mount --make-rslave /; mount --rbind /proc /tmp/m; umount -l /tmp/m"
    for options in ({"privileged": True}, admin, builder):
        handle, label = await cell.start(**options)
        assert label == _PERMISSIVE
        await cell.exec(handle, f"{_READ_CONFIGURATION}; {_MOUNT}; mount -o remount,ro none /tmp/m")
        await cell.exec(handle, f"unshare -m sh -ec '{mounts}'")
    sysctls = {"net.ipv4.ip_forward": "1"}
    handle, label = await cell.start(add_capabilities=["NET_ADMIN"], sysctls=sysctls)
    assert label == _DEFAULT
    await cell.exec(handle, "ip link set lo mtu 1400; grep 1 /proc/sys/net/ipv4/ip_forward")


async def host_changes(cell):
    def findings():
        return [each for each in doctor.problems() if "AppArmor" in each.what]

    remove = "printf diegod-default >/sys/kernel/security/apparmor/.remove"
    await cell.restart()
    assert findings() == []
    host(remove)
    handle, label = await cell.start()
    host(remove)
    assert label == await cell.exec(handle, _LABEL) == _DEFAULT

    (error,) = await asyncio.gather(cell.restart(apparmor="absent"), return_exceptions=True)
    assert isinstance(error, BackendError)

    parser = Path(shutil.which("apparmor_parser"))
    moved = parser.rename(parser.with_suffix(".moved"))
    try:
        await cell.restart()
        assert (await cell.start())[1] == "unconfined\n"
        assert [(each.hinders, "apt-get" in each.cure) for each in findings()] == [(False, True)]
    finally:
        moved.rename(parser)


async def main(check, runtime):
    directory = Path(tempfile.mkdtemp(dir="/var/lib"))
    directory.chmod(0o755)
    cell = Cell(directory, runtime)
    try:
        await globals()[check](cell)
    finally:
        await cell.bench.end()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
