"""A root file system from Debian packages, without running any of their scripts."""

import fcntl
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

_ALWAYS = ("libc6", "busybox-static")
#: The host may have installed a version that no configured source offers.
_IGNORE_INSTALLED = ("-o", "Dir::State::status=/dev/null")
_PASSWD = (
    "root:x:0:0:root:/root:/bin/sh\n"
    "www-data:x:33:33:www-data:/var/www:/bin/false\n"
    "nobody:x:65534:65534:nobody:/:/bin/false\n"
)
_GROUP = "root:x:0:\ntty:x:5:\nwww-data:x:33:\nnogroup:x:65534:\n"


def lacking(cache: Path) -> str:
    """Return the reason why images cannot be built on this host, or "" if they can."""
    if any(cache.glob("*.deb")):
        return ""
    if os.environ.get("DIEGOD_NO_APT") == "1" or shutil.which("apt-get") is None:
        return "needs Debian packages, to make images of"
    return ""


def with_dependencies(packages: tuple[str, ...]) -> tuple[str, ...]:
    command = ["apt-get", "install", "--simulate", "--no-install-recommends", *_IGNORE_INSTALLED]
    plan = subprocess.run([*command, *packages], check=True, capture_output=True, text=True).stdout
    return tuple(line.split()[1] for line in plan.splitlines() if line.startswith("Inst "))


def fill_cache(packages: tuple[str, ...], cache: Path) -> list[str]:
    """Download the packages that `cache` lacks. Return the names of all that an image needs."""
    cache.mkdir(parents=True, exist_ok=True)
    wanted = list(dict.fromkeys([*_ALWAYS, *packages]))
    with (cache / "download.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        _download([name for name in wanted if not list(cache.glob(f"{name}_*.deb"))], cache)
    return wanted


def unpack(packages: tuple[str, ...], cache: Path, root: Path) -> None:
    root.mkdir(parents=True)
    for name in fill_cache(packages, cache):
        package = next(iter(cache.glob(f"{name}_*.deb")))
        subprocess.run(["dpkg", "-x", str(package), str(root)], check=True)
    _merge_usr(root)
    for folder in ("dev", "proc", "sys", "run", "root", "tmp", "var/tmp"):
        (root / folder).mkdir(parents=True, exist_ok=True)
    (root / "tmp").chmod(0o1777)
    (root / "etc").mkdir(exist_ok=True)
    (root / "etc/passwd").write_text(_PASSWD)
    (root / "etc/group").write_text(_GROUP)
    subprocess.run(["chroot", str(root), "/bin/busybox", "--install", "-s", "/bin"], check=True)


def add_user(root: Path, name: str, uid: int, home: str) -> None:
    """Add a user with a group of its own."""
    with (root / "etc/passwd").open("a") as users, (root / "etc/group").open("a") as groups:
        users.write(f"{name}:x:{uid}:{uid}::{home}:/bin/sh\n")
        groups.write(f"{name}:x:{uid}:\n")


def _download(names: list[str], cache: Path) -> None:
    """Download packages into the cache, leaving no partial file if interrupted."""
    if not names:
        return
    with tempfile.TemporaryDirectory(dir=cache) as scratch:
        options = ("-qq", "-o", "APT::Sandbox::User=root", *_IGNORE_INSTALLED)
        command = ["apt-get", "download", *options, *names]
        subprocess.run(command, cwd=scratch, check=True, capture_output=True)
        for file in list(Path(scratch).glob("*.deb")):
            file.rename(cache / file.name)


def _merge_usr(root: Path) -> None:
    """Make /bin, /lib and similar directories links into /usr, as on current Debian."""
    for name in ("bin", "sbin", "lib", "lib64"):
        given, merged = root / name, root / "usr" / name
        merged.mkdir(parents=True, exist_ok=True)
        if given.is_dir() and not given.is_symlink():
            shutil.copytree(given, merged, symlinks=True, dirs_exist_ok=True)
            shutil.rmtree(given)
        if not given.is_symlink():
            os.symlink(f"usr/{name}", given)
