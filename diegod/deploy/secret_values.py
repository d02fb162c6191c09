"""Stores the values of a secret, and reports which instances still have the old ones."""

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.v1.secret_pb2 import Secret, SetSecretReply

if TYPE_CHECKING:
    from diegod.client import Client


async def set_secret(
    caller: Caller,
    client: "Client",
    name: str,
    values: Mapping[str, bytes],
    *,
    domain: str,
    removed_keys: Sequence[str] = (),
) -> Secret:
    reply = await client.secrets.set(
        name, values, domain=domain, removed_keys=removed_keys, cause="diegod secret set"
    )
    secret = reply.secret
    verb = "is unchanged at" if reply.unchanged else "is now at"
    caller.note(f"secret {name} in domain {secret.domain} {verb} version {secret.version}")
    if reply.restarted:
        caller.note(f"restarting LRPs that use it: {', '.join(reply.restarted)}")
    for line in _outdated_lines(reply):
        caller.note(line)
    return secret


def _outdated_lines(reply: SetSecretReply) -> Iterator[str]:
    instances: dict[str, list[str]] = {}
    for lrp in reply.outdated:
        command = f"app restart {lrp.app}" if lrp.app else f"lrp restart {lrp.name}"
        indexes = f"0-{lrp.instances - 1}" if lrp.instances > 1 else "0"
        if lrp.instances:
            instances.setdefault(command, []).append(f"{lrp.name}/{indexes}")
    for command, names in instances.items():
        yield (
            f"the old value remains in {', '.join(names)}. "
            f"To apply the new one: diegod {command} -d {reply.secret.domain}"
        )
