"""`diegod plan FILE...`: shows what `diegod apply` would change."""

from diegod.cli.definition.files import SpecFilesArgument
from diegod.cli.definition.plans import WOULD_CHANGE, ExitCodeOption, print_plans
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import single, verb
from diegod.deploy.checks.grants import grant_obstacles
from diegod.deploy.documents.files import read_documents
from diegod.deploy.documents.job_records import without_succeeded
from diegod.deploy.documents.kinds import ordered, plans_of, refuse
from diegod.deploy.documents.volumes import volume_obstacles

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
    documents = ordered(read_documents(file))
    async with session.client() as client:
        documents = await without_succeeded(session, client, documents)
        plans = await plans_of(session, client, documents)
        obstacles = await grant_obstacles(client, documents)
        obstacles += await volume_obstacles(client, documents)
    print_plans(session, plans, f"diegod apply {' '.join(file)}", can_name_revision=False)
    refuse(plans, obstacles)
    return WOULD_CHANGE if exit_code and any(each.changes_something for each in plans) else 0
