"""`diegod export compose`: prints LRPs as a Compose file, for use with Docker."""

from typing import Annotated

import typer

from diegod.cli.terminal.errors import NOT_FOUND, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import DomainOption, command_group, verb
from diegod.deploy.documents.volumes import stored_volumes
from diegod.deploy.lookup.workloads import find_lrp
from diegod.models.lifecycle.dependencies import latest_instances
from diegod.specs.compose.exporting import exported

app = command_group("Export LRPs in the format of another tool.")


@verb(app, "compose", finds_names=True)
async def compose(
    session: Session,
    names: Annotated[
        list[str] | None, typer.Argument(metavar="[NAME]", help="LRPs to export (default: all).")
    ] = None,
    domain: DomainOption = None,
) -> None:
    """Print LRPs as a Compose file.

    Settings that Compose cannot express are reported on stderr. The file includes environment
    variables, as `diegod lrp show -o yaml` does, but not the values of secrets.

    Examples:
        # Export the LRPs of one domain
        diegod export compose -d shop > compose.yaml
    """
    async with session.client() as client:
        listed = await client.lrps.list(domain=session.domain(domain)) if not names else []
        replies = [await find_lrp(client, ref) for ref in names or ()]
        replies += [await client.lrps.get(lrp.process_guid) for lrp in listed if not lrp.removing]
        isolated = {
            each.domain.domain
            for each in await client.domains.list()
            if each.domain.isolated or each.domain.confined or each.domain.allow_rules
        }
        has_volumes = any(reply.desired_lrp.needs.volumes for reply in replies)
        volumes = await stored_volumes(client) if has_volumes else {}
    found = [reply.desired_lrp for reply in replies]
    if not found:
        raise CliError("no LRPs to export", NOT_FOUND)
    for lrp in found:
        lrp.definition.instances = latest_instances(lrp)  # the current scale
    text, notes = exported([lrp.definition for lrp in found], volumes.values())
    for note in notes:
        session.say(note)
    for name in sorted(isolated.intersection(lrp.domain for lrp in found)):
        session.say(f"domain {name}: its isolation and allow rules are not exported")
    print(text, end="")
