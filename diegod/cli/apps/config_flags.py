"""The flags of `diegod push` and `diegod app env` that become part of a release's configuration."""

import sys
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Annotated, ClassVar

import typer

from diegod.cli.definition.flags import EnvironmentFlags, environment, memory_of
from diegod.cli.definition.mount_flags import parse_mount
from diegod.cli.definition.secret_flags import secret_reference
from diegod.cli.terminal.durations import duration_ms
from diegod.cli.terminal.errors import USAGE, CliError
from diegod.cli.terminal.session import Session
from diegod.models import limits
from diegod.models.network.routes import convert_to_ascii
from diegod.specs import route_syntax
from diegod.specs.apps.procfile import WEB
from diegod.v1.app_pb2 import AppConfig, AppProcess, BuildConfig

if TYPE_CHECKING:
    from diegod.deploy.apps.builder_grant import GrantConsent

SecretOption = Annotated[
    list[str] | None,
    typer.Option(
        "--secret",
        metavar="NAME/KEY=ENV|PATH",
        help="Provide a secret to the app's processes, as a variable or as a file (repeatable).",
    ),
]
UnsetOption = Annotated[
    list[str] | None,
    typer.Option(
        "--unset",
        metavar="ENV|PATH",
        help="Remove a variable or secret from the app and from its builds (repeatable).",
    ),
]
SkipReleaseOption = Annotated[
    bool, typer.Option("--no-release-command", help="Do not run the Procfile's release command.")
]
Allow5xxOption = Annotated[
    bool,
    typer.Option(
        "--allow-5xx",
        help="Deploy even if the new release responds with a server error, such as a maintenance "
        "page.",
    ),
]
DatabasesOption = Annotated[
    list[str] | None,
    typer.Option(
        "--db",
        metavar="NAME[=ENV][:SCHEME]",
        help="Bind a database (repeatable). Its URL is in DATABASE_URL, REDIS_URL, or ENV. "
        "SCHEME is that of the URL, such as postgres. See `diegod db create`.",
    ),
]
NoCacheOption = Annotated[
    bool, typer.Option("--no-cache", help="Empty the app's dependency cache before the build.")
]
GrantOption = Annotated[
    bool,
    typer.Option(
        "--grant",
        help="Let a cell build the domain's Dockerfiles, if none does. Needs an admin (default: "
        "ask on a terminal).",
    ),
]


def grant_answer(grant: bool) -> "GrantConsent | None":
    from diegod.deploy.apps.builder_grant import GrantConsent  # slow to import

    if grant:
        return GrantConsent()
    return GrantConsent(partial(typer.confirm, err=True)) if sys.stdin.isatty() else None


@dataclass(frozen=True)
class WebFlags:
    heading: ClassVar = "Web process"

    replicas: Annotated[
        int | None,
        typer.Option(
            "-n",
            "--replicas",
            metavar="N",
            min=0,
            max=limits.INSTANCES_MAX,
            help="Number of web instances (default: unchanged, or 1).",
        ),
    ] = None
    memory: Annotated[
        str,
        typer.Option(
            "-m",
            "--memory",
            metavar="SIZE",
            help="Memory limit and reservation of each web instance, in MB or with a unit, such as "
            "1g (default: unchanged, or a limit of 512).",
        ),
    ] = ""
    check_path: Annotated[
        str,
        typer.Option(
            "--check-path",
            metavar="PATH",
            help="Check the health of web instances with HTTP requests for this path "
            "(default: check that the port is open).",
        ),
    ] = ""
    route: Annotated[
        list[str] | None,
        typer.Option(
            "--route",
            metavar="HOST[/PATH]",
            help="Route requests for this host name to the app (repeatable). Replaces the routes "
            "of earlier pushes.",
        ),
    ] = None
    no_route: Annotated[
        bool, typer.Option("--no-route", help="Remove the app's routes, and add no default route.")
    ] = False

    def apply(self, config: AppConfig) -> None:
        web = AppProcess(type=WEB, instances=self.replicas)
        if self.memory:
            web.memory_mb = memory_of(self.memory)
        if self.check_path:
            web.health_check, web.health_check_path = AppProcess.HTTP, self.check_path
        if web != AppProcess(type=WEB):
            config.processes.append(web)
        if self.route and self.no_route:
            raise CliError("--route cannot be used with --no-route", USAGE)
        config.no_route = self.no_route
        for text in self.route or ():
            try:
                config.routes.http.append(route_syntax.route(text))
            except ValueError as error:
                raise CliError(f"--route: {error}", USAGE) from None
        convert_to_ascii(config.routes)


@dataclass(frozen=True)
class BuildFlags:
    heading: ClassVar = "Build"

    builder: Annotated[
        str,
        typer.Option(
            "--builder",
            metavar="NAME",
            help="Builder to use: python, node, go, java, ruby, php, rust, static, dockerfile or a "
            "plugin. auto detects it again (default: unchanged, or auto).",
        ),
    ] = ""
    base_image: Annotated[
        str,
        typer.Option(
            "--base-image",
            metavar="IMAGE",
            help="Image to build on. auto is the builder's image (default: unchanged, or auto).",
        ),
    ] = ""
    build_env: Annotated[
        list[str] | None,
        typer.Option(
            "--build-env",
            metavar="NAME=VALUE",
            help="Set a variable only for builds, or an ARG of a Dockerfile (repeatable).",
        ),
    ] = None
    build_secret: Annotated[
        list[str] | None,
        typer.Option(
            "--build-secret",
            metavar="NAME/KEY=ENV|PATH",
            help="Provide a secret only to builds (repeatable). It reaches neither the image nor "
            "the log.",
        ),
    ] = None
    build_db: Annotated[
        bool | None,
        typer.Option(
            "--build-db/--no-build-db",
            help="Give builds the variables of the app's databases. A preview gets its own "
            "(default: unchanged, or no).",
        ),
    ] = None
    build_memory: Annotated[
        str,
        typer.Option(
            "--build-memory",
            metavar="SIZE",
            help="Memory limit of builds, in MB or with a unit (default: unchanged, or 1024, "
            "or two thirds of a small cell).",
        ),
    ] = ""
    build_timeout: Annotated[
        str,
        typer.Option(
            "--build-timeout",
            metavar="DURATION",
            help="Time limit of builds (default: unchanged, or 30m).",
        ),
    ] = ""

    def apply(self, build: BuildConfig, session: Session) -> None:
        build.builder, build.base_image = self.builder, self.base_image
        build.environment_variables.update(
            environment(self.build_env or (), (), session.environ, session.say, "--build-env")
        )
        build.secrets.extend(secret_reference(x, "--build-secret") for x in self.build_secret or ())
        if self.build_db is not None:
            build.uses_databases = self.build_db
        if self.build_memory:
            build.memory_mb = memory_of(self.build_memory, "--build-memory")
        if self.build_timeout:
            build.timeout_ms = duration_ms("--build-timeout", self.build_timeout)


@dataclass(frozen=True, kw_only=True)
class ConfigFlags:
    variables: EnvironmentFlags
    secret: SecretOption = None
    volume: Annotated[
        list[str] | None,
        typer.Option(
            "-v",
            "--volume",
            metavar="VOLUME:/PATH[:ro]",
            help="Mount a volume in all processes and commands of the app (repeatable). It is "
            "created if it does not exist.",
        ),
    ] = None
    unset: Annotated[
        list[str] | None,
        typer.Option(
            "--unset",
            metavar="ENV|PATH",
            help="Remove a variable, a secret or the mount of a volume (repeatable). The value web "
            "allows a Procfile to remove the web process.",
        ),
    ] = None
    backend: Annotated[
        str,
        typer.Option(
            "--backend",
            metavar="NAME",
            help="Container backend of the app's processes and commands, such as gvisor. Builds do "
            "not use it. auto removes the choice (default: unchanged).",
        ),
    ] = ""
    web: WebFlags
    build: BuildFlags

    def config(self, session: Session) -> AppConfig:
        """Return a configuration with only the fields that were specified."""
        given, files = self.variables.env or (), self.variables.env_file or ()
        config = AppConfig(
            environment_variables=environment(given, files, session.environ, session.say),
            secrets=[secret_reference(each) for each in self.secret or ()],
            backend=self.backend,
        )
        for text in self.volume or ():
            config.volumes.append(mount := parse_mount(text))
            if not mount.volume:
                raise CliError(
                    f'-v: "{text}" does not name a volume, as uploads:/app/media does', USAGE
                )
        self.web.apply(config)
        self.build.apply(config.build, session)
        if not config.build.ByteSize():
            config.ClearField("build")
        return config
