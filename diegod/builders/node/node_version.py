"""Chooses the tag of the official `node` image from the version that the source requires."""

from diegod.builders.node.package_json import Package
from diegod.builders.version_files import first_pin, version_pins
from diegod.builders.version_ranges import LATEST, Interval, Version, matches, parse_range
from diegod.contracts.builder import BuildError, Source

DEFAULT_MAJOR = 24
VERSION_FILES = (".node-version", ".nvmrc")
_LTS_NAMES = (
    *("argon", "boron", "carbon", "dubnium", "erbium", "fermium", "gallium", "hydrogen", "iron"),
    *("jod", "krypton", "lithium"),
)
_ALIASES = {
    **{f"lts/{name}": str(4 + 2 * number) for number, name in enumerate(_LTS_NAMES)},
    **dict.fromkeys(("lts", "lts/*", "lts/latest", "node", "stable", "latest", "system"), "*"),
}


def choose_node_tag(source: Source, package: Package) -> tuple[str, list[str]]:
    """Return the tag, and notes for the user."""
    required = _intervals(package.engines.get("node", "*"), "package.json: engines.node")
    notes: list[str] = []
    pins = [*version_pins(source, "node", *VERSION_FILES), *package.pins.get("node", ())]
    if pin := first_pin(pins, notes):
        try:
            pinned = _intervals(pin.text, pin.origin)
        except BuildError as error:
            if not pin.is_shared:
                raise
            return _tag(required), [*notes, f"Not applied: {error}"]
        both = [
            (max(low, other_low), min(high, other_high))
            for low, high in pinned
            for other_low, other_high in required
            if max(low, other_low) < min(high, other_high)
        ]
        if both:
            return _tag(both), notes
        notes.append(f"{pin.origin} is ignored, because it contradicts engines.node.")
    return _tag(required), notes


def _intervals(text: str, place: str) -> list[Interval]:
    try:
        intervals = parse_range(_ALIASES.get(text.strip().lower(), text)) if len(text) < 257 else []
    except ValueError:
        intervals = []
    if not intervals:
        raise BuildError(
            f"{place}: {text[:60]!r} matches no version of Node.js. "
            f'Specify a version or a range, such as "{DEFAULT_MAJOR}.x".'
        )
    return intervals


def _tag(intervals: list[Interval]) -> str:
    """Prefer the default, then long-term support (even) versions, then the nearest one."""
    candidates = [(DEFAULT_MAJOR, LATEST, LATEST)]
    for low, high in intervals:
        candidates += [(major, LATEST, LATEST) for major in (low[0], high[0] - 1, high[0] - 2)]
        candidates.append(_last_before(high))
    best = min(
        (version for version in candidates if matches(intervals, version)),
        key=lambda v: (v[0] >= LATEST - 1, v[0] % 2, abs(v[0] - DEFAULT_MAJOR), -v[1], -v[2]),
    )
    return ".".join(str(part) for part in best if part != LATEST)


def _last_before(version: Version) -> Version:
    major, minor, patch = version
    if patch:
        return major, minor, patch - 1
    return (major, minor - 1, LATEST) if minor else (major - 1, LATEST, LATEST)
