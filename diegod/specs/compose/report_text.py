"""Formats the conversion report for the user, grouping entries with the same explanation. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from diegod.specs.compose.conversion_report import Conversion, FieldConversion

_BREAKING_LABEL = "WARNING"


def breaking_lines(conversions: Iterable[FieldConversion]) -> Iterator[str]:
    """Yield the differences that are likely to break or endanger the app."""
    return _grouped(_BREAKING_LABEL, [each for each in conversions if each.is_breaking])


def breaking_fields(breaking: list[FieldConversion]) -> str:
    """List the fields of these differences, grouped as in `breaking_lines`."""
    return "; ".join(dict.fromkeys(_group_path(*group) for group in _alike(breaking)))


def applied_line(conversions: Iterable[FieldConversion]) -> str:
    """Count the fields that mean what they do in Docker. Return "" if there are none."""
    taken = [each for each in conversions if each.conversion is Conversion.TAKEN]
    services = _count(len({each.path.split(".")[1] for each in taken}), "service")
    fields = _count(len(taken), "field")
    return f"{Conversion.TAKEN.value:<8}  {fields} unchanged, in {services}" if taken else ""


def report_lines(
    conversions: Iterable[FieldConversion], *, all_of_them: bool = False
) -> Iterator[str]:
    """Yield the other fields that were accepted. `all_of_them`: one line per field, no groups."""
    harmless = [
        each
        for each in conversions
        if not each.is_breaking and each.conversion is not Conversion.REFUSED
    ]
    if all_of_them:
        yield from (f"{each.conversion.value:<8}  {each}" for each in harmless)
        return
    for kind in (Conversion.CHANGED, Conversion.LEFT_OUT):
        yield from _grouped(kind.value, [each for each in harmless if each.conversion is kind])


def _grouped(label: str, conversions: list[FieldConversion]) -> Iterator[str]:
    for first, *others in _alike(conversions):
        yield f"{label:<8}  {replace(first, path=_group_path(first, *others))}"


def _group_path(first: FieldConversion, *others: FieldConversion) -> str:
    return f"{first.path} (and {_others(first, [*others])})" if others else first.path


def _count(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _alike(conversions: list[FieldConversion]) -> list[list[FieldConversion]]:
    groups: dict[tuple[str, str], list[FieldConversion]] = {}
    for each in conversions:
        name = each.path.partition("[")[0].rpartition(".")[2]
        groups.setdefault((name, each.explanation), []).append(each)
    return list(groups.values())


def _others(first: FieldConversion, others: list[FieldConversion]) -> str:
    """Return `db, redis`, or `2 more` if all entries belong to the service of the first."""
    own, *names = dict.fromkeys(_service(each) for each in (first, *others))
    if not names or not own:
        return f"{len(others)} more"
    return ", ".join(names[:4]) + (f" and {len(names) - 4} more" if len(names) > 4 else "")


def _service(conversion: FieldConversion) -> str:
    return conversion.path.partition(".")[2].partition(".")[0]
