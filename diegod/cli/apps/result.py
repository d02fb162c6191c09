"""Prints the result of a command that deploys an app, and the plan of a dry run."""

from collections.abc import Iterator
from dataclasses import asdict
from typing import TYPE_CHECKING

from diegod.cli.terminal.render import print_fields, print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.models.quantities import amount

if TYPE_CHECKING:
    from diegod.deploy.apps.dry_run import PushPlan
    from diegod.deploy.apps.result import DeployedApp


def print_result(session: Session, app: "DeployedApp") -> None:
    form = {
        "app": app.name,
        "domain": app.domain,
        "release": app.release,
        "image": app.image,
        "urls": app.urls,
        "expires_at": app.expires_at,
        "http_status": app.http_status,
    }
    if session.output is Output.JSON:
        print_json(form)
    elif session.output is Output.YAML:
        print_yaml(form)
    else:
        for line in [app.name] if session.output is Output.NAME else app.urls:
            print(line)


def print_plan(session: Session, plan: "PushPlan") -> None:
    if session.output in (Output.JSON, Output.YAML):
        (print_json if session.output is Output.JSON else print_yaml)(asdict(plan))
    elif session.output is Output.NAME:
        print(plan.app)
    else:
        print_fields(_plan_fields(plan))


def _plan_fields(plan: "PushPlan") -> Iterator[tuple[str, str]]:
    yield from {"app": plan.app, "builder": plan.builder, "reason": plan.reason}.items()
    yield "builds", plan.summary
    yield from ((f"{use} image", image) for use, image in plan.versions.items())
    yield "packages", " ".join(plan.system_packages)
    if plan.files:
        yield "upload", f"{plan.files} file{'s' * (plan.files > 1)} ({amount(plan.size_bytes)})"
    for name, command in plan.processes.items():
        yield "process", f"{name}: {command or 'the command of the image'}"
    yield "databases", " ".join(plan.databases)
    yield from (("note", note) for note in plan.notes)
