"""Chooses the tag of the official `node` image from the version that the source requires."""

from diegod.builders.node.package_json import Package
from diegod.builders.node.version_ranges import LATEST, Interval, Version, matches, parse_range
from diegod.contracts.builder import BuildError, Source

DEFAULT_MAJOR = 24
_VERSION_FILES = (".node-version", ".nvmrc")
_LTS_NAMES = {"erbium": 12, "fermium": 14, "gallium": 16, "hydrogen": 18, "iron": 20}
_ALIASES = {
    **{f"lts/{name}": str(major) for name, major in _LTS_NAMES.items()},
    "lts/jod": "22",
    "lts/krypton": "24",
    **dict.fromkeys(("lts", "lts/*", "lts/latest", "node", "stable", "latest", "system"), "*"),
}


def choose_node_tag(source: Source, package: Package) -> tuple[str, list[str]]:
    """Return the tag, and notes for the user."""
    required = _intervals(package.engines.get("node", "*"), "package.json: engines.node")
    for name in _VERSION_FILES:
        lines = [
            line.partition("#")[0].strip() for line in (source.read_text(name) or "").split("\n")
        ]
        if pinned := next((line for line in lines if line and "=" not in line.lstrip("<>=")), ""):
            both = [
                (max(low, other_low), min(high, other_high))
                for low, high in _intervals(pinned, name)
                for other_low, other_high in required
                if max(low, other_low) < min(high, other_high)
            ]
            if both:
                return _tag(both), []
            return _tag(required), [f"{name} is ignored, because it contradicts engines.node."]
    return _tag(required), []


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
