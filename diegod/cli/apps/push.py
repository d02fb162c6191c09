"""`diegod push`: builds a source directory on the cluster and deploys the result."""

import asyncio
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.apps.config_flags import (
    Allow5xxOption,
    ConfigFlags,
    DatabasesOption,
    GrantOption,
    NoCacheOption,
    SkipReleaseOption,
    grant_answer,
)
from diegod.cli.apps.manifest_flags import ManifestFlags
from diegod.cli.apps.result import print_plan, print_result
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import WorkDomainOption, single, verb
from diegod.deploy.apps.targets import PushTarget, push_targets
from diegod.models import limits
from diegod.models.hints.units import number_for

app = single()


@verb(app, "push", finds_names=True, common="--name -d --db -e --secret -v --route -n -m --dry-run")
async def push(
    session: Session,
    directory: Annotated[
        Path | None,
        typer.Argument(
            metavar="[DIR]",
            help="Source directory, or an executable jar (default: the current directory).",
        ),
    ] = None,
    *,
    name: Annotated[
        str,
        typer.Option(
            "--name",
            metavar="APP",
            help="Name of the app (default: the name in manifest.yml, or the name of DIR). Only "
            "with --name can a push replace the app of another project.",
        ),
    ] = "",
    domain: WorkDomainOption = None,
    databases: DatabasesOption = None,
    config_flags: ConfigFlags,
    no_cache: NoCacheOption = False,
    grant: GrantOption = False,
    dry_run: Annotated[
        bool,
        typer.Option(
            "--dry-run",
            help="Print how a new app would be built and run, without a cluster or an upload.",
        ),
    ] = False,
    no_release_command: SkipReleaseOption = False,
    allow_5xx: Allow5xxOption = False,
    manifest_flags: ManifestFlags,
    expires: Annotated[
        str,
        typer.Option(
            "--expires",
            metavar="DURATION",
            help="Remove the app automatically after this time, such as 3d. Requires --name "
            "(default: unchanged, or never).",
        ),
    ] = "",
) -> None:
    """Build and deploy an app from its source code.

    Uploads the directory, builds an image on the cluster, runs the Procfile's release command, and
    replaces the app's instances without downtime. It then prints the app's URL. If a step fails,
    the app stays on the previous release.

    Python, Node.js, Go, Java, Ruby, PHP, Rust, static sites and Dockerfiles are detected. Later
    pushes retain the builder, variables, secrets, databases, volumes, sizes, routes and build
    settings.

    Examples:
        # Deploy the current directory
        diegod push

        # Deploy with a database, a host name and two instances
        diegod push -d shop --db shop-db --route shop.example.com -n 2

        # Deploy a preview that is removed after three days
        diegod push --name pr-42 --expires 3d
    """
    # --help does not need the builders.
    from diegod.deploy.apps.database_requests import requested_bindings
    from diegod.deploy.apps.dry_run import plan_push
    from diegod.deploy.apps.push_inputs import PushOptions
    from diegod.deploy.apps.pushing import push_app
    from diegod.deploy.apps.url_check import url_warnings

    options = PushOptions(
        flags=config_flags.config(session),
        unset=config_flags.unset or (),
        databases=databases or (),
        expires_in_ms=_expiry_ms(expires, name),
        no_cache=no_cache,
        with_release_command=not no_release_command,
        allow_5xx=allow_5xx,
        grant=grant_answer(grant),
    )
    targets = selected_targets(session, directory or Path(), name, config_flags, manifest_flags)
    if dry_run:
        for target in targets:
            expiring = bool(options.expires_in_ms)
            is_preview = target.is_renamed or expiring
            bindings = requested_bindings(
                session, options.databases, target.services, is_preview=is_preview
            )
            plan = plan_push(target, options.flags, options.unset, bindings, expires=expiring)
            print_plan(session, plan)
        return
    async with client_for(session, "app", *(each.name for each in targets)) as client:
        for target in targets:
            with cancelled_by_sigterm():
                result = await push_app(session, client, target, options)
            check = partial(url_warnings, result.urls, result.http_status, session.clock)
            for warning in await asyncio.to_thread(check):
                session.warn(warning)
            print_result(session, result)


def selected_targets(
    session: Session,
    directory: Path,
    name: str,
    config_flags: ConfigFlags,
    manifest_flags: ManifestFlags,
) -> list[PushTarget]:
    private = (*(config_flags.variables.env_file or ()), *(manifest_flags.vars_file or ()))
    targets = [
        replace(each, private_files=(*each.private_files, *private))
        for each in push_targets(session, directory, name, manifest_flags.options())
    ]
    if len(targets) > 1 and config_flags.web.route:
        raise CliError("--route applies to one application. Select it with --name", USAGE)
    if len(targets) > 1 and config_flags.volume:
        raise CliError("-v applies to one application. Select it with --name", USAGE)
    return targets


def _expiry_ms(text: str, name: str) -> int | None:
    if text in ("", "never"):
        return 0 if text else None
    duration_ms = number_for("_ms", text)
    if duration_ms is None or duration_ms > limits.APP_EXPIRY_MS_MAX:
        days = limits.APP_EXPIRY_MS_MAX // limits.DAY_MS
        raise CliError(f'--expires: "{text}" is neither a duration up to {days}d nor never', USAGE)
    if not name:
        raise CliError("--expires requires --name, so that it cannot remove the wrong app", USAGE)
    return duration_ms
