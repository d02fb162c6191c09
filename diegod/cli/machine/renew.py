"""`diegod machine renew`: replaces the expired certificates of a BBS member, without a cluster."""

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from diegod.cli.record.local_member import LocalConfigOption, member_settings
from diegod.cli.terminal.errors import FAILED, CliError
from diegod.cli.terminal.session import Session
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.errors import ContextError

if TYPE_CHECKING:
    from diegod.raftbbs.api.auth.issuer import Issuer

_JOIN = "diegod join MEMBER:8889 --token-file - --replace-certificates"
_EXTERNAL_CA = (
    "the cluster does not store its CA key. Run diegod ca csr here, and diegod ca sign on the "
    "machine that has the CA's directory"
)


def renew(session: Session, config: LocalConfigOption = DEFAULT_FILE) -> None:
    """Renew a member's certificates after they have expired.

    Run it as root on each BBS member, if the machines were off for too long. It signs with the CA
    in the member's own store, so it needs no network. It also renews your expired context, and
    restarts diegod. A running cluster renews its certificates automatically.

    Examples:
        diegod machine renew
    """
    from diegod.node.setup import stored_ca, units
    from diegod.process.statuses import StartError

    hint = f"Renew the members first. Then create a token for its roles, and run: {_JOIN}"
    settings = member_settings(session, config, hint)
    try:
        with units.stopped(settings.roles if units.are_possible(config) else ()) as restarted:
            if (issuer := stored_ca.stored_issuer(settings, session.clock.wall())) is None:
                raise CliError(_EXTERNAL_CA, FAILED)
            roles = stored_ca.extend_machine_certificates(settings, issuer)
    except StartError as error:
        raise CliError(error.message, error.status) from None
    session.say(f"renewed the certificates of {settings.node.id}: {', '.join(roles)}")
    try:
        for name in stored_ca.renew_expired_contexts(issuer, session.environ):
            session.say(f'renewed the certificate of context "{name}"')
    except ContextError as error:
        session.say(f"warning: your contexts were not renewed: {error}")
    start = f"start diegod: diegod --config {config}"
    session.say(f"restarted {', '.join(restarted)}" if restarted else start)
    session.say(f"run this on each other member. On the other machines, run: {_JOIN}")


def local_issuer(session: Session, directory: Path) -> "Issuer | None":
    """Return the CA of this machine's stopped member, if root has no CA in `directory`."""
    from diegod.config.load import load_settings
    from diegod.node.setup.stored_ca import stored_issuer
    from diegod.process.statuses import StartError

    if directory.exists() or not os.access(DEFAULT_FILE, os.W_OK):
        return None
    settings = load_settings(DEFAULT_FILE, session.environ).settings
    with suppress(StartError):
        return stored_issuer(settings, session.clock.wall()) if "bbs" in settings.roles else None
    return None
