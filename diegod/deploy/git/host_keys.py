"""Reads a Git server's SSH host keys, from the container that will connect to it."""

import base64
import re
from hashlib import sha256
from typing import TYPE_CHECKING

from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.git.remotes import GitServer
from diegod.models.hints.printable import one_line
from diegod.v1.record_pb2 import ActualLrp

if TYPE_CHECKING:
    from diegod.client import Client

_KEY = re.compile(r"^[^#\s]+ ([a-z0-9@.-]+ (?:[A-Za-z0-9+/=]{4})+)$", re.MULTILINE)


def fingerprint(host_key: str) -> str:
    """Return a key's fingerprint and type, as `ssh-keygen -l` prints them."""
    kind, _, encoded = host_key.partition(" ")
    digest = sha256(base64.b64decode(encoded + "==")).digest()
    return f"SHA256:{base64.b64encode(digest).decode().rstrip('=')} ({kind})"


async def scan_host_keys(
    client: "Client", poller: ActualLrp, server: GitServer, expected: str
) -> list[str]:
    """With the fingerprint `expected`, return only that key. Raises DeployError."""
    host, output, errors = server.host.strip("[]"), b"", b""
    command = ["ssh-keyscan", "-t", "ed25519,ecdsa,rsa", "-T", "10", "-p", str(server.port), host]
    async with client.exec(poller, command) as program:
        await program.end_input()
        async for reply in program:
            output, errors = output + reply.output, errors + reply.errors
    if not (keys := sorted(_KEY.findall(output.decode(errors="replace")))):
        why = one_line(errors.decode(errors="replace").partition("\n")[0]) or "no response"
        raise DeployError(
            Reason.FAILED,
            f"cannot reach an SSH server at {host} port {server.port} from cell {poller.cell_id}: "
            f"{why}. Check the URL. A container cannot reach the services of its own host",
        )
    wanted = f"SHA256:{expected.strip().removeprefix('SHA256:').partition(' ')[0].rstrip('=')} "
    matching = [each for each in keys if not expected or fingerprint(each).startswith(wanted)]
    if not matching:
        why = f"{host} has no host key with the fingerprint of --host-key, so nothing was changed"
        raise DeployError(Reason.FAILED, why, [f"it has {fingerprint(each)}" for each in keys])
    return matching
