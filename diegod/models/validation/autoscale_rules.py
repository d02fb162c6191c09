"""Validates the autoscaling policy (`autoscale`) of an LRP.

A policy that could never add an instance is rejected too. The brain makes the scaling decisions.
"""

from collections.abc import Iterator

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.definition_pb2 import AutoscalePolicy, LrpDefinition


def autoscale_policy(path: str, lrp: LrpDefinition) -> Iterator[Problem]:
    if not lrp.HasField("autoscale"):
        return
    if lrp.mode == LrpDefinition.GLOBAL:
        yield Problem(path, "cannot be used with mode GLOBAL, which runs one instance per cell")
        return
    yield from _bounds(path, lrp.autoscale)
    yield from _targets(path, lrp)
    for name in ("scale_up_window_ms", "scale_down_window_ms"):
        if lrp.autoscale.HasField(name):
            lowest, highest = limits.AUTOSCALE_WINDOW_MS_MIN, limits.AUTOSCALE_WINDOW_MS_MAX
            yield from rules.between(
                f"{path}.{name}", getattr(lrp.autoscale, name), lowest, highest
            )


def _bounds(path: str, policy: AutoscalePolicy) -> Iterator[Problem]:
    if policy.HasField("min") and not policy.min:
        yield Problem(f"{path}.min", "must be at least 1: autoscaling does not scale to zero")
    if not policy.max:
        yield Problem(f"{path}.max", "is required (--max-instances)")
        return
    yield from rules.between(f"{path}.max", policy.max, 1, limits.INSTANCES_MAX)
    if policy.min > policy.max:
        yield Problem(f"{path}.min", f"{policy.min} must not exceed {path}.max ({policy.max})")


def _targets(path: str, lrp: LrpDefinition) -> Iterator[Problem]:
    cpu_percent, rate = lrp.autoscale.cpu_percent, lrp.autoscale.requests_per_second
    if not cpu_percent and not rate:
        yield Problem(
            path,
            "needs a target: cpu_percent (--target-cpu), requests_per_second (--target-rps) "
            "or both",
        )
    yield from rules.between(f"{path}.cpu_percent", cpu_percent, 0, limits.CPU_PERCENT_MAX)
    limit = lrp.container.cpu_percent
    highest = limit * limits.AUTOSCALE_CPU_PERCENT_OF_LIMIT_MAX // 100
    if limit and cpu_percent > highest:
        yield Problem(
            f"{path}.cpu_percent",
            f"must be at most {highest}: instances are limited to {limit}% of one CPU "
            "(container.cpu_percent), so they could not exceed the target enough to scale up",
        )
    lowest_rate, highest_rate = limits.AUTOSCALE_RATE_MIN, limits.AUTOSCALE_RATE_MAX
    if rate and not lowest_rate <= rate <= highest_rate:
        yield Problem(
            f"{path}.requests_per_second", f"{rate:g} is not within {lowest_rate}–{highest_rate}"
        )
    elif rate and not lrp.ports:
        yield Problem(
            f"{path}.requests_per_second",
            "requires `ports`: only requests through a route or to the service are counted",
        )
