"""Translates errors of skopeo, umoci and registries into messages with a cause and a fix. Pure.

Both tools exit with status 1 for every failure, so the table below classifies their error text. A
test with the real tools covers each row. Text that matches no row is an unknown error and is
retried, because it proves nothing about the image.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from math import ceil

from diegod.cellruntime.images.image import ImageError, ImageFault
from diegod.cellruntime.images.platform import Platform
from diegod.models.definitions.image_reference import RegistryImage
from diegod.models.quantities import amount

_WORDS_MAX = 300
#: A pull retries for about this long, so it outlasts a shorter pause.
_WAIT_S_MAX = 15.0
_MIRRORS = re.compile(r"\(Mirrors also failed: \[.*\]\): ")
#: The text before the HTTP status when skopeo reports an unexpected response. It varies by request.
_STATUS = r"(?:StatusCode:|HTTP status:|status code from registry|when fetching blob) "
#: skopeo logs as `time="…" level=fatal msg="…"`.
_FATAL = re.compile(r'level=fatal msg="((?:[^"\\]|\\.)*)"')


class ImageAttemptError(Exception):
    """One attempt has failed. `is_transient`: a retry may succeed."""

    def __init__(self, fault: ImageFault, why: str, *, is_transient: bool = False) -> None:
        super().__init__(why)
        self.fault = fault
        self.why = why
        self.is_transient = is_transient

    def about(self, rootfs: str) -> ImageError:
        return ImageError(self.fault, f"{rootfs}: {self.why}")


class ThrottledError(ImageAttemptError):
    """The registry has answered 429 Too Many Requests."""


@dataclass(frozen=True)
class _ErrorPattern:
    text: re.Pattern[str]
    fault: ImageFault
    why: str  # {host} is replaced with the registry's host
    is_transient: bool = False


def _pattern(
    text: str, fault: ImageFault, why: str, *, is_transient: bool = False
) -> _ErrorPattern:
    return _ErrorPattern(re.compile(text, re.IGNORECASE), fault, why, is_transient)


#: skopeo retries these automatically for a minute.
_THROTTLED = re.compile(rf"too ?many ?requests|{_STATUS}429", re.IGNORECASE)
_DIGEST_MISMATCH = re.compile(
    r"digest did not match|digest mismatch|does not match (expected|provided manifest digest)"
    r"|diffid mismatch",
    re.IGNORECASE,
)
#: The errors of Go's libraries for files that are truncated or are not archives.
_UNREADABLE = re.compile(
    r"unexpected EOF|invalid tar header|gzip: invalid|flate: corrupt|invalid character .* looking"
)
#: Entries of a layer that umoci rejects.
_HARMFUL = re.compile(r"malicious tar entry|unpack entry: .*\blink\b.*no such file or directory")
#: The first match applies.
_PATTERNS = (
    _pattern(
        r"no space left on device|disk quota exceeded",
        ImageFault.NO_ROOM,
        "the cell's disk is full: free up disk space on the cell (see diegod df), or enlarge it",
    ),
    _pattern(
        r"no image found in (manifest list|image index) for",
        ImageFault.WRONG_PLATFORM,
        "the image is not built for this cell's platform",
    ),
    _pattern(
        r"is rejected by policy|Source image rejected",
        ImageFault.NOT_ALLOWED,
        "the cell's /etc/containers/policy.json rejects this image or its signature",
    ),
    _pattern(
        rf"unauthorized|authentication required|denied|{_STATUS}40[13]",
        ImageFault.NOT_ALLOWED,
        "{host} denied access to the image. Run diegod registry login {host}, or check the"
        " spelling: many registries also deny access to images that do not exist",
    ),
    _pattern(
        r"manifest unknown|name unknown|StatusCode: 404|unknown: .*not found",  # the last: Harbor
        ImageFault.NOT_FOUND,
        "image not found on {host}: check the spelling of its name and tag",
    ),
    _pattern(
        r"server gave HTTP response to HTTPS client",
        ImageFault.UNREACHABLE,
        '{host} does not use TLS. To allow that, set insecure = ["{host}"] under [cell.images]',
    ),
    _pattern(
        r"x509: ",
        ImageFault.UNREACHABLE,
        "the cell does not trust the certificate of {host}: add its CA as NAME.crt to the"
        " directory set as ca_dir under [cell.images]",
    ),
    _pattern(
        r"no such host",
        ImageFault.UNREACHABLE,
        "the cell's DNS servers cannot resolve {host}: check the spelling",
    ),
    _pattern(
        rf"dial tcp|{_STATUS}5\d\d|i/o timeout|connection reset|\bEOF\b|TLS handshake timeout",
        ImageFault.UNREACHABLE,
        "{host} is unreachable or returned a server error. Check that it is up and that the cell"
        " can reach it, or set mirrors under [cell.images]",
        is_transient=True,
    ),
)

#: The patterns for an image in a local file.
_FILE_PATTERNS = (
    *_PATTERNS[:3],
    _pattern(
        r"no such file or directory|not a directory|archive file not found",
        ImageFault.NOT_FOUND,
        "the file does not exist on the cell",
    ),
    _pattern(
        r"no descriptor found for reference|tag \S+ not found",
        ImageFault.NOT_FOUND,
        "the file contains no image with this tag: check the spelling",
    ),
    _pattern(
        r"more than one image in oci|unexpected tar manifest\.json: expected 1 item",
        ImageFault.NOT_FOUND,
        "the file contains several images: specify a tag",
    ),
)


def from_registry(complaint: str, image: RegistryImage) -> ImageAttemptError:
    words = _without_name(_last_error(complaint), image)
    if _THROTTLED.search(words):
        return throttled(image.host)
    refused = _classify(words, _PATTERNS, image.host)
    if refused.fault is ImageFault.NOT_FOUND and image.digest:
        why = (
            f"no image with this digest was found on {image.host}. If the tag was pushed again,"
            " run diegod lrp restart --pull to use the new image"
        )
        return ImageAttemptError(ImageFault.NOT_FOUND, why)
    return refused


def from_file(complaint: str) -> ImageAttemptError:
    words = _last_error(complaint)
    refused = _classify(words, _FILE_PATTERNS)
    if refused.fault is ImageFault.UNKNOWN and _UNREADABLE.search(words):
        return ImageAttemptError(ImageFault.DAMAGED, f"cannot read the file: {_short(words)}")
    return refused


def from_unpacking(complaint: str) -> ImageAttemptError:
    words = _last_error(complaint)
    if _UNREADABLE.search(words) or _HARMFUL.search(words):
        return damaged(_short(words))
    return _classify(words, _PATTERNS[:1])


def _classify(words: str, answers: Iterable[_ErrorPattern], host: str = "") -> ImageAttemptError:
    for answer in answers:
        if answer.text.search(words):
            return _error_of(answer, host)
    if _DIGEST_MISMATCH.search(words):
        return damaged("a blob does not match its digest")
    if "exceeded maximum allowed size" in words:
        return damaged("its manifest or config is larger than registries allow")
    return ImageAttemptError(
        ImageFault.UNKNOWN, f"unknown error, will retry: {_short(words)}", is_transient=True
    )


def throttled(host: str, pause_s: float = 0.0) -> ThrottledError:
    pause = f"; this cell pauses its requests for {ceil(pause_s)} s" if pause_s else ""
    why = (
        f"{host} is rate-limiting pulls (429, too many requests){pause}. Run diegod registry login"
        f" {host}, which may raise the limit, or set mirrors under [cell.images]"
    )
    return ThrottledError(ImageFault.UNREACHABLE, why, is_transient=0 < pause_s <= _WAIT_S_MAX)


def _without_name(words: str, image: RegistryImage) -> str:
    """Remove the image's name from the text, because a name like `denied` would match a pattern."""
    words = re.sub(r"reading manifest \S+ in", "", words)
    return re.sub(rf'\S*/{re.escape(image.path)}(?=[:@/"\s]|$)\S*', "", words).strip()


def _error_of(answer: _ErrorPattern, host: str) -> ImageAttemptError:
    why = answer.why.format(host=host)
    return ImageAttemptError(answer.fault, why, is_transient=answer.is_transient)


def damaged(why: str) -> ImageAttemptError:
    return ImageAttemptError(ImageFault.DAMAGED, f"the image is corrupt or unsafe: {why}")


def wrong_platform(here: Platform, offered: Iterable[Platform]) -> ImageAttemptError:
    names = ", ".join(sorted({str(each) for each in offered})) or "no platform"
    why = f"the image is built for {names}, but this cell is {here}: also build it for {here}"
    return ImageAttemptError(ImageFault.WRONG_PLATFORM, why)


def no_disk_space(needed_bytes: int, free_bytes: int) -> ImageAttemptError:
    why = (
        f"the image needs {amount(needed_bytes)} of disk space, but only"
        f" {amount(free_bytes)} is free: free up disk space on the cell (see diegod df), or"
        " enlarge its disk"
    )
    return ImageAttemptError(ImageFault.NO_ROOM, why)


def disk_full() -> ImageAttemptError:
    return ImageAttemptError(ImageFault.NO_ROOM, _PATTERNS[0].why)


def too_large(bytes_max: int) -> ImageAttemptError:
    return damaged(f"its unpacked size exceeds the limit of {amount(bytes_max)}")


def silent(said: str, host: str) -> ImageAttemptError:
    """Return the error for a registry that stopped responding. `said` is skopeo's output."""
    if _THROTTLED.search(said):
        return throttled(host)
    why = f"{host} stopped responding: the registry or the network may be overloaded"
    return ImageAttemptError(ImageFault.UNREACHABLE, why, is_transient=True)


def _last_error(complaint: str) -> str:
    """Returns a tool's last error message without its log formatting."""
    fatal = _FATAL.findall(complaint)
    lines = fatal or [line.strip(" •⨯\t") for line in complaint.splitlines() if line.strip()]
    words = (
        lines[-1].replace('\\"', '"') if lines else "the image tool failed without an error message"
    )
    return _MIRRORS.sub("", words)  # only the registry's own error matters


def _short(words: str) -> str:
    """Shorten a message for display only, because the cause may be at the start of a long one."""
    return words if len(words) <= _WORDS_MAX else f"…{words[-_WORDS_MAX:]}"
