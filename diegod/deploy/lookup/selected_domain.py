"""Marks a domain that the caller has selected explicitly."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:  # each takes a moment to import, and `diegod --help` needs none of it
    pass


class FlaggedDomain(str):
    """A domain that the command line names with -d, and not the environment or the context."""

    __slots__ = ()
