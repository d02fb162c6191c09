"""`diegod simulate`: where work would go, on a cluster that is described, made up, or this one."""

import json
import sys
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.record.brain_view import read_rows, read_settings, rules_of
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import single, verb
from diegod.world.text_files import TextError, bounded, decoded, read_bytes

if TYPE_CHECKING:
    from diegod.scheduler.simulation.outcome import Outcome

app = single()

_REASONS_SHOWN = 5
_FILE_BYTES_MAX = 2**29


@verb(app, "simulate")
async def simulate(
    session: Session,
    file: Annotated[
        str | None,
        typer.Argument(metavar="[FILE|-]", help="Cells and work as JSON; -: standard input."),
    ] = None,
    from_cluster: Annotated[
        bool, typer.Option("--from-cluster", help="On this cluster, with the work of FILE beside.")
    ] = False,
    generate: Annotated[
        str | None,
        typer.Option("--generate", metavar="WORDS", help="cells=1000,instances=250000,seed=1"),
    ] = None,
    svg: Annotated[
        Path | None, typer.Option("--svg", metavar="FILE", help="Also draw what comes of it.")
    ] = None,
) -> None:
    """Tell where the scheduler would place work, and do nothing.

    The cluster is described in FILE, made up by --generate, or this one. What has no place is told
    with its reason.
    """
    if (generate is not None) + (file is not None or from_cluster) != 1:
        raise CliError("one of FILE, --from-cluster and --generate says what to simulate", USAGE)
    from diegod.node.plugins import load_all_plugins
    from diegod.scheduler.placement_plugins import filters_of, strategies_of
    from diegod.scheduler.simulation import outcome
    from diegod.scheduler.simulation.description import DescriptionError, read
    from diegod.scheduler.simulation.generated import generated

    plugins = load_all_plugins()
    strategies = strategies_of(plugins, session.clock)
    filters = filters_of(plugins, session.clock)
    try:
        if generate is not None:
            described = generated(generate)
        else:
            document = _document(file) if file else {}
            described = read(document, strategies)
    except DescriptionError as error:
        raise CliError("this can't be simulated", USAGE, error.problems) from None
    if from_cluster:
        if isinstance(document, dict) and (
            more := [k for k in document if k != "work" and document[k]]
        ):
            raise CliError(
                f"with --from-cluster, FILE has work alone: take {', '.join(more)} out", USAGE
            )
        async with session.client() as client:
            snapshot = await read_rows(client)
            brain = await read_settings(client)
        rules = rules_of(brain)
        began = session.clock.monotonic()
        found = outcome.of_cluster(snapshot, session.clock.wall(), described.work, rules)
    else:
        began = session.clock.monotonic()
        found = outcome.of_description(described, strategies, filters)
    seconds = session.clock.monotonic() - began
    if svg is not None:
        from diegod.scheduler.simulation.picture import svg as drawn

        svg.write_text(drawn(found), encoding="utf-8")
    _print(session, found, seconds)


def _document(file: str) -> object:
    try:
        if file == "-":
            content = bounded(sys.stdin.buffer.read(_FILE_BYTES_MAX + 1), _FILE_BYTES_MAX)
        else:
            content = read_bytes(Path(file), _FILE_BYTES_MAX)
        return json.loads(decoded(content), object_pairs_hook=_each_key_once)
    except TextError as error:
        raise CliError(f"{file}:{error.line} {error.message}", USAGE) from None
    except (ValueError, RecursionError) as error:
        raise CliError(f"{file} is not JSON ({error})", USAGE) from None


def _each_key_once(pairs: list[tuple[str, object]]) -> dict[str, object]:
    """Else the first would be lost without a word."""
    found = dict(pairs)
    if len(found) < len(pairs):
        key, _ = Counter(key for key, _ in pairs).most_common(1)[0]
        raise ValueError(f"an object has {json.dumps(key)} twice")
    return found


def _print(session: Session, found: "Outcome", seconds: float) -> None:
    if session.output in (Output.JSON, Output.YAML):
        (print_json if session.output is Output.JSON else print_yaml)(found.form(seconds))
        return
    if session.output is Output.NAME:
        for each in found.plan.placements:
            print(each.cell_id)
        return
    summary = found.summary()
    used = summary["memory_used_percent"]
    assert isinstance(used, dict)
    by_zone = summary["placed_by_zone"]
    assert isinstance(by_zone, dict)
    cells = "1 cell" if summary["cells"] == 1 else f"{summary['cells']} cells"
    print_fields(
        [
            ("placed", f"{summary['placed']} on {cells}, in {seconds:.2f} s"),
            ("by zone", ", ".join(f"{zone} {count}" for zone, count in by_zone.items())),
            ("memory used", f"{used['lowest']} to {used['highest']} % of a cell"),
            ("no place", str(summary["failed"])),
        ]
    )
    reasons = Counter(each.text for each in found.plan.refusals)
    for text, count in reasons.most_common(_REASONS_SHOWN):
        print(f"  {count} × {text}")
