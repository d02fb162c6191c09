"""Fetches the files of download actions, and caches them for later containers.

    DATA/downloads/KEY.file    the file that was last fetched under this key
    DATA/downloads/KEY.json    its URL, ETag and modification time

The cache is revalidated with the server each time, unless a checksum confirms the cached file. A
container gets a hard link, so eviction does not affect it. Blocking.
"""

import hashlib
import json
import os
import ssl
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from io import FileIO
from pathlib import Path
from threading import Event, Lock

from diegod.cellruntime.actions.destinations import destinations
from diegod.cellruntime.images.tools import free_bytes
from diegod.http.addresses import Network
from diegod.http.blocking_client import (
    HttpRequest,
    Refusal,
    RequestFailedError,
    is_success,
    is_transient,
    send,
)
from diegod.v1.definition_pb2 import DownloadAction, EgressRule
from diegod.world import Clock

#: Time limit of one download, so that a very slow server cannot block a container forever.
DOWNLOAD_MAX_S = 3600.0
_PART_BYTES = 1024 * 1024
_NOT_MODIFIED = 304
_MIB = 1024 * 1024


class DownloadError(Exception):
    """A download failed.

    The message is for the user. If `is_transient` is set, a retry may succeed.
    """

    def __init__(self, why: str, *, is_transient: bool = False) -> None:
        super().__init__(why)
        self.is_transient = is_transient


@dataclass(frozen=True)
class _Version:
    """The cache validators of a downloaded file, for conditional requests."""

    url: str
    etag: str = ""
    last_modified: str = ""

    def condition(self) -> Mapping[str, str]:
        given = {"If-None-Match": self.etag, "If-Modified-Since": self.last_modified}
        return {name: value for name, value in given.items() if value}


class DownloadCache:
    """Downloads and caches files.

    `allowed` lists the internal networks that are permitted in addition to external addresses.
    """

    def __init__(
        self,
        folder: Path,
        clock: Clock,
        *,
        bytes_max: int,
        allowed: Iterable[Network] = (),
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._folder = folder
        self._bytes_max = bytes_max
        self._allowed = tuple(allowed)
        self._tls = tls
        self._clock = clock
        self._locks: dict[str, Lock] = {}

    def provide(
        self,
        download: DownloadAction,
        domain: str,
        place: Path,
        given_up: Event | None = None,
        domain_egress: Sequence[EgressRule] = (),
    ) -> None:
        """Hard-links the file to `place`. Concurrent requests for one file share a download.

        The caller sets `given_up` to cancel.
        """
        key = _key(download, domain)
        with self._locks.setdefault(key, Lock()):
            try:
                self._folder.mkdir(parents=True, exist_ok=True, mode=0o700)
                kept = self._folder / f"{key}.file"
                if not (
                    kept.exists() and download.checksum_value and _checksum_matches(kept, download)
                ):
                    refusal = destinations(self._allowed, domain_egress)
                    self._fetch(download, kept, given_up or Event(), refusal)
                os.utime(kept)
                _link(kept, place)
                self._free_space(kept)
            except OSError as error:
                raise DownloadError(f"cannot store the file: {error.strerror or error}") from None

    def _fetch(
        self, download: DownloadAction, kept: Path, given_up: Event, refusal: Refusal
    ) -> None:
        url = getattr(download, "from")
        shown = url.partition("?")[0]  # a signed URL's query is its password
        known = _version(kept) if kept.exists() else _Version("")
        condition = known.condition() if known.url == url and not download.checksum_value else {}
        private = [each.header for each in download.secret_headers]
        request = HttpRequest("GET", url, {**download.headers, **condition}, private=private)
        new = kept.with_suffix(".new")
        try:
            with send(request, refusal, self._tls) as response:
                if response.status == _NOT_MODIFIED and condition:
                    return
                if not is_success(response):
                    why = f"{shown}: HTTP {response.status} {response.reason}".rstrip()
                    raise DownloadError(why, is_transient=is_transient(response))
                self._receive(response.read, response.length, new, given_up)
                etag, modified = response.getheader("ETag"), response.getheader("Last-Modified")
                version = _Version(url, etag or "", modified or "")
            if download.checksum_value and not _checksum_matches(new, download):
                algorithm = download.checksum_algorithm
                found = f"the file's {algorithm} is {_digest(new, algorithm)}"
                raise DownloadError(f"{shown}: checksum mismatch: {found}")
            # After a crash, the old ETag must not validate the new file.
            kept.with_suffix(".json").unlink(missing_ok=True)
            new.replace(kept)
            kept.with_suffix(".json").write_text(json.dumps(asdict(version)))
        except RequestFailedError as error:
            raise DownloadError(str(error), is_transient=error.is_transient) from None
        finally:
            new.unlink(missing_ok=True)

    def _receive(
        self, read: Callable[[int], bytes], length: int | None, new: Path, given_up: Event
    ) -> None:
        limit = f"the file exceeds this cell's download cache size of {self._bytes_max // _MIB} MB"
        if length is not None and length > self._bytes_max:
            raise DownloadError(limit)
        late, size = self._clock.monotonic() + DOWNLOAD_MAX_S, 0
        with new.open("wb", buffering=0) as file:
            while part := read(_PART_BYTES):
                size += len(part)
                if size > self._bytes_max:
                    raise DownloadError(limit)
                if self._clock.monotonic() > late:
                    raise DownloadError(f"timed out after {DOWNLOAD_MAX_S:g} s")
                if given_up.is_set():
                    raise DownloadError("cancelled: the container is no longer needed")
                _write(file, part)
        if length is not None and size != length:  # the HTTP library does not check this
            raise DownloadError(f"received only {size} of {length} bytes", is_transient=True)

    def free_space(self, wanted_bytes: int) -> None:
        """Evicts files until `wanted_bytes` are free. Containers retain their hard links."""
        for path, _ in self._oldest_first():
            if free_bytes(self._folder) >= wanted_bytes:
                return
            _forget(path)

    def _free_space(self, spared: Path) -> None:
        files = self._oldest_first()
        size = sum(each for _, each in files)
        for path, file_size in files:
            if size <= self._bytes_max:
                break
            if path != spared:
                size -= file_size
                _forget(path)

    def _oldest_first(self) -> list[tuple[Path, int]]:
        """Return the cached files and their sizes, least recently used first."""
        files = {path: path.stat() for path in self._folder.glob("*.file")}
        in_order = sorted(files, key=lambda each: files[each].st_mtime)
        return [(path, files[path].st_size) for path in in_order]


def _forget(path: Path) -> None:
    path.with_suffix(".json").unlink(missing_ok=True)
    path.unlink(missing_ok=True)


def _write(file: FileIO, part: bytes) -> None:
    """Reports a disk error as such, so that it is not blamed on the server."""
    left = memoryview(part)
    try:
        while left:
            left = left[file.write(left) :]
    except OSError as error:
        raise DownloadError(f"cannot store the file: {error.strerror}") from None


def _key(download: DownloadAction, domain: str) -> str:
    """Return a cache key that includes the domain, because a download may use credentials."""
    what = [
        domain,
        download.cache_key or getattr(download, "from"),
        *sorted(download.headers.items()),
    ]
    return hashlib.sha256(json.dumps(what).encode()).hexdigest()


def _version(kept: Path) -> _Version:
    try:
        return _Version(**json.loads(kept.with_suffix(".json").read_text()))
    except (OSError, ValueError, TypeError):  # the file is then downloaded again
        return _Version("")


def _checksum_matches(path: Path, download: DownloadAction) -> bool:
    return _digest(path, download.checksum_algorithm) == download.checksum_value.lower()


def _digest(path: Path, algorithm: str) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, algorithm).hexdigest()


def _link(kept: Path, place: Path) -> None:
    """Hard-link the file, or copy it if the container's directory is on another file system."""
    aside = place.with_name(f"{place.name}.new")
    aside.unlink(missing_ok=True)
    try:
        os.link(kept, aside)
    except OSError:
        aside.write_bytes(b"")
        with kept.open("rb") as source, aside.open("wb") as copy:
            while part := source.read(_PART_BYTES):
                copy.write(part)
    aside.chmod(0o444)
    aside.replace(place)
