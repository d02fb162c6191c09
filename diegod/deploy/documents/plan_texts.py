"""Describes a plan as lines of text. Pure."""

from collections.abc import Iterator, Sequence

from diegod.specs.compose.networking.route_tags import ROUTES_TAG
from diegod.specs.plan import Action, InstanceStep, Plan, PlanStep
from diegod.status.workload_texts import instances_text


def plan_lines(plan: Plan) -> Iterator[str]:
    """Format a plan: the headline, the changes, each instance's step, and the notes."""
    yield f"{plan.name}: {_headline(plan)}"
    if plan.changes_something:
        # These tags contain only digests. They are listed if nothing else explains the update.
        readable = [x for x in plan.changes if not x.path.startswith(f"metric_tags.{ROUTES_TAG}")]
        for change in readable or plan.changes:
            if plan.action is Action.CREATE:
                yield f"  {change.path}: {change.new}"
            else:
                yield f"  {change}"
    for step in plan.steps:
        yield f"  {_step_line(plan.name, step)}"
    for note in plan.notes:
        yield f"  {note}"
    if plan.retained:
        yield f"{plan.name}: manual changes that a push retains"
    for each in plan.retained:
        yield f"  {each.path}: {each.new or '(none)'}, instead of {each.old or '(none)'}"


def _headline(plan: Plan) -> str:
    if not plan.changes_something:
        return "no change"
    if plan.kind != "lrp":
        return f"{plan.kind}, {plan.action.value}"
    counted = ", ".join(_counted(plan.steps))
    version = f", version {plan.version}" if plan.action is not Action.SCALE else ""
    return f"{plan.action.value}{version}: {counted or 'no instance replaced'}"


def _counted(steps: Sequence[InstanceStep]) -> Iterator[str]:
    """Summarize the steps, such as `2 instances replaced, 1 instance created`."""
    words = {PlanStep.CREATED: "created", PlanStep.STOPPED: "stopped"}
    counts: dict[str, int] = {}
    for each in steps:
        word = words.get(each.step, "replaced")
        counts[word] = counts.get(word, 0) + 1
    for word in ("replaced", "created", "stopped"):
        if word in counts:
            yield f"{instances_text(counts[word])} {word}"


def _step_line(name: str, step: InstanceStep) -> str:
    where = f"  ({step.state} on {step.cell_id})" if step.cell_id else ""
    if step.state and not step.cell_id:
        where = f"  ({step.state})"
    return f"{name}/{step.index}  {step.step.value}{where}"
