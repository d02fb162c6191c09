"""Prints plans as text or as one object each, and fails the command if apply would be rejected."""

from collections.abc import Sequence
from typing import Annotated, Any

import typer

from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.deploy.documents.plan_texts import plan_lines
from diegod.models.hints.printable import one_line
from diegod.specs.plan import Plan
from diegod.views.tables import RecordView

#: The exit status of `plan --exit-code` if something would change.
WOULD_CHANGE = 10
ExitCodeOption = Annotated[
    bool,
    typer.Option("--exit-code", help=f"Exit with status {WOULD_CHANGE} if something would change."),
]


def print_plans(session: Session, plans: Sequence[Plan], apply: str) -> None:
    """Print the plans. `apply` is the command line that would apply them."""
    if session.output not in (Output.TABLE, Output.WIDE):
        print_rows(session, _VIEW, list(plans))
        return
    for plan in plans:
        if not plan.refusal:
            for line in plan_lines(plan):
                print(one_line(line) if not line.startswith("  ") else f"  {one_line(line)}")
    if any(plan.refusal for plan in plans) or not any(plan.changes_something for plan in plans):
        return
    session.say(f"\nTo apply this plan, run: {apply}")


def _form(plan: Plan) -> dict[str, Any]:
    retained = [{"path": c.path, "value": c.new, "declared": c.old} for c in plan.retained]
    return {
        "kind": plan.kind,
        "name": plan.name,
        "action": plan.action.value,
        "revision": plan.revision,
        "version": plan.version,
        "changes": [{"path": c.path, "old": c.old, "new": c.new} for c in plan.changes],
        "instances": [
            {
                "index": each.index,
                "step": each.step.name,
                "state": each.state or None,
                "cell_id": each.cell_id or None,
            }
            for each in plan.steps
        ],
        "notes": list(plan.notes),
        "refusal": plan.refusal,
    } | ({"retained": retained} if plan.kind == "app" else {})


_VIEW: RecordView[Plan] = RecordView(columns=[], name=lambda plan: plan.name, form=_form)
