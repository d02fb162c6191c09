"""`diegod plugin …`: lists, shows, tests and creates plugins of every kind."""

import json
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from diegod.cli.machine import plugin_install
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, USAGE, CliError
from diegod.cli.terminal.render import print_fields, print_row, print_rows
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import command_group, verb
from diegod.models.hints.did_you_mean import closest
from diegod.plugins import PluginEntry
from diegod.views.tables import Column, RecordView

if TYPE_CHECKING:
    from diegod.plugins.registry import Plugins

app = command_group(
    """Install, list, test and create plugins.

    Plugins provide container backends, health checks, placement strategies and filters, volume
    drivers, route emitters and builders.
    """
)

NameArgument = Annotated[
    str, typer.Argument(metavar="NAME", help="Plugin name, as shown by diegod plugin ls.")
]
KindOption = Annotated[
    str,
    typer.Option(
        "--kind", metavar="KIND", help="Plugin kind. Required if several plugins have this name."
    ),
]
SettingOption = Annotated[
    list[str] | None,
    typer.Option(
        metavar="KEY=VALUE",
        help="Plugin setting, as in diegod.toml (repeatable). VALUE is JSON or plain text. Write "
        "a.b for a nested key.",
    ),
]
NewKindArgument = Annotated[
    str,
    typer.Argument(
        metavar="KIND",
        help="Plugin kind: backend, check, strategy, filter, volume-driver, route-emitter, builder "
        "or database-engine.",
    ),
]
NewNameArgument = Annotated[str, typer.Argument(metavar="NAME", help="Name of the new plugin.")]
DirectoryOption = Annotated[
    Path | None,
    typer.Option("--directory", metavar="DIR", help="Output directory (default: diegod-NAME)."),
]


def _form(entry: PluginEntry) -> dict[str, object]:
    return {
        "kind": entry.kind,
        "name": entry.name,
        "state": str(entry.state),
        "reason": entry.reason,
        "distribution": entry.source.distribution,
        "version": entry.source.version,
        "interface_version": entry.record.interface_version if entry.record else None,
        "file": entry.source.file,
    }


_VIEW: RecordView[PluginEntry] = RecordView(
    columns=[
        Column("KIND", lambda entry: entry.kind),
        Column("NAME", lambda entry: entry.name),
        Column("STATE", lambda entry: str(entry.state)),
        Column("FROM", lambda entry: str(entry.source)),
        Column("ABOUT", lambda e: e.reason or (e.record.description if e.record else "")),
        Column(
            "INTERFACE", lambda e: str(e.record.interface_version) if e.record else "", wide=True
        ),
        Column("FILE", lambda entry: entry.source.file, wide=True),
    ],
    name=lambda entry: f"{entry.kind}/{entry.name}",
    form=_form,
    nothing="no plugins",
)


verb(app, "install")(plugin_install.install)
verb(app, "rm", aliases=["uninstall"])(plugin_install.remove)
verb(app, "status")(plugin_install.status)


@verb(app, "ls", aliases=["list"])
def ls(session: Session) -> None:
    """List the plugins on this computer.

    For the cluster's machines, use diegod plugin status and diegod plugin install. Elsewhere,
    install a plugin's package into the same Python environment as diegod.
    """
    print_rows(session, _VIEW, _installed().entries)


@verb(app, "show")
def show(session: Session, name: NameArgument, kind: KindOption = "") -> None:
    """Show a plugin's source, capabilities and settings."""
    from diegod.cli.machine.plugin_details import details, fields_of

    entry = _one(_installed(), name, kind)
    if session.output in (Output.TABLE, Output.WIDE):
        print_fields(fields_of(entry))
    else:
        print_row(session, replace(_VIEW, form=lambda e: {**_form(e), **details(e)}), entry)


@verb(app, "check")
async def check(
    session: Session, name: NameArgument, kind: KindOption = "", setting: SettingOption = None
) -> int:
    """Test whether a plugin works on this host.

    For a backend, this runs a test container. Exits with status 1 if the test fails.
    """
    from diegod.cli.machine.plugin_trial import steps

    plugins = _installed()
    entry = _one(plugins, name, kind)
    async for what, wrong in steps(
        plugins, entry.kind, entry.name, _settings(setting or []), session.say
    ):
        session.say(f"{'✗' if wrong else '✓'} {what}" + (f": {wrong}" if wrong else ""))
        if wrong:
            return FAILED
    session.say(f"To run the full conformance suite: pytest --diegod-{entry.kind}={entry.name}")
    return 0


@verb(app, "new")
def new(
    session: Session,
    kind: NewKindArgument,
    name: NewNameArgument,
    directory: DirectoryOption = None,
) -> None:
    """Generate a working plugin package from a template."""
    from diegod.plugins import scaffold

    if why := scaffold.problem(kind, name):
        raise CliError(why, USAGE)
    folder = directory or Path(f"diegod-{name}")
    if folder.exists() and any(folder.iterdir()):
        raise CliError(f"{folder} already exists and is not empty", FAILED)
    for path, text in scaffold.plugin_files(kind, name).items():
        file = folder / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")
        print(file)
    session.say(f"Next:  pip install -e '{folder}[test]'  &&  pytest --diegod-{kind}={name}")
    if kind != "builder":  # builders run in the client
        session.say(f"To install it on the cluster's machines:  diegod plugin install '{folder}'")


def _settings(given: list[str]) -> dict[str, object]:
    """Parse KEY=VALUE settings.

    Dots nest keys, as in `preloaded.nano=C:\\nano`, because some shells alter JSON.
    """
    found: dict[str, Any] = {}
    for setting in given:
        key, equals, value = setting.partition("=")
        if not equals:
            raise CliError(f"--setting {setting}: expected KEY=VALUE", USAGE)
        *within, name = key.split(".")
        section = found
        for each in within:
            section = section.setdefault(each, {})
        try:
            section[name] = json.loads(value)
        except ValueError:
            section[name] = value
    return found


def _installed() -> "Plugins":
    from diegod.node.plugins import load_all_plugins

    return load_all_plugins()


def _one(plugins: "Plugins", name: str, kind: str) -> PluginEntry:
    found = [each for each in plugins.entries if each.name == name and kind in ("", each.kind)]
    kinds = list(dict.fromkeys(each.kind for each in found))
    if len(kinds) > 1:
        raise CliError(
            f"several plugins have this name. Specify --kind {' or --kind '.join(kinds)}", USAGE
        )
    if not found and plugins.lacks_backend(name):
        raise CliError(plugins.why_not("backend", name), NOT_FOUND)
    if not found:
        near = closest(name, [each.name for each in plugins.entries])
        hint = f"; did you mean {near}?" if near else ". List the plugins with: diegod plugin ls"
        raise CliError(f"plugin {name} not found{hint}", NOT_FOUND)
    return found[0]
