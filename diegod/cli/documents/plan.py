"""`diegod plan FILE...`: shows what `diegod apply` would change."""

import shlex

from diegod.cli.definition.files import SpecFilesArgument
from diegod.cli.definition.plans import WOULD_CHANGE, ExitCodeOption, print_plans
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.documents.apply import plan_documents
from diegod.deploy.documents.files import read_documents
from diegod.deploy.documents.kinds import refuse

app = single()


@verb(app, "plan")
async def plan(
    session: Session,
    file: SpecFilesArgument,
    exit_code: ExitCodeOption = False,
) -> int:
    """Show what apply would change (dry run).

    Lists the changes in the order in which `diegod apply` would make them.

    Examples:
        # Fail a CI job if the cluster differs from the file
        diegod plan shop.yaml --exit-code
    """
    plans, obstacles = await plan_documents(session, read_documents(file))
    print_plans(session, plans, f"{session.cli} apply {shlex.join(file)}")
    refuse(plans, obstacles)
    return WOULD_CHANGE if exit_code and any(each.changes_something for each in plans) else 0
