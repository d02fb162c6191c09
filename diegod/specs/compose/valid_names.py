"""Turns a name from a Compose file into the name of a volume, an LRP or a domain. Pure."""

import re

_NO_NAME = re.compile(r"[^a-zA-Z0-9_-]+")


def valid_name(name: str) -> str:
    """As volumes and LRPs may be called."""
    return _NO_NAME.sub("-", name).strip("-")
