"""`diegod app env`: lists an app's variables, or changes them with a new release."""

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Annotated

import typer

from diegod.cli.apps.config_flags import (
    Allow5xxOption,
    SecretOption,
    SkipReleaseOption,
    UnsetOption,
)
from diegod.cli.apps.group import app
from diegod.cli.apps.result import print_result
from diegod.cli.definition.flags import environment
from diegod.cli.definition.secret_flags import secret_reference
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.cli.terminal.signals import cancelled_by_sigterm
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.changes import change_variables
from diegod.deploy.apps.naming import app_name
from diegod.deploy.lookup.apps import find_app, usable_release
from diegod.models.validation.field_rules import shortened
from diegod.v1.app_pb2 import AppConfig, BuildConfig
from diegod.views.tables import Column, RecordView


@dataclass(frozen=True)
class _Variable:
    name: str  # or the path of a secret's file
    value: str
    secret: str  # NAME/KEY
    scope: str  # "app" or "build"


_VIEW: RecordView[_Variable] = RecordView(
    columns=[
        Column("NAME", lambda row: row.name),
        Column("SCOPE", lambda row: row.scope),
        Column("VALUE", lambda row: f"(secret {row.secret})" if row.secret else row.value),
    ],
    name=lambda row: row.name,
    form=asdict,
    nothing="the app has no variables",
)


@verb(app, "env", finds_names=True)
async def env(
    session: Session,
    words: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[APP] [NAME=VALUE...]",
            help="Name of the app (default: the app of the current directory), and the variables "
            "to set.",
        ),
    ] = None,
    env_file: Annotated[
        list[Path] | None,
        typer.Option("--env-file", metavar="FILE", help="Set a file's variables (repeatable)."),
    ] = None,
    secret: SecretOption = None,
    unset: UnsetOption = None,
    no_release_command: SkipReleaseOption = False,
    allow_5xx: Allow5xxOption = False,
) -> None:
    """List or change an app's environment variables.

    A change creates a release with the same image, runs the release command, and replaces the
    instances without downtime. Values that a build writes into files need a push.

    Examples:
        # List the variables
        diegod app env shop

        # Set one variable, and remove another
        diegod app env shop LOG_LEVEL=debug --unset OLD_FLAG

        # Set a variable from a secret
        diegod app env shop --secret mail/key=MAIL_KEY
    """
    name, assignments = _split(words or [])
    given = AppConfig(
        environment_variables=environment(
            assignments, env_file or (), session.environ, session.say
        ),
        secrets=[secret_reference(each) for each in secret or ()],
    )
    async with client_for(session, "app", name) as client:
        if assignments or env_file or secret or unset:
            with cancelled_by_sigterm():
                result = await change_variables(
                    session,
                    client,
                    name,
                    given,
                    unset or (),
                    with_release_command=not no_release_command,
                    allow_5xx=allow_5xx,
                )
            if result is not None:
                print_result(session, result)
            return
        config = usable_release(await find_app(client, name)).config
    print_rows(session, _VIEW, [*_variables(config, "app"), *_variables(config.build, "build")])


def _split(words: list[str]) -> tuple[str, list[str]]:
    has_name = bool(words) and "=" not in words[0]
    assignments = words[1:] if has_name else words
    for word in assignments:
        if "=" not in word:
            raise CliError(
                f'"{shortened(word)}" is not NAME=VALUE. To remove it, use --unset', USAGE
            )
    return app_name(words[0] if has_name else ""), assignments


def _variables(config: AppConfig | BuildConfig, scope: str) -> Iterator[_Variable]:
    for name, value in sorted(config.environment_variables.items()):
        yield _Variable(name, value, "", scope)
    for each in config.secrets:
        source = f"{each.name}/{each.key}".removesuffix("/")
        yield _Variable(each.environment_variable or each.path, "", source, scope)
