"""Deploys a project for a command, and prints the result."""

import shlex
from dataclasses import replace

from diegod.cli.definition.plans import print_plans
from diegod.cli.lrp.group import print_changed
from diegod.cli.terminal.session import Output, Session
from diegod.deploy.compose.deployment import DeployOptions, deploy_project
from diegod.specs.compose.project import ComposeProject


async def deploy_and_print(
    session: Session, project: ComposeProject, options: DeployOptions
) -> None:
    options = replace(options, every_field=session.output is Output.WIDE)
    result = await deploy_project(session, project, options)
    if options.dry_run:
        words = (each for each in session.invocation.arguments if each != "--dry-run")
        print_plans(session, result.plans, shlex.join(["diegod", *words]))
    else:
        print_changed(session, [*result.lrps])
