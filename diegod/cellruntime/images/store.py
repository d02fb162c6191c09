"""A cell's image store: implements `interfaces.Images` with skopeo, umoci and a cache on disk."""

import asyncio
import errno
import itertools
from collections.abc import Awaitable, Callable, Collection, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from platform import machine
from typing import Any, TypeVar

import structlog

from diegod.cellruntime.concurrency.blocking_calls import BlockingCalls
from diegod.cellruntime.disk.disk_gc import FreesSpace
from diegod.cellruntime.images import platform, refusals, tools
from diegod.cellruntime.images.backoff import Backoff
from diegod.cellruntime.images.cache import ImageCache, ImageRecord
from diegod.cellruntime.images.direct import NeedsSkopeoError, RegistryAccess
from diegod.cellruntime.images.host_config import HostConfig, of_this_host
from diegod.cellruntime.images.image import CachedImage, Image, Pull
from diegod.cellruntime.images.image_blobs import ImageBlobs, find_blobs
from diegod.cellruntime.images.image_copies import ImageCopies
from diegod.cellruntime.images.logins import Logins, no_logins, with_helpers
from diegod.cellruntime.images.manifest import InvalidImageError, digest_of
from diegod.cellruntime.images.peers import PeerCells
from diegod.cellruntime.images.platform import Platform
from diegod.cellruntime.images.pull import PULL_LIMITS, ActivePull, PullContext, PullLimits
from diegod.cellruntime.images.refusals import ImageAttemptError, ThrottledError
from diegod.cellruntime.images.settings import ImageSettings
from diegod.cellruntime.images.skopeo import Skopeo
from diegod.cellruntime.interfaces import RunBlocking
from diegod.cellruntime.process_backend.processes import boot_id
from diegod.contracts.backend import BackendError
from diegod.models.definitions.image_reference import (
    SCHEMES,
    RegistryImage,
    registry_image,
    with_digest,
)
from diegod.world import Clock

_log = structlog.get_logger("images")

T = TypeVar("T")

_GB = 1_000_000_000
_RESOLVE_S_MAX = 12.0  # a user is waiting for this request from the BBS
_ANSWER_S_MAX = 5.0  # the timeout for a registry that sends no data
_PAUSES_S = (1.0, 5.0, 15.0)  # delays between attempts
_AT_ONCE = 4
_TRIM_EVERY_S = 60.0  # volumes grow without a change to the images


@dataclass
class _SharedPull:
    """One pull, and the containers that wait for it."""

    rootfs: str
    pull: ActivePull
    began_at: float
    handles: set[str]
    task: asyncio.Task[Image]


class ImageStore:
    """Implements `interfaces.Images`. Between `open` and `close` it needs the event loop."""

    def __init__(
        self,
        folder: Path,
        settings: ImageSettings,
        clock: Clock,
        run_blocking: RunBlocking,
        logins: Logins = no_logins,
        here: Platform | None = None,
        limits: PullLimits = PULL_LIMITS,
        pauses_s: Sequence[float] = _PAUSES_S,
        copies: ImageCopies | None = None,
        peers: PeerCells | None = None,
        host_config: HostConfig | None = None,
    ) -> None:
        self._blocking = BlockingCalls(run_blocking)
        run_blocking = self._blocking.run
        size_max = settings.cache_gb * _GB
        self._cache = ImageCache(folder, size_max, clock, run_blocking, boot_id())
        here = here or platform.of_machine(machine().lower())
        work, spare, host = self._cache.work, limits.free_bytes_min, host_config or of_this_host()
        logins = with_helpers(logins, settings, work)
        self._skopeo = Skopeo(work, settings, logins, here, spare, host)
        registries = RegistryAccess(
            work, settings, logins, host, clock, run_blocking, spare, Backoff()
        )
        self._context = PullContext(
            cache=self._cache,
            free_space=self.free_space,
            skopeo=self._skopeo,
            registries=registries,
            here=here,
            limits=limits,
            run_blocking=run_blocking,
            turns=asyncio.Semaphore(_AT_ONCE),
            copies=copies,
            peers=peers,
        )
        self._clock = clock
        self._pauses_s = pauses_s
        self._numbers = itertools.count(1)
        self._pulls: dict[str, _SharedPull] = {}  # by image
        self._files: dict[str, tuple[object, str]] = {}  # rootfs -> (file identity, digest)
        self._tasks: set[asyncio.Task[Any]] = set()
        self._has_changed = asyncio.Event()
        self._cleaners: list[FreesSpace] = []
        #: Deletes data that is worth more than a cache, if deleting the caches is not enough.
        self.last_resort: FreesSpace | None = None

    @property
    def blobs(self) -> Path:
        return self._cache.blobs

    @property
    def platform(self) -> Platform:
        return self._context.here

    async def open(self) -> None:
        """Load the images of the previous agent, and remove incomplete ones."""
        await self._cache.open()
        self._start_task(self._keep_trimming())
        self._has_changed.set()  # the size limit may have changed

    async def close(self) -> None:
        """Cancel all pulls. The blobs that were downloaded remain for the next pull."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._blocking.finish()

    def schemes(self) -> Sequence[str]:
        return () if tools.missing() else SCHEMES

    async def resolve(self, rootfs: str) -> str:
        named = registry_image(rootfs)
        if named is None or named.digest:
            return rootfs
        with _translate_disk_errors(rootfs):
            return with_digest(rootfs, await self._digest(rootfs, named))

    async def provide(self, rootfs: str, handle: str) -> Image:
        with _translate_disk_errors(rootfs):
            image = self._find(rootfs)
            if image is None:
                image = await self._pull(rootfs, handle)
            else:
                self._cache.hold(handle, image)
            self._cache.add_name(image, rootfs)
            return image

    def release(self, handle: str) -> None:
        for holder in self._holders_of(handle):
            self._cache.release(holder)
        self._has_changed.set()

    def held_by(self, handle: str) -> list[Image]:
        return [self._cache.held_by(holder) for holder in self._holders_of(handle)]

    def _holders_of(self, handle: str) -> list[str]:
        """Return the names under which a container holds images.

        A container holds images other than its rootfs as HANDLE@PURPOSE.
        """
        return [each for each in self._cache.holders() if each.partition("@")[0] == handle]

    async def blobs_of(self, image: Image) -> ImageBlobs:
        """Return the config and the layer files of a held image. Raises InvalidImageError."""
        copies, names = self._context.copies, self._cache.blob_names(image)
        stores = [self.blobs, copies.blobs] if copies else [self.blobs]
        return await self._blocking.run(lambda: find_blobs(image, names, stores))

    def add_unpacked(self, directory: Path, digest: str, record: ImageRecord) -> None:
        """Move a directory with `rootfs` and `config.json` into the cache."""
        self._cache.add(directory, digest, record)

    def release_others(self, handles: Collection[str]) -> None:
        """Release the images of all other containers.

        The previous agent may have exited before it could release them.
        """
        for handle in {each.partition("@")[0] for each in self._cache.holders()}.difference(
            handles
        ):
            self.release(handle)

    def pulls(self) -> Sequence[Pull]:
        return [
            Pull(each.rootfs, each.began_at, each.pull.bytes_done, each.pull.bytes_total)
            for each in self._pulls.values()
        ]

    def cached(self) -> Sequence[CachedImage]:
        """Return all cached images."""
        return self._cache.images()

    def paths_of(self, digest: str) -> list[Path]:
        return self._cache.paths_of(digest)

    def shared_blob(self, digest: str, repository: str, *, is_authorized: bool) -> Path | None:
        """Return the blob's path if another cell may fetch it."""
        return self._cache.shared_blob(digest, repository, is_authorized=is_authorized)

    async def disk_bytes(self) -> int:
        return await self._cache.disk_bytes()

    async def remove(self, digests: Collection[str]) -> None:
        """Remove the given images, except those that a container uses."""
        await self._cache.remove(digests, self._wanted_blobs())

    def _wanted_blobs(self) -> list[str]:
        return [digest for each in self._pulls.values() for digest in each.pull.wanted()]

    async def _digest(self, rootfs: str, named: RegistryImage) -> str:
        """Look up the image's digest. Retry only once, because a user is waiting."""
        ask = partial(self._look_up, named)
        try:
            async with asyncio.timeout(_RESOLVE_S_MAX):
                return await self._retry(rootfs, ask, self._pauses_s[:1])
        except TimeoutError:
            raise refusals.silent("", named.host).about(rootfs) from None

    async def _look_up(self, named: RegistryImage) -> str:
        repository = await self._context.registries.repository(named)
        with suppress(NeedsSkopeoError):
            return await repository.digest(_ANSWER_S_MAX)
        repository.require_unthrottled()
        try:
            return digest_of(await self._skopeo.manifest(named, _ANSWER_S_MAX))
        except ThrottledError:
            raise repository.throttled() from None

    def _find(self, rootfs: str) -> Image | None:
        named = registry_image(rootfs)
        if named is not None:
            return self._cache.find(named.digest) if named.digest else None
        was, digest = self._files.get(rootfs, (None, ""))
        return self._cache.find(digest) if was and was == _identity(rootfs) else None

    async def _pull(self, rootfs: str, handle: str) -> Image:
        """Waits for the shared pull of this image. It is cancelled when the last waiter is."""
        named = registry_image(rootfs)
        key = named.digest if named and named.digest else rootfs
        if key not in self._pulls:
            pull = ActivePull(rootfs, self._cache.work / f"{next(self._numbers)}", self._context)
            handles: set[str] = set()
            task = self._start_task(self._run(key, rootfs, pull, handles))
            self._pulls[key] = _SharedPull(rootfs, pull, self._clock.wall(), handles, task)
        shared = self._pulls[key]
        shared.handles.add(handle)
        try:
            return await asyncio.shield(shared.task)
        except asyncio.CancelledError:
            shared.handles.discard(handle)
            self._cache.release(handle)  # the pull may have just finished
            if not shared.handles:
                shared.task.cancel()
                self._forget(key, shared.pull)
            raise

    async def _run(
        self, key: str, rootfs: str, pull: ActivePull, handles: Collection[str]
    ) -> Image:
        try:
            identity = _identity(rootfs)
            image = await self._retry(rootfs, pull.run, self._pauses_s)
            self._files[rootfs] = (identity, image.digest)
            for handle in handles:  # immediately, before the image can be evicted
                self._cache.hold(handle, image)
            return image
        finally:
            self._forget(key, pull)
            await pull.discard()
            self._has_changed.set()

    def _forget(self, key: str, pull: ActivePull) -> None:
        """Unregister the pull, so that the next request starts a new one."""
        if key in self._pulls and self._pulls[key].pull is pull:
            del self._pulls[key]

    async def _retry(
        self, rootfs: str, attempt: Callable[[], Awaitable[T]], pauses_s: Sequence[float]
    ) -> T:
        """Retries transient errors after each pause. Raises ImageError."""
        for pause_s in (*pauses_s, None):
            try:
                return await attempt()
            except InvalidImageError as error:
                raise refusals.damaged(str(error)).about(rootfs) from None
            except ImageAttemptError as refused:
                if pause_s is None or not refused.is_transient:
                    raise refused.about(rootfs) from None
                _log.info(
                    "image.request_failed", rootfs=rootfs, reason=refused.why, again_in_s=pause_s
                )
                await asyncio.sleep(pause_s)
        raise AssertionError("the last try has no pause")

    def add_cleaner(self, cleaner: FreesSpace) -> None:
        """Add a cache that `free_space` also deletes from, if evicting images is not enough."""
        self._cleaners.append(cleaner)

    async def free_space(self, needed_bytes: int) -> None:
        await self.free_caches(needed_bytes)
        if self.last_resort and tools.free_bytes(self._cache.work) < needed_bytes:
            await self.last_resort(needed_bytes)

    async def free_caches(self, needed_bytes: int) -> None:
        await self._cache.trim(needed_bytes, self._wanted_blobs())
        for cleaner in self._cleaners:
            if tools.free_bytes(self._cache.work) < needed_bytes:
                await cleaner(needed_bytes)

    async def _keep_trimming(self) -> None:
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(_TRIM_EVERY_S):
                    await self._has_changed.wait()
            self._has_changed.clear()
            try:
                await self._cache.evict_superseded(self._wanted_blobs())
                await self.free_space(0)
                await self._cache.settle()
            except OSError as error:
                _log.warning("images.cleanup_failed", reason=str(error))

    def _start_task(self, work: Coroutine[Any, Any, T]) -> "asyncio.Task[T]":
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task


@contextmanager
def _translate_disk_errors(rootfs: str) -> Iterator[None]:
    """Turns an error of the cell's disk into a message that names the image."""
    try:
        yield
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise refusals.disk_full().about(rootfs) from None
        raise BackendError(f"{rootfs}: disk error on the cell: {error}") from None


def _identity(rootfs: str) -> object:
    """Return a value that changes when a local image file changes, or None if it is missing."""
    path = Path(rootfs.partition(":")[2].partition(":")[0])
    for each in (path / "index.json", path):
        with suppress(OSError):
            found = each.stat()
            return found.st_ino, found.st_size, found.st_mtime_ns
    return None
