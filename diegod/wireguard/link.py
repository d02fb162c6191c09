"""Manages one WireGuard interface, with the kernel module or else `wireguard-go`. All calls block.

The interface outlives the process that created it, and is found again by its name.
"""

import os
import socket
from base64 import b64decode, b64encode
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from diegod.wireguard.addresses import OVERHEAD_BYTES, Peer, address_of, settings
from diegod.world import background
from diegod.world.atomic_files import write_atomically
from diegod.world.host_sockets import has_interface
from diegod.world.programs import ProgramResult, run_program

TOOL, IN_USERSPACE = "wg", "wireguard-go"
_MTU = 1500
_MTU_MIN = 576
_DISCARD_PORT = 9
_TIMEOUT_S = 30.0
#: The socket option that returns the path MTU to the peer.
_PATH_MTU = {socket.AF_INET: (socket.IPPROTO_IP, 14), socket.AF_INET6: (socket.IPPROTO_IPV6, 24)}


class WireguardError(Exception):
    """Encryption is unavailable. The message gives the user the problem and the fix."""


class WireguardLink:
    """One WireGuard interface. `folder` stores its private key across restarts."""

    def __init__(self, name: str, folder: Path, port: int) -> None:
        self._name = name
        self._folder = folder
        self._port = port

    @property
    def _key_file(self) -> Path:
        return self._folder / "wireguard.key"

    def public_key(self) -> str:
        """Return the public key, generating a key if there is none. Raises WireguardError.

        This does not use `wg`, which a machine needs only once it has a peer.
        """
        try:
            private = self._key_file.read_text()
        except FileNotFoundError:
            private = self.new_key()
        try:
            key = X25519PrivateKey.from_private_bytes(b64decode(private))
        except ValueError:
            raise WireguardError(f"{self._key_file} is not a key. Delete it") from None
        return b64encode(key.public_key().public_bytes_raw()).decode()

    def new_key(self) -> str:
        private = b64encode(X25519PrivateKey.generate().private_bytes_raw()).decode()
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomically(self._key_file, private, mode=0o600, is_shared=True)
        return private

    def is_up(self) -> bool:
        return has_interface(self._name)

    def sync(self, peers: Sequence[Peer]) -> None:
        """Configure the interface without interrupting its connections. Raises WireguardError."""
        tool = _program(TOOL)
        if not self.is_up():
            self._make()
        text = settings(self._key_file.read_text().strip(), self._port, peers)
        _run([tool, "syncconf", self._name, "/dev/stdin"], text)
        ip, name = _program("ip"), self._name
        own = address_of(self.public_key())
        _run([ip, "address", "replace", f"{own}/32", "dev", name])
        _run([ip, "link", "set", name, "mtu", str(mtu(peers)), "up"])
        routes = "".join(
            f"route replace {peer.address}/32 dev {name} src {own}\n" for peer in peers
        )
        _run([ip, "-batch", "-"], routes)

    def greet(self, peers: Iterable[Peer]) -> set[str]:
        """Return the public keys of the peers with a handshake, and send a packet to the others.

        No traffic passes until both sides have each other's key.
        """
        told = _run([_program(TOOL), "show", self._name, "latest-handshakes"])
        known = dict(line.split() for line in told.splitlines())
        answered = {peer.public_key for peer in peers if known.get(peer.public_key, "0") != "0"}
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as speaking:
            for peer in peers:
                if peer.public_key not in answered:
                    with suppress(OSError):
                        speaking.sendto(b"", (peer.address, _DISCARD_PORT))
        return answered

    def _make(self) -> None:
        made = _result([_program("ip"), "link", "add", self._name, "type", "wireguard"])
        if made.status == 0:
            return
        if os.geteuid() != 0:
            raise WireguardError("only root can create a network interface: start diegod as root")
        if background.find_program(IN_USERSPACE) is None:
            raise WireguardError(
                "the kernel has no wireguard module, and wireguard-go is not in PATH. "
                "On Debian: apt-get install wireguard-go"
            )
        try:
            background.begin([_program(IN_USERSPACE), self._name])
        except background.BackgroundError as error:
            raise WireguardError(str(error)) from None
        if not self.is_up():
            raise WireguardError(
                "wireguard-go did not create the interface: check that /dev/net/tun exists"
            )


def remove(name: str) -> None:
    """Remove the interface, and stop its `wireguard-go` process if it has one."""
    background.end(IN_USERSPACE, Path(name))
    if has_interface(name) and (ip := background.find_program("ip")):
        with suppress(WireguardError):
            _run([ip, "link", "delete", name])


def mtu(peers: Iterable[Peer]) -> int:
    """Return the largest packet size that reaches every peer after encryption."""
    return max(_MTU_MIN, min(_MTU, path_mtu((p.ip, p.port) for p in peers)) - OVERHEAD_BYTES)


def path_mtu(addresses: Iterable[tuple[str, int]]) -> int:
    """Return the smallest MTU of the host's routes to these addresses."""
    found = []
    for ip, port in addresses:
        family = socket.AF_INET6 if ":" in ip else socket.AF_INET
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.connect((ip, port))  # this sends no packet
            found.append(probe.getsockopt(*_PATH_MTU[family]))
    return min(found, default=_MTU)


def is_own_address(ip: str) -> bool:
    family = socket.AF_INET6 if ":" in ip else socket.AF_INET
    with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((ip, _DISCARD_PORT))  # this sends no packet
        return bool(probe.getsockname()[0] == ip)
    return False


def _program(name: str) -> str:
    packages = {TOOL: "wireguard-tools", IN_USERSPACE: "wireguard-go", "ip": "iproute2"}
    found = background.find_program(name)
    if found is None:
        raise WireguardError(f"{name} is not in PATH. On Debian: apt-get install {packages[name]}")
    return found


def _result(command: Sequence[str], given: str = "") -> ProgramResult:
    """Run a command with a timeout, because `wg` waits forever for a frozen wireguard-go."""
    try:
        return run_program(command, _TIMEOUT_S, given=given)
    except TimeoutError as error:
        raise WireguardError(str(error)) from None


def _run(command: Sequence[str], given: str = "") -> str:
    done = _result(command, given)
    if done.status:
        said = " ".join(done.error_text.split()) or f"status {done.status}"
        raise WireguardError(f"{Path(command[0]).name} {' '.join(command[1:3])}: {said}")
    return done.text
