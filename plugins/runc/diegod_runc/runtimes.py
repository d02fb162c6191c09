"""Finds the OCI runtime of each container, also after the setting `runtime` has changed.

Each value of the setting has its own state directory, and a container belongs to the runtime whose
directory contains it. The default uses the same directory as earlier releases.
"""

import hashlib
import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.oci import host, private
from diegod.oci.names import Names

from diegod_runc import runtime_choice
from diegod_runc.crun import Crun
from diegod_runc.runc import Runc

#: In a runtime's directory: its state, and a symbolic link whose target is the setting's value.
_STATE, _SETTING = "state", "setting"


class Runtimes:
    def __init__(self, names: Names, setting: str) -> None:
        """Create the state directory of the selected runtime. Raise BackendError on failure."""
        if found := runtime_choice.problem(setting):
            raise BackendError(f"{found.what} ({found.why}): {found.cure}")
        default = Runc(host.find(Runc.name) or Runc.name, names.runtime_root)
        #: The runtime for new containers.
        self.selected = default if setting == Runc.name else _register(names.runtimes, setting)
        others = sorted(names.runtimes.glob(f"*/{_STATE}"))
        self._all = [default, *(_load(state.parent) for state in others)]

    def of(self, handle: str) -> Runc:
        """Return the OCI runtime that created a container, or the configured one for a new handle.

        If that runtime's executable was removed, use the runc or crun in PATH instead.
        """
        runtime = next((each for each in self._all if each.knows(handle)), self.selected)
        if runtime.is_installed():
            return runtime
        return replace(runtime, path=host.find(runtime.name) or runtime.path)

    def handles(self) -> list[str]:
        return [handle for runtime in self._all for handle in runtime.handles()]

    def unmount(self) -> None:
        """Unmount crun's state directories. All containers must have been destroyed first."""
        for runtime in self._all:
            if isinstance(runtime, Crun):
                private.remove(runtime.root)


def _register(parent: Path, setting: str) -> Runc:
    digest = hashlib.sha256(os.fsencode(setting)).hexdigest()[:8]
    directory = parent / f"{runtime_choice.kind_of(setting)}-{digest}"
    parent.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    with suppress(FileExistsError):
        os.symlink(setting, directory / _SETTING)
    runtime = _load(directory)
    runtime.root.mkdir(mode=0o700, exist_ok=True)
    if isinstance(runtime, Crun) and not runtime.root.is_mount():
        private.mount(runtime.root, "50%")  # crun copies config.json, with its secret variables
    return runtime


def _load(directory: Path) -> Runc:
    kind = Crun if directory.name.startswith(Crun.name) else Runc
    setting = os.readlink(directory / _SETTING)
    return kind(host.find(setting) or setting, directory / _STATE)
