"""Creates the context for `machine init`: its certificate, and its path to the cluster."""

import base64
import hashlib
from dataclasses import replace
from pathlib import Path

from diegod.cli.remote.installer import MachineInstaller
from diegod.cli.terminal.errors import NO_ANSWER, REFUSED, CliError
from diegod.cli.terminal.session import TIMEOUT_S, Session, open_client
from diegod.config.contexts import (
    ClusterContext,
    ClusterTarget,
    TlsFiles,
    contexts_file,
    read_contexts,
    write_contexts,
)
from diegod.config.user_files import local_user_name, replace_file, sudo_user
from diegod.models.errors import DomainError, Reason
from diegod.security.identity import Role

_NO_RESPONSE = (Reason.UNAVAILABLE, Reason.UNKNOWN_OUTCOME)


def name_in_use(name: str) -> CliError:
    return CliError(
        f'the context "{name}" belongs to another cluster. Choose another name with --name, or '
        f"run: diegod context rm {name}",
        REFUSED,
    )


async def save_context(
    session: Session,
    machine: MachineInstaller,
    name: str,
    address: str,
    known: ClusterContext | None,
) -> None:
    """Save the current context. It uses SSH only if no member responds directly."""
    from diegod.security.trust import has_any_of

    encoded = await machine.values("cannot read the cluster's CA", "show_ca")
    ca = base64.b64decode(encoded["ca.crt"]).decode()
    if known is not None and not has_any_of(known.tls.ca_cert, ca.encode()):
        raise name_in_use(name)
    # The directory is named after the CA, so the keys of an earlier cluster are not replaced.
    digest = hashlib.sha256(ca.encode()).hexdigest()[:8]
    directory = contexts_file(session.environ).parent / f"{name}-{digest}"
    context = known or ClusterContext((), TlsFiles.of_user(directory), cluster=name)
    if address not in context.addresses:  # the CA has shown that this is the same cluster
        context = replace(context, addresses=(address, *context.addresses))
    if known is None or not _is_usable(session, known.tls):
        context = replace(context, tls=await _issue(session, machine, ca, directory))
    context = replace(context, ssh=())
    if (error := await _connection_error(context)) and error.reason in _NO_RESPONSE:
        context = replace(context, ssh=machine.shell.ssh)
        error = await _connection_error(context)
    if error and error.reason is Reason.UNAUTHENTICATED:  # it was revoked
        context = replace(context, tls=await _issue(session, machine, ca, directory))
    elif error and error.reason in _NO_RESPONSE:
        _save(session, name, replace(context, ssh=known.ssh if known else ()))
        await (await machine.shell.connection()).abandon()  # it would ignore a corrected sshd
        raise CliError(
            f"the cluster runs, but this computer cannot reach it at {address}, nor through SSH. "
            "Allow that TCP port in the server's and the provider's firewall, or set "
            "AllowTcpForwarding yes in the server's sshd_config. Then run this command again",
            NO_ANSWER,
            [error.message],
        )
    _save(session, name, context)
    if context.ssh:
        session.say(f"{address} is unreachable, so the context connects through SSH")


def _save(session: Session, name: str, context: ClusterContext) -> None:
    contexts = read_contexts(contexts_file(session.environ))
    write_contexts(contexts.with_context(name, context, current=True), session.environ)


def _is_usable(session: Session, tls: TlsFiles) -> bool:
    from diegod.security.credentials import RoleTlsFiles, is_usable

    files = RoleTlsFiles(Role.USER, tls.ca_cert, tls.client_cert, tls.client_key)
    return is_usable(files, session.clock.wall())


async def _issue(session: Session, machine: MachineInstaller, ca: str, directory: Path) -> TlsFiles:
    failure = "cannot get a certificate from the cluster. Read `journalctl -u diegod-control` there"
    encoded = await machine.values(failure, "issue_certificate", local_user_name(session.environ))
    files = {name: base64.b64decode(encoded[name]).decode() for name in ("user.crt", "user.key")}
    for name, content in {"ca.crt": ca, **files}.items():
        replace_file(directory / name, content, sudo_user(session.environ))
    return TlsFiles.of_user(directory)


async def _connection_error(context: ClusterContext) -> DomainError | None:
    """Call the cluster with a context, and return why that fails. Each address gets a timeout."""
    target = ClusterTarget(context.addresses, context.tls, context.cluster, "", "", ssh=context.ssh)
    async with open_client(target, TIMEOUT_S * len(context.addresses)) as client:
        try:
            await client.machines.endpoints()
        except DomainError as error:
            return error
    return None
