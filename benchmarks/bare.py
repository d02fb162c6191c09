"""The baseline without an orchestrator: `runc run`, once and in a parallel loop."""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import TracebackType

from diegod.oci.seccomp import Kernel, resolve
from diegod.oci.seccomp_profile import DEFAULT, profile
from diegod.rootfs.busybox import build_busybox

AT_ONCE = 8
#: A server needs these capabilities to run its workers as another user. `runc spec` omits them.
_RIGHTS = ["CAP_CHOWN", "CAP_DAC_OVERRIDE", "CAP_SETGID", "CAP_SETUID"]


class BareRunc:
    """Runs containers from bundles in a directory, and removes the containers on exit."""

    def __init__(self, folder: Path, rootfs: Path | None = None, *, confined: bool = False) -> None:
        """Use `rootfs`, which must contain busybox, or create one.

        `confined` applies diegod's seccomp profile.
        """
        self._confined = confined
        self._folder = folder / "bare"
        self._given = rootfs
        self._rootfs = rootfs or self._folder / "rootfs"
        self._root = self._folder / "runc"
        self._started: list[str] = []

    def __enter__(self) -> "BareRunc":
        self._folder.mkdir()
        busybox = shutil.which("busybox")
        assert busybox is not None
        if self._given is None:
            build_busybox(self._rootfs, Path(busybox))
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        for name in self._started:
            self._runc("delete", "--force", name)
        shutil.rmtree(self._folder)

    def run_once(self, number: int) -> float:
        """Return the time that runc takes to run `true` and exit."""
        bundle = self._bundle(f"once-{number}", ["true"])
        began = time.perf_counter()
        self._runc("run", "--bundle", str(bundle), f"once-{number}")
        return time.perf_counter() - began

    def run_many(self, count: int, argv: Sequence[str] = ("sleep", "3600")) -> float:
        """Start `count` containers from a thread pool, and return the total time."""
        names = [f"{self._folder.parent.name}-many-{number}" for number in range(count)]
        bundles = [self._bundle(name, argv) for name in names]
        self._started += names
        began = time.perf_counter()
        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(self._start, names, bundles))
        return time.perf_counter() - began

    def exec_once(self) -> float:
        """Return the time that `runc exec` takes to run `true` in a running container."""
        if not self._started:
            self.run_many(1)
        began = time.perf_counter()
        self._runc("exec", self._started[0], "true")
        return time.perf_counter() - began

    def _start(self, name: str, bundle: Path) -> None:
        self._runc("run", "--detach", "--bundle", str(bundle), name)

    def _bundle(self, name: str, argv: Sequence[str]) -> Path:
        bundle = self._folder / "bundles" / name
        bundle.mkdir(parents=True)
        self._runc("spec", "--bundle", str(bundle))
        spec = json.loads((bundle / "config.json").read_text())
        spec["process"]["terminal"] = False
        spec["process"]["args"] = list(argv)
        spec["root"] = {"path": str(self._rootfs), "readonly": self._given is None}
        for rights in spec["process"]["capabilities"].values():
            rights += _RIGHTS
        if self._confined:
            kernel = Kernel(os.uname().machine, os.uname().release)
            spec["linux"]["seccomp"] = resolve(profile(DEFAULT), _RIGHTS, kernel)
        (bundle / "config.json").write_text(json.dumps(spec))
        return bundle

    def _runc(self, *arguments: str) -> None:
        subprocess.run(
            ["runc", "--root", str(self._root), *arguments],
            check=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
        )
