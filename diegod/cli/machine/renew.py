"""`diegod machine renew`: replaces the invalid certificates of a BBS member, without a cluster."""

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from diegod.cli.record.local_member import LocalConfigOption, member_settings
from diegod.cli.terminal.asking import YesOption, is_agreed
from diegod.cli.terminal.errors import FAILED, REFUSED, CliError
from diegod.cli.terminal.session import Session
from diegod.config.default_file import DEFAULT_FILE
from diegod.config.errors import ContextError

if TYPE_CHECKING:
    from diegod.config.schema import Settings
    from diegod.node.setup.stored_ca import StoredCluster
    from diegod.raftbbs.api.auth.issuer import Issuer

_JOIN = "diegod join MEMBER:8889 --token-file - --replace-certificates"
_EXTERNAL_CA = (
    "the cluster does not store its CA key. Run diegod ca csr here, and diegod ca sign on the "
    "machine that has the CA's directory"
)


def renew(
    session: Session,
    config: LocalConfigOption = DEFAULT_FILE,
    reset_time: Annotated[
        bool,
        typer.Option(
            "--reset-time",
            help="Also set the cluster time back to this machine's clock. This replaces the CA, "
            "so all other machines and users need new certificates, and unfinished tasks fail.",
        ),
    ] = False,
    yes: YesOption = False,
) -> None:
    """Renew a member's expired or wrongly dated certificates.

    Run it as root on each BBS member, if the machines were off for too long, or after you have
    corrected a wrong clock. It signs with the CA in the member's own store, so it needs no network.
    It also renews your invalid context, and restarts diegod. A running cluster renews its
    certificates automatically.

    Examples:
        diegod machine renew
    """
    from diegod.node.setup import units
    from diegod.process.statuses import StartError
    from diegod.security.certificate import utc_text

    hint = f"Renew the members first. Then create a token for its roles, and run: {_JOIN}"
    settings = member_settings(session, config, hint)
    question = f"Set the cluster time to {utc_text(session.clock.wall())}, and replace the CA?"
    if reset_time and not is_agreed(question, yes=yes):
        raise CliError("nothing was changed", FAILED)
    try:
        with units.stopped(settings.roles if units.are_supported(config) else ()) as restarted:
            _renew_stopped(session, settings, reset_time=reset_time)
    except StartError as error:
        raise CliError(error.message, error.status) from None
    start = f"start diegod: diegod --config {config}"
    session.say(f"restarted {', '.join(restarted)}" if restarted else start)
    if reset_time:
        session.say(f"all users need new certificates. On the other machines, run: {_JOIN}")
    else:
        session.say(f"run this on each other member. On the other machines, run: {_JOIN}")


def _renew_stopped(session: Session, settings: "Settings", *, reset_time: bool) -> None:
    from diegod.models.quantities import duration_text
    from diegod.node.setup import stored_ca
    from diegod.security.certificate import CLOCK_SKEW_S
    from diegod.security.credentials import is_usable
    from diegod.world import RandomIds

    if (cluster := stored_ca.stored_cluster(settings, session.clock.wall())) is None:
        raise CliError(_EXTERNAL_CA, FAILED)
    issuer, ahead, contexts = cluster.issuer, duration_text(cluster.ahead_s), {}
    try:
        contexts = dict(stored_ca.renewable_contexts(settings, issuer, session.environ))
    except ContextError as error:
        session.say(f"warning: your contexts were not renewed: {error}")
    if reset_time:
        _require_resettable(cluster)
        issuer = stored_ca.reset_cluster_time(settings, issuer, session.clock, RandomIds())
        session.say(f"set the cluster time back by {ahead}, and replaced the CA")
    else:
        roles = stored_ca.extend_machine_certificates(Path(settings.tls.dir), issuer)
        session.say(f"renewed the certificates of {settings.node.id}: {', '.join(roles)}")
    for name, files in contexts.items():
        if reset_time or not is_usable(files, issuer.now):
            stored_ca.renew_context(files, issuer, session.environ)
            session.say(f'renewed the certificate of context "{name}"')
    if not reset_time and cluster.ahead_s > CLOCK_SKEW_S:
        session.say(
            f"warning: the cluster time is {ahead} ahead of this clock, which affects schedules "
            "and credentials. If this clock is correct, run: diegod machine renew --reset-time"
        )


def _require_resettable(cluster: "StoredCluster") -> None:
    if cluster.ahead_s <= 0:
        raise CliError("the cluster time is not ahead of this clock. Omit --reset-time", REFUSED)
    if cluster.other_members:
        raise CliError(
            "--reset-time requires a single BBS member. Renew all members without it, remove "
            f"{', '.join(cluster.other_members)} with diegod bbs remove, and try again",
            REFUSED,
        )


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
