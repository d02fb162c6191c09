"""Looks up IANA time zones by name, and suggests a valid name for an invalid one."""

import re
from functools import cache
from typing import TYPE_CHECKING

from diegod.models.hints.did_you_mean import closest

if TYPE_CHECKING:  # slow to import, and most definitions have no time zone
    from zoneinfo import ZoneInfo

#: Abbreviation -> the zones to suggest instead. An abbreviation can mean different offsets.
_ABBREVIATIONS = {
    "CEST": "Europe/Berlin", "EEST": "Europe/Athens", "WEST": "Europe/Lisbon",
    "BST": "Europe/London", "MSK": "Europe/Moscow",
    "IST": "Asia/Kolkata, Europe/Dublin or Asia/Jerusalem",
    "PST": "America/Los_Angeles", "PDT": "America/Los_Angeles", "PT": "America/Los_Angeles",
    "MDT": "America/Denver", "MT": "America/Denver",
    "CST": "America/Chicago or Asia/Shanghai", "CDT": "America/Chicago", "CT": "America/Chicago",
    "EDT": "America/New_York", "ET": "America/New_York",
    "JST": "Asia/Tokyo", "KST": "Asia/Seoul", "SGT": "Asia/Singapore", "HKT": "Asia/Hong_Kong",
    "AEST": "Australia/Brisbane", "AEDT": "Australia/Sydney", "NZST": "Pacific/Auckland",
}  # fmt: skip
_UTC = ("z", "zulu time", "utc+0", "utc-0", "utc0", "+00:00", "+0000")
_OFFSET = re.compile(r"(?:UTC|GMT)?\s*([+-])\s*0?([0-9]{1,2})(?::?00)?", re.IGNORECASE)
#: Names whose meaning depends on the machine.
_MACHINE_DEPENDENT = ("localtime", "local", "system", "posixrules", "factory")
#: No zone of the database has a longer name.
_NAME_MAX = 64


@cache
def _names() -> dict[str, str]:
    """Return every name in the time zone database, keyed by its lower-case form."""
    from importlib.resources import files

    import tzdata  # type: ignore[import-untyped]

    listed = files(tzdata).joinpath("zones").read_text(encoding="utf-8").split()
    return {name.lower(): name for name in listed if name.lower() not in _MACHINE_DEPENDENT}


@cache
def zone_of(name: str) -> "ZoneInfo | None":
    """Return the zone with this name, or None if it is unknown. "" is UTC."""
    from zoneinfo import ZoneInfo

    if len(name) > _NAME_MAX:
        return None
    try:
        return ZoneInfo(_names().get(name.lower(), name) if name else "UTC")
    except (KeyError, ValueError, OSError):
        return None


def problem_of(name: str) -> str | None:
    """Return an error unless the name is a time zone that means the same on all machines."""
    lower_name = name.lower()
    if lower_name in _names() or (_is_location_name(name) and zone_of(name) is not None):
        return None
    return f'"{name[:60]}" is not a valid time zone{_hint(name)}'


def _is_location_name(name: str) -> bool:
    """Return whether the name has the form AREA/LOCATION.

    Such a name may exist in the system's time zone database, if that is newer than `tzdata`.
    """
    return "/" in name and not name.startswith(("posix/", "right/"))


def _hint(name: str) -> str:
    lower_name = name.strip().lower()
    if lower_name in _UTC:
        return ": use UTC"
    if lower_name in _MACHINE_DEPENDENT:
        return ": it can differ between machines. Use a location, like Europe/Berlin"
    if offset := _OFFSET.fullmatch(name.strip()):
        return _offset_hint(offset[1], int(offset[2]))
    if places := _ABBREVIATIONS.get(name.strip().upper()):
        return f": it is an abbreviation. Use a location, like {places}"
    city = lower_name.replace(" ", "_")
    near = next((full for full in _names().values() if full.lower().endswith(f"/{city}")), None)
    if near is None and "/" in name.rstrip("/") and len(name) < _NAME_MAX:
        near = closest(name, _names().values())
    return f"; did you mean {near}?" if near else ": use a location, like Europe/Berlin, or UTC"


def _offset_hint(sign: str, hours: int) -> str:
    """Suggest a zone for a UTC offset. The database inverts the sign: UTC+2 is Etc/GMT-2."""
    inverted = f"Etc/GMT{'-' if sign == '+' else '+'}{hours}"
    named = f"{inverted} (the sign is inverted), or " if inverted.lower() in _names() else ""
    return f": use {named}a location, like Europe/Berlin, which follows daylight saving time"
