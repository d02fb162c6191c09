"""`diegod plan`: shows what `diegod push` or `diegod apply` would change."""

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.apps.config_flags import ConfigFlags, DatabasesOption
from diegod.cli.apps.manifest_flags import ManifestFlags
from diegod.cli.apps.push import selected_targets
from diegod.cli.definition.plans import WOULD_CHANGE, ExitCodeOption, print_plans
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.verbs import WorkDomainOption, single, verb
from diegod.deploy.apps.manifest_file import is_manifest
from diegod.specs.plan import Plan

app = single()


@verb(app, "plan", finds_names=True, common="--exit-code --name -d -f --var --vars-file")
async def plan(
    session: Session,
    paths: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[DIR|FILE]...",
            help="An app's directory or manifest, or spec files, or - for stdin (default: the "
            "current directory).",
        ),
    ] = None,
    *,
    exit_code: ExitCodeOption = False,
    name: Annotated[
        str, typer.Option("--name", metavar="APP", help="Name of the app, as for push.")
    ] = "",
    domain: WorkDomainOption = None,
    databases: DatabasesOption = None,
    config_flags: ConfigFlags,
    manifest_flags: ManifestFlags,
) -> int:
    """Show what push or apply would change.

    For an app, it compares the source and the manifest with the running app. It separately lists
    the manual changes that a push retains. It prints no value of a variable or a secret. For spec
    files, it lists the changes in the order in which `diegod apply` would make them.

    Examples:
        # Compare the app in the current directory with the cluster
        diegod plan

        # Fail a CI job if the cluster differs from the file
        diegod plan shop.yaml --exit-code
    """
    first, *others = paths = paths or ["."]
    directory, config = Path(first), config_flags.config(session)
    if not others and not manifest_flags.manifest and is_manifest(directory):
        directory, manifest_flags = directory.parent, replace(manifest_flags, manifest=directory)
    if not others and (directory.is_dir() or directory.suffix in (".jar", ".war")):
        from diegod.deploy.apps.planning import plan_app  # slow to import
        from diegod.deploy.apps.push_inputs import PushOptions

        options = PushOptions(
            flags=config, unset=config_flags.unset or (), databases=databases or ()
        )
        targets = selected_targets(session, directory, name, config_flags, manifest_flags)
        async with session.client() as client:
            plans = [x for each in targets for x in await plan_app(session, client, each, options)]
        print_plans(session, plans, f"{session.cli} push, with the same directory and options")
    elif (
        name
        or domain
        or databases
        or config.ByteSize()
        or config_flags.unset
        or manifest_flags != ManifestFlags()
    ):
        raise CliError("the options of push apply only to one app's directory or manifest", USAGE)
    else:
        plans = await _plan_files(session, paths)
    return WOULD_CHANGE if exit_code and any(each.changes_something for each in plans) else 0


async def _plan_files(session: Session, files: list[str]) -> list[Plan]:
    from diegod.deploy.documents.apply import plan_documents  # slow to import
    from diegod.deploy.documents.files import read_documents
    from diegod.deploy.documents.kinds import refuse

    plans, obstacles = await plan_documents(session, read_documents(files))
    print_plans(session, plans, f"{session.cli} apply {shlex.join(files)}")
    refuse(plans, obstacles)
    return plans
