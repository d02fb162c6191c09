"""A program that sends HEAD and GET requests to a registry. `direct.py` runs it.

skopeo can't send a HEAD request, and each of its commands fetches the manifest again, which Docker
Hub counts as another pull. This program handles the ordinary case only. If it fails, the cell uses
skopeo, which knows the other cases and reports the error.

It runs as a child process with the limits of `tools.py`, and imports only the standard library so
that it starts quickly. It reads its job as JSON from standard input.
"""

import base64
import errno
import hashlib
import json
import os
import re
import ssl
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from enum import IntEnum
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import Any
from urllib import request as http
from urllib.error import HTTPError, URLError
from urllib.parse import urlencode, urlsplit

#: The names of files that are being downloaded; skopeo uses the same.
ARRIVING = "oci-put-blob"
_DOCUMENT_BYTES_MAX = 4 << 20
_PIECE_BYTES = 1 << 20
_DOWNLOADS_AT_ONCE = 3  # as Docker
_ACCEPTED = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_PARAMETER = re.compile(r'(\w+)=(?:"([^"]*)"|([^\s,]*))')


class ClientExit(IntEnum):
    DONE = 0
    FAILED = 1
    THROTTLED = 3  # standard output has the Retry-After header
    INTERRUPTED = 4  # in the middle of a blob
    DISK_FULL = 5


class InterruptedDownloadError(Exception):
    """The registry sent a part of a blob."""


class _Repository:
    """One repository of a registry or mirror."""

    def __init__(self, place: Mapping[str, Any], ca_dir: str) -> None:
        self._host, self._path, self._login = place["host"], place["path"], place["login"]
        #: Like Docker, an insecure registry is tried with TLS first.
        self._schemes = ["https", "http"] if place["is_insecure"] else ["https"]
        self._is_insecure = place["is_insecure"]
        self._authorization = ""
        self._opener = _opener(place, ca_dir)

    def digest_of(self, reference: str) -> str:
        with self._open("HEAD", f"manifests/{reference}") as response:
            digest = response.headers.get("Docker-Content-Digest", "")
            if response.headers.get_content_type() not in _ACCEPTED:
                raise ValueError("the manifest has an unknown media type")
        if _DIGEST.fullmatch(reference):
            return reference
        if not _DIGEST.fullmatch(digest):
            raise ValueError("the registry reports no digest")
        return digest

    def document(self, kind: str, digest: str) -> bytes:
        with self._open("GET", f"{kind}/{digest}") as response:
            document = response.read(_DOCUMENT_BYTES_MAX)
        if f"sha256:{hashlib.sha256(document).hexdigest()}" != digest:
            raise ValueError(f"{digest}: digest mismatch")
        return document

    def download(self, digest: str, size: int, work: Path, blobs: Path) -> None:
        """The blob gets its name when it is verified and on the disk."""
        name = digest.removeprefix("sha256:")
        if (blobs / name).exists():
            return
        arriving, found = work / f"{ARRIVING}-{name}", hashlib.sha256()
        with self._open("GET", f"blobs/{digest}") as response, arriving.open("wb") as file:
            left = size
            while left:
                piece = _piece(response, min(left, _PIECE_BYTES))
                left -= len(piece)
                found.update(piece)
                file.write(piece)
            if found.hexdigest() != name:
                raise ValueError(f"{digest}: digest mismatch")
            file.flush()
            os.fsync(file.fileno())
        arriving.rename(blobs / name)

    def _open(self, method: str, rest: str) -> HTTPResponse:
        """A token may also expire between two requests."""
        try:
            return self._send(method, rest)
        except HTTPError as error:
            is_own = urlsplit(error.url).netloc == self._host  # not the target of a redirect
            if error.code != HTTPStatus.UNAUTHORIZED or not is_own:
                raise
            self._authorization = self._authorize(error.headers.get("WWW-Authenticate", ""))
        return self._send(method, rest)

    def _send(self, method: str, rest: str) -> HTTPResponse:
        scheme, *others = self._schemes
        url = f"{scheme}://{self._host}/v2/{self._path}/{rest}"
        try:
            return self._request(method, url, self._authorization)
        except URLError as error:
            if isinstance(error, HTTPError) or not others:
                raise
            self._schemes = others
        return self._send(method, rest)

    def _authorize(self, challenge: str) -> str:
        basic = f"Basic {base64.b64encode(self._login.encode()).decode()}" if self._login else ""
        kind, _, rest = challenge.partition(" ")
        if kind.lower() != "bearer":
            return basic
        given = {name.lower(): quoted or bare for name, quoted, bare in _PARAMETER.findall(rest)}
        realm = given.get("realm", "")
        if not realm.startswith("https://") and not self._is_insecure:
            raise ValueError("the token server has no TLS")
        query = {"scope": f"repository:{self._path}:pull"}
        query |= {"service": given["service"]} if "service" in given else {}
        url = f"{realm}{'&' if '?' in realm else '?'}{urlencode(query)}"
        with self._request("GET", url, basic) as response:
            answer = json.loads(response.read(_DOCUMENT_BYTES_MAX))
        return f"Bearer {answer.get('token') or answer['access_token']}"

    def _request(self, method: str, url: str, authorization: str) -> HTTPResponse:
        headers = {"Accept": ", ".join((*_ACCEPTED, "*/*")), "User-Agent": "diegod"}
        request = http.Request(url, headers=headers, method=method)  # noqa: S310 - see _opener
        if authorization:  # never for the storage service that a registry redirects to
            request.add_unredirected_header("Authorization", authorization)
        response: HTTPResponse = self._opener.open(request)
        return response


def _opener(place: Mapping[str, Any], ca_dir: str) -> http.OpenerDirector:
    """For HTTP and HTTPS only: the default opener also reads files."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if place["is_insecure"]:
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    else:
        tls.load_default_certs()
        for authority in Path(ca_dir).glob("*.crt") if ca_dir else ():
            tls.load_verify_locations(authority)
    opener = http.OpenerDirector()
    for handler in (
        http.ProxyHandler({} if place["is_loopback"] else None),
        http.HTTPHandler(),
        http.HTTPSHandler(context=tls),
        http.UnknownHandler(),
        http.HTTPRedirectHandler(),
        http.HTTPDefaultErrorHandler(),
        http.HTTPErrorProcessor(),
    ):
        opener.add_handler(handler)
    return opener


def _piece(response: HTTPResponse, size: int) -> bytes:
    try:
        piece = response.read1(size)
    except (OSError, HTTPException) as error:
        raise InterruptedDownloadError(str(error)) from None
    if piece:
        return piece
    if response.length or not (response.chunked or response.headers["Content-Length"]):
        raise InterruptedDownloadError("the connection was closed")
    raise ValueError("a blob is smaller than its manifest says")


def _download_all(repository: _Repository, job: Mapping[str, Any]) -> None:
    work, blobs = Path(job["work"]), Path(job["blobs"])
    with ThreadPoolExecutor(_DOWNLOADS_AT_ONCE) as pool:
        list(pool.map(lambda each: repository.download(each[0], each[1], work, blobs), job["list"]))


def _do(repository: _Repository, job: Mapping[str, Any]) -> bytes:
    if job["verb"] == "head":
        return repository.digest_of(job["reference"]).encode()
    if job["verb"] == "document":
        return repository.document(job["kind"], job["reference"])
    _download_all(repository, job)
    return b""


def _attempt(place: Mapping[str, Any], job: Mapping[str, Any]) -> tuple[ClientExit, bytes]:
    try:
        return ClientExit.DONE, _do(_Repository(place, job["ca_dir"]), job)
    except InterruptedDownloadError as error:
        print(f"{place['host']}: {error}", file=sys.stderr)
        return ClientExit.INTERRUPTED, b""
    except (OSError, HTTPException, ValueError, KeyError, AttributeError) as error:
        print(f"{place['host']}: {error}", file=sys.stderr)
        if isinstance(error, HTTPError) and error.code == HTTPStatus.TOO_MANY_REQUESTS:
            return ClientExit.THROTTLED, error.headers.get("Retry-After", "").encode()
        is_full = isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT)
        return ClientExit.DISK_FULL if is_full else ClientExit.FAILED, b""


def main() -> int:
    """Tries the places in order; the result is that of the last one that was tried."""
    job = json.load(sys.stdin.buffer)
    status, output = ClientExit.FAILED, b""
    for place in job["places"]:
        status, output = _attempt(place, job)
        if status in (ClientExit.DONE, ClientExit.DISK_FULL):
            break
    sys.stdout.buffer.write(output)
    return status


if __name__ == "__main__":
    sys.exit(main())
