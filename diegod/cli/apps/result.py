"""Prints the result of `push`, `app env` and `app rollback`."""

from typing import TYPE_CHECKING

from diegod.cli.terminal.render import print_json, print_yaml
from diegod.cli.terminal.session import Output, Session

if TYPE_CHECKING:
    from diegod.deploy.apps.result import DeployedApp


def print_result(session: Session, app: "DeployedApp") -> None:
    form = {
        "app": app.name,
        "domain": app.domain,
        "release": app.release,
        "image": app.image,
        "urls": app.urls,
        "expires_at": app.expires_at,
    }
    if session.output is Output.JSON:
        print_json(form)
    elif session.output is Output.YAML:
        print_yaml(form)
    else:
        for line in [app.name] if session.output is Output.NAME else app.urls:
            print(line)
