"""`diegod app manifest`: prints the manifest of a running app."""

from diegod.cli.apps.group import AppArgument, app
from diegod.cli.record.data_risks import client_for
from diegod.cli.terminal.render import print_json, print_yaml
from diegod.cli.terminal.session import Output, Session
from diegod.cli.terminal.verbs import verb
from diegod.deploy.apps.naming import app_name


@verb(app, "manifest", finds_names=True)
async def manifest(session: Session, name: AppArgument = "") -> None:
    """Print the manifest.yml of a running app.

    It includes what `app scale`, `route set` and `lrp update` have set. The values of variables and
    request headers are ((placeholders)). Settings that a manifest cannot express are reported on
    standard error.

    Examples:
        # Save an app's settings
        diegod app manifest shop > shop.yml
    """
    from diegod.deploy.apps.running_app import read_running_app  # slow to import
    from diegod.specs.apps.export import export_manifest

    async with client_for(session, "app", app_name(name)) as client:
        running = await read_running_app(client, app_name(name))
    exported = export_manifest(running)
    (print_json if session.output is Output.JSON else print_yaml)(exported.document)
    if exported.placeholders:
        session.note(
            "note: push it with --vars-file FILE or --var NAME=VALUE, to supply "
            f"{', '.join(exported.placeholders)}. `diegod app env` prints the app's variables"
        )
    if exported.secrets:
        names = ", ".join(exported.secrets)
        session.note(f"note: these secrets must exist (diegod secret set): {names}")
    for note in exported.notes:
        session.note(f"warning: {note}")
