"""Finds properties of a dump that can explain a failed import. Pure."""

import codecs
import re
from collections.abc import Iterator

_VERSION = re.compile(rb"^-- Dumped from database version (\d{1,3})", re.M)
_ENCODING = re.compile(rb"^SET client_encoding\b", re.M | re.I)
_HEAD_BYTES = 4096


class DumpHints:
    def __init__(self, server_major: int) -> None:
        self._server_major = server_major
        self._head = b""
        self._is_utf8 = True

    def observe(self, chunks: Iterator[bytes]) -> Iterator[bytes]:
        decoder = codecs.getincrementaldecoder("utf-8")()
        for chunk in chunks:
            self._head += chunk[: _HEAD_BYTES - len(self._head)]
            if self._is_utf8:
                try:
                    decoder.decode(chunk)
                except UnicodeDecodeError:
                    self._is_utf8 = False
            yield chunk

    def lines(self) -> Iterator[str]:
        if not self._is_utf8 and not _ENCODING.search(self._head):
            yield (
                "the file is not UTF-8. Convert it from its encoding, for example: "
                "iconv -f WINDOWS-1252 -t UTF-8 FILE | diegod db import NAME -"
            )
        if (found := _VERSION.search(self._head)) and int(found[1]) > self._server_major:
            yield (
                f"the dump is from PostgreSQL {int(found[1])}, but this server has version "
                f"{self._server_major}. If the statement uses a newer feature, replace it"
            )
