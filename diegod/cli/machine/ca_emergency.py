"""`diegod ca rotate --emergency`: replaces a CA whose key was stolen.

The thief can authenticate as any user or machine, so SSH, not the cluster's TLS, decides who gets a
new certificate. The new key stays in this process until no member accepts the old CA. Each run
creates its own CA, so an interrupted rotation is repeated, not resumed.
"""

import asyncio
import json
import sys
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from operator import methodcaller

from diegod.cli.machine.ca_steps import RotationStep, apply_step
from diegod.cli.remote.inventory import ClusterMachine, machines_of
from diegod.cli.remote.shell import MachineShell
from diegod.cli.remote.ssh_flags import SshFlags
from diegod.cli.terminal.asking import is_agreed
from diegod.cli.terminal.errors import FAILED, NOT_FOUND, CliError
from diegod.cli.terminal.render import print_rows
from diegod.cli.terminal.session import Session
from diegod.client import Client
from diegod.client.connect import identity_of, is_accepted
from diegod.client.ssh.tunnel import SshTunnel
from diegod.models.errors import DomainError, Reason
from diegod.models.validation.secret_rules import MESH
from diegod.security import ca_replacement
from diegod.security.authority import Authority, new_authority, sign, sign_request
from diegod.security.certificate import hosts_of
from diegod.security.credentials import Identity
from diegod.security.errors import SecurityError
from diegod.security.hosts import is_loopback
from diegod.security.identity import SERVER_ROLES, Role
from diegod.security.request import Request, parse_request, private_pem
from diegod.v1.cluster_pb2 import BbsMember
from diegod.views.cluster_health import read_health
from diegod.views.tables import Column, RecordView

_CAUSE = "diegod ca rotate --emergency"
_CONCURRENT_MAX = 32
_MACHINE_LIFE_S = 90 * 86_400
_USER_DAYS = 365
#: Roles check their trusted CAs every second, and then close the affected connections.
_DISCONNECT_S = 3.0
_PROGRESS = {
    RotationStep.TRUST: "the machines trust the new CA",
    RotationStep.SWITCH: "the machines and your context use new certificates",
    RotationStep.REVOKE: "the machines reject the old CA",
}
_QUESTION = (
    "Only these machines and your context get new certificates. The thief can have added machines "
    "to this list. Are all of them yours, and under your control?"
)
_NEXT_STEPS = """\
all join tokens, CI credentials and other user certificates are invalid. Next steps:
  check for changes by the thief:  diegod audit; diegod user ls
  for each user:                   diegod ca issue user NAME
  for each pipeline:               diegod user credentials NAME
  replace the encryption key, the backup credentials and all secrets, and then take a backup"""


@dataclass
class _RotatedMachine:
    shell: MachineShell
    cluster: str
    is_member: bool
    requests: list[Request] = field(default_factory=list)
    pems: dict[str, bytes] = field(default_factory=dict)

    async def run(self, step: RotationStep) -> str:
        name = f"{self.cluster}/{self.shell.node_id}"
        pems = (f"{key}={pem.decode()}" for key, pem in self.pems.items())
        script = 'umask 022; diegod ca rotation-step "$@"'  # the user diegod must read ca.crt
        return await self.shell.require(f'the step "{step}" failed', script, step, name, *pems)

    async def fetch_requests(self) -> None:
        output, node_id = await self.run(RotationStep.REQUEST), self.shell.node_id
        try:
            csrs = json.loads(output.splitlines()[-1]).values()  # a login script may print lines
            requests = [parse_request(csr.encode(), self.cluster) for csr in csrs]
        except (ValueError, IndexError, AttributeError, SecurityError):
            raise CliError(f"{node_id}: its certificate requests are invalid") from None
        roles = {*SERVER_ROLES, Role.ROUTER} - (set() if self.is_member else {Role.BBS})
        self.requests = [
            each
            for each in requests
            if each.principal.id == node_id and each.principal.role in roles
        ]
        if not self.requests:
            raise CliError(f"{node_id}: it has no certificate for that node ID")

    def summary(self) -> dict[str, str]:
        hosts = {host for each in self.requests for host in hosts_of(each.hosts)}
        return {
            "node_id": self.shell.node_id,
            "roles": ",".join(each.principal.role for each in self.requests),
            "hosts": ",".join(sorted(host for host in hosts if not is_loopback(host))),
            "ssh": self.shell.destination,
        }


_PLAN: RecordView[dict[str, str]] = RecordView(
    columns=[
        Column("MACHINE", lambda row: row["node_id"]),
        Column("ROLES", lambda row: row["roles"]),
        Column("HOSTS", lambda row: row["hosts"]),
        Column("SSH", lambda row: row["ssh"]),
    ],
    name=lambda row: row["node_id"],
    form=lambda row: row,
)


async def rotate_now(session: Session, ssh: SshFlags, skipped: Sequence[str], *, yes: bool) -> None:
    admin = identity_of(session.require_tls_files(), session.clock.wall())
    async with session.client() as client:
        members = await _check_cluster(client, skipped)
        machines = await _list_machines(client, admin.principal.cluster, ssh, skipped)
    await _on_all(
        machines,
        _RotatedMachine.fetch_requests,
        "nothing was changed. Remove a stolen machine with diegod machine rm, and exclude an "
        "offline one with --skip MACHINE. Each machine's host key must be in known_hosts",
    )
    print_rows(session, _PLAN, [each.summary() for each in machines])
    sys.stdout.flush()
    if not is_agreed(_QUESTION, yes=yes):
        raise CliError("nothing was changed", FAILED)
    authority = new_authority(admin.principal.cluster, session.clock.wall())
    try:
        await _replace_certificates(session, authority, admin, machines)
        old = replace(admin, ca_pem=authority.certificate_pem)
        await _require_rejected(old, members, client.connection.tunnel)
        await _store(session, authority, {each.shell.node_id for each in machines})
    except BaseException:
        session.say("the rotation is incomplete, so the old CA may still work. Repeat the command")
        raise
    session.say(f"the cluster has a new CA (sha256 {authority.sha256})\n{_NEXT_STEPS}")
    if skipped:
        session.say(
            f"to reconnect {', '.join(skipped)}, create a token, and run on each: diegod join "
            f"{members[0].address} --token-file - --replace-certificates"
        )


async def _check_cluster(client: Client, skipped: Collection[str]) -> list[BbsMember]:
    """Find what would fail the last step before anything changes. Return the remaining members."""
    status = await client.bbs_status()
    await client.machines.tokens()  # requires the admin role
    try:
        await client.machines.issue_certificate(client.connection.user)
    except DomainError as error:
        if error.reason is not Reason.INVALID_STATE_TRANSITION:
            raise
        raise CliError(
            "the cluster does not store its CA key, so a stolen member does not have it. If the "
            "offline key was stolen, run diegod ca import, and repeat this command"
        ) from None
    voters = [each.member_id for each in status.members if not each.learner]
    if 2 * sum(each not in skipped for each in voters) <= len(voters):
        raise CliError("--skip leaves no majority of the BBS members, so the cluster would stop")
    return [each for each in status.members if each.member_id not in skipped]


async def _list_machines(
    client: Client, cluster: str, ssh: SshFlags, skipped: Collection[str]
) -> list[_RotatedMachine]:
    known = ssh.named_machines() | machines_of(await read_health(client))
    for each in await client.settings.rollout():  # only this lists standby brains
        if each.role == Role.BRAIN:
            known.setdefault(each.node_id, ClusterMachine(each.node_id))
    if unknown := sorted({*skipped} - known.keys()):
        raise CliError(f"--skip {unknown[0]}: the cluster has no such machine", NOT_FOUND)
    strict = replace(ssh, ssh=f"{ssh.ssh} -o StrictHostKeyChecking=yes")
    return [
        _RotatedMachine(strict.shell(machine, cluster), cluster, "bbs" in machine.roles)
        for node_id, machine in sorted(known.items())
        if node_id not in skipped
    ]


async def _replace_certificates(
    session: Session, authority: Authority, admin: Identity, machines: Sequence[_RotatedMachine]
) -> None:
    now, ca = session.clock.wall(), {"ca": authority.certificate_pem}
    for machine in machines:
        machine.pems = ca | {
            str(each.principal.role): sign_request(authority, each, now, _MACHINE_LIFE_S)
            for each in machine.requests
        }
    own = ca | {
        "user": sign(authority, ca_replacement.create_request(admin.folder), now, _USER_DAYS)
    }
    for step, progress in _PROGRESS.items():
        apply_step(step, [admin.folder], own, session.clock.wall())
        advice = "fix these machines, or exclude them with --skip MACHINE"
        await _on_all(machines, methodcaller("run", step), advice)
        session.say(progress)


async def _require_rejected(
    old: Identity, members: Sequence[BbsMember], tunnel: SshTunnel | None
) -> None:
    """Raise CliError if a member still accepts an old certificate.

    Such a member would exchange it for a new one.
    """
    await asyncio.sleep(_DISCONNECT_S)
    for member in members:
        if await is_accepted(old, member.address, tunnel=tunnel):
            raise CliError(
                f"member {member.member_id} still accepts the old CA. Check its log for "
                "certificate.rejected, and restart it"
            )


async def _store(session: Session, authority: Authority, rotated: Collection[str]) -> None:
    async with session.client() as connected:
        client = session.patient(connected)
        key = private_pem(authority.key)
        await client.machines.import_ca(
            authority.certificate_pem, key, revoke_previous=True, cause=_CAUSE
        )
        # A WireGuard key was registered with an old certificate, and would outlive it.
        for secret in await client.secrets.list(domain=MESH):
            if secret.name not in rotated:
                await client.secrets.remove(secret.name, domain=MESH, cause=_CAUSE)


async def _on_all(
    machines: Sequence[_RotatedMachine],
    action: Callable[[_RotatedMachine], Awaitable[object]],
    advice: str,
) -> None:
    """Run the action on all machines, and then raise CliError with every failure."""
    slots, failures = asyncio.Semaphore(_CONCURRENT_MAX), list[str]()

    async def run(machine: _RotatedMachine) -> None:
        try:
            async with slots:
                await action(machine)
        except CliError as error:
            failures.extend([*error.details, error.message])

    await asyncio.gather(*map(run, machines))
    if failures:
        raise CliError(advice, FAILED, failures)
