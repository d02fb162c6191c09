"""Validates a change to any cluster-wide setting: a key of `diegod.toml`, or one such as `grants`.

Pure. The command line and the BBS both use it.
"""

from collections.abc import Iterator, Sequence

from diegod.config.cluster_keys import cluster_key, is_file_only, is_within, key_names
from diegod.models.errors import Problem
from diegod.models.hints.did_you_mean import closest
from diegod.models.settings import keys
from diegod.models.validation.field_rules import shortened


def key_problems(key: str) -> Iterator[Problem]:
    if cluster_key(key) or keys.declared_key(key):
        return
    names = [*keys.KEYS, *key_names()]
    related = [each for each in names if is_within(each, key) or each.endswith(f".{key}")]
    if is_file_only(key):
        hint = "Set it in diegod.toml on each machine"
    elif near := " or ".join(related) or closest(key, names):
        hint = f"Did you mean {near}?"
    else:
        hint = f"The keys are {', '.join(names)}"
    yield Problem("key", f'"{shortened(key)}" is not a cluster setting. {hint}')


def change_problems(
    key: str, domain: str, cell_ids: Sequence[str], values: Sequence[str], *, is_set: bool
) -> Iterator[Problem]:
    """Validate a request to set a key, or to unset it."""
    if keys.declared_key(key):
        yield from keys.declared_key_problems(key, domain, cell_ids, values, is_set=is_set)
        return
    if (declared := cluster_key(key)) is None:
        yield from key_problems(key)
        return
    if domain:
        yield Problem("domain", f"does not apply to {key}")
    if cell_ids:
        yield Problem("cell_ids", f"does not apply to {key}: set it in that machine's diegod.toml")
    if is_set and not values:
        yield Problem("values", "is required")
    elif is_set:
        try:
            declared.encode(values)
        except ValueError as error:
            yield Problem("", f"{key}: {error}")
    elif values:
        yield Problem("values", f"does not apply to {key}: omit it, or set the remaining values")
