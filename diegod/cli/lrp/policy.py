"""Applies the rolling update flags of `lrp run` and `lrp update`."""

import re
from dataclasses import dataclass
from typing import Annotated, ClassVar

import typer

from diegod.cli.terminal.durations import duration_option
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.models.definitions.rows import lrp_row
from diegod.models.lifecycle.retirement import ignored_start_first
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy


@dataclass(frozen=True)
class UpdatePolicyFlags:
    heading: ClassVar = "Rolling updates"

    max_in_flight: Annotated[
        int | None,
        typer.Option(
            "--max-in-flight",
            metavar="N",
            min=1,
            help="Number of instances that a rolling update replaces at a time (default: 1).",
        ),
    ] = None
    max_unavailable: Annotated[
        int | None,
        typer.Option(
            "--max-unavailable",
            metavar="N",
            min=0,
            help="Number of instances that may be unavailable during a rolling update "
            "(default: 0, or 1 with --order stop-first).",
        ),
    ] = None
    canaries: Annotated[
        int | None,
        typer.Option(
            "--canaries",
            metavar="N",
            min=0,
            help="Update this many instances first, then wait for `lrp promote` (default: 0).",
        ),
    ] = None
    canary_percent: Annotated[
        str,
        typer.Option(
            "--canary-percent",
            metavar="PERCENT",
            help="Percentage of routed requests that the canaries receive, from 0 to 100. It can "
            "be changed while they wait. With off, all instances receive equal shares (default: "
            "off).",
        ),
    ] = ""
    min_healthy_ms: Annotated[
        int | None,
        duration_option(
            "--min-healthy",
            "Time that a new instance must stay healthy before a rolling update continues "
            "(default: 5s).",
            unit="ms",
        ),
    ] = None
    order: Annotated[
        str,
        typer.Option(
            "--order",
            metavar="ORDER",
            help="Rolling update order: start-first (default) starts the new instance before it "
            "stops the old one, unless it writes to a volume or has a fixed host port; stop-first "
            "stops the old one first.",
        ),
    ] = ""
    on_failure: Annotated[
        str,
        typer.Option(
            "--on-failure",
            metavar="ACTION",
            help="Action when a rolling update fails: rollback (default) or pause.",
        ),
    ] = ""
    allow_standbys: Annotated[
        bool | None,
        typer.Option(
            "--allow-standbys/--no-allow-standbys",
            help="Let updates and drains accept healthy instances that are not ready, if at least "
            "one instance is ready. Use it for a primary with standbys (default: off).",
        ),
    ] = None

    def report_ignored(self, definition: LrpDefinition, session: Session) -> None:
        """The definition must be valid."""
        is_asked = self.order and definition.update.order == UpdatePolicy.START_FIRST
        if is_asked and (note := ignored_start_first(lrp_row(definition))):
            session.say(f"note: --order start-first {note}")

    def apply(self, definition: LrpDefinition) -> None:
        policy = definition.update
        if self.order:
            name = _named("--order", self.order, UpdatePolicy.Order.keys())
            policy.order = UpdatePolicy.Order.Value(name)
            policy.ClearField("max_unavailable")  # its default depends on the order
        if self.on_failure:
            name = _named("--on-failure", self.on_failure, UpdatePolicy.OnFailure.keys())
            policy.on_failure = UpdatePolicy.OnFailure.Value(name)
        if self.allow_standbys is not None:
            policy.allow_standbys = self.allow_standbys
        policy.MergeFrom(
            UpdatePolicy(
                max_in_flight=self.max_in_flight,
                max_unavailable=self.max_unavailable,
                canaries=self.canaries,
                min_healthy_ms=self.min_healthy_ms,
            )
        )
        if self.canary_percent == "off" or self.canaries == 0:
            policy.ClearField("canary_percent")
        if self.canary_percent not in ("", "off"):
            policy.canary_percent = _percent(self.canary_percent)
        if not policy.ByteSize():
            definition.ClearField("update")


def _percent(given: str) -> int:
    number = given.removesuffix("%")
    if not re.fullmatch(r"[0-9]{1,2}|100", number):
        raise CliError(
            f'--canary-percent: "{given}" is neither a whole number from 0 to 100 nor off', USAGE
        )
    return int(number)


def _named(flag: str, given: str, names: list[str]) -> str:
    """Convert a flag's value to an enum name: `start-first` becomes START_FIRST."""
    name = given.upper().replace("-", "_")
    if name not in names:
        known = " nor ".join(each.lower().replace("_", "-") for each in names)
        raise CliError(f'{flag}: "{given}" is neither {known}', USAGE)
    return name
