"""Selects the files of a source directory that `diegod push` uploads, and packs them."""

from diegod.client.sources.packing import pack_source
from diegod.client.sources.scanning import scan_source
from diegod.client.sources.tree import SourceError, SourceTree

__all__ = ["SourceError", "SourceTree", "pack_source", "scan_source"]
