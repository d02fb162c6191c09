"""Holds a cell's container backends in order of preference, and tracks each container's backend.

A container is assigned to the backend that its workload has chosen, or else to the first one that
provides its root file system, and stays there. Its record names the backend, so the next agent
finds it. Does not belong here: what a backend does.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from diegod.contracts.backend import BackendError, Capabilities, ContainerBackend, NetworkMode
from diegod.contracts.exec import CopiesDirectories
from diegod.models.definitions.backend_choice import OPTIONS, mode_option
from diegod.models.definitions.image_reference import is_image
from diegod.models.definitions.rows import rootfs_provider
from diegod.v1.record_pb2 import CellBackend

#: The rootfs provider of backends that can run an unpacked image directory.
_FOLDER = "dir"


class Backends:
    def __init__(self, backends: Mapping[str, ContainerBackend]) -> None:
        self._backends = dict(backends)
        self._first = next(iter(backends))
        #: The rootfs providers of each opened backend.
        self._providers: dict[str, Sequence[str]] = {}
        #: handle -> the name of the backend that holds the container.
        self._holders: dict[str, str] = {}

    def all(self) -> Mapping[str, ContainerBackend]:
        return self._backends

    @property
    def isolation(self) -> str:
        """Describe the isolation for users.

        Several backends appear in the same order as their names.
        """
        return "; ".join(one.capabilities.isolation for one in self._backends.values())

    async def open(self) -> None:
        for name, backend in self._backends.items():
            try:
                await backend.open()
            except BackendError as error:
                raise BackendError(f"backend {name}: {error}" if name else str(error)) from error
            self._providers[name] = await backend.rootfs_providers()

    async def close(self) -> None:
        for backend in self._backends.values():
            await backend.close()

    def rootfs_providers(self) -> list[str]:
        """Return the rootfs providers of all backends, without duplicates."""
        return list(dict.fromkeys(one for some in self._providers.values() for one in some))

    def allowed_capabilities(self) -> set[str]:
        """Return the capabilities that at least one backend allows without a grant.

        Each backend checks them again.
        """
        backends = self._backends.values()
        return {name for each in backends for name in each.capabilities.allowed_capabilities}

    def capabilities_by_provider(self) -> dict[str, Capabilities]:
        """Return the capabilities of the backend that runs each of its root file systems."""
        chosen: dict[str, Capabilities] = {}
        for name, offered in self._providers.items():
            for provider in offered:
                chosen.setdefault(provider, self._backends[name].capabilities)
        return chosen

    @property
    def run_images(self) -> bool:
        """Whether any backend can run an image that the cell has unpacked."""
        return next(self._directory_backends(), None) is not None

    @property
    def support_mounts(self) -> bool:
        return any("mounts" in each.capabilities.options for each in self._backends.values())

    def _directory_backends(self) -> Iterator[str]:
        """Yield the backends that can use any directory of the cell as a root file system."""
        for name, offered in self._providers.items():
            if _FOLDER in offered and self._backends[name].capabilities.rootfs:
                yield name

    def choose(self, handle: str, rootfs: str, wanted: str = "") -> str:
        """Assign a backend to a new container, or return the backend that it already has.

        Raises BackendError if the workload has chosen a backend that cannot run it.
        """
        able = self._able(rootfs_provider(rootfs), is_image(rootfs))
        if wanted and wanted not in able:
            raise BackendError(f"this cell has no backend {wanted} that can run {rootfs}")
        return self._holders.setdefault(handle, wanted or next(iter(able), self._first))

    def _able(self, provider: str, is_pulled: bool) -> list[str]:
        able = [name for name, offered in self._providers.items() if provider in offered]
        return [*able, *self._directory_backends()] if is_pulled else able

    def describe(self, image_schemes: Collection[str]) -> Iterator[CellBackend]:
        """Describe each backend for the cell's record. The cell pulls `image_schemes` itself."""
        providers = dict.fromkeys([*self.rootfs_providers(), *image_schemes])
        able = {each: self._able(each, each in image_schemes) for each in providers}
        for name, backend in self._backends.items():
            can = backend.capabilities
            modes = can.network_modes if "network_mode" in can.options else {NetworkMode.BRIDGE}
            yield CellBackend(
                name=name,
                rootfs_providers=[each for each in providers if name in able[each]],
                default_rootfs_providers=[each for each in providers if able[each][:1] == [name]],
                unsupported_options=[
                    *(each for each in OPTIONS if each not in can.options | can.secrets),
                    *(mode_option(each.name) for each in NetworkMode if each not in modes),
                ],
                memory_overhead_mb=can.memory_overhead_mb,
                runs_on_host=not can.rootfs,
                is_unlimited=not can.limits,
                has_private_locks=not can.shared_file_locks,
                copies_directories=isinstance(backend, CopiesDirectories),
            )

    def fetches(self, handle: str, rootfs: str) -> bool:
        """Whether the container's backend provides this root file system itself."""
        return rootfs_provider(rootfs) in self._providers.get(self.name_of(handle), ())

    def needs_pull(self, rootfs: str) -> bool:
        """Whether the cell would pull this image, and not a backend."""
        is_offered = any(rootfs_provider(rootfs) in each for each in self._providers.values())
        return is_image(rootfs) and self.run_images and not is_offered

    def name_of(self, handle: str) -> str:
        return self._holders.get(handle, self._first)

    def of(self, handle: str) -> ContainerBackend:
        return self._backends[self.name_of(handle)]

    def recover(self, records: Iterable[tuple[str, str]]) -> None:
        """Restores each handle's backend from an earlier agent's records.

        Raises BackendError for a backend that is not configured, because its containers may still
        be running and would be untracked.
        """
        for handle, name in records:
            if name in self._backends:
                self._holders[handle] = name
            elif name:
                raise BackendError(
                    f"container {handle} uses backend {name}, which is not configured: add {name}"
                    ' at the end of "backends" until the cell is drained'
                )

    async def handles(self) -> list[str]:
        """Return the handle of every container that still has resources in any backend."""
        found: dict[str, str] = {}
        for name, backend in self._backends.items():
            for handle in await backend.handles():
                found.setdefault(handle, name)
        for handle, name in found.items():
            self._holders.setdefault(handle, name)
        return list(found)

    def forget(self, handle: str) -> None:
        self._holders.pop(handle, None)

    async def sweep(self) -> None:
        for backend in self._backends.values():
            await backend.sweep()
