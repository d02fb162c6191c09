"""A local ACME CA (pebble), with a DNS server that resolves every name to this machine."""

import json
import os
import socket
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from diegod.process.ports import free_ports
from diegod.security.https_certificates import CertificateFacts, facts_of
from diegod.world.background import find_program
from tests.cluster.waiting import until
from tests.unit.router.self_signed import self_signed

IS_INSTALLED = all(map(find_program, ("lego", "pebble", "pebble-challtestsrv", "haproxy")))

_PREDICTABLE = {"PEBBLE_VA_NOSLEEP": "1", "PEBBLE_WFE_NONCEREJECT": "0", "PEBBLE_AUTHZREUSE": "0"}
#: For lego's provider `exec`. It records its environment, and sets the record in the DNS server.
_DNS_HOOK = """
import json, os, sys, urllib.request
action, host, value = sys.argv[1:]
with open(sys.argv[0] + ".environment", "w") as file:
    json.dump(dict(os.environ), file)
if os.environ.get("EXEC_TOKEN") != "right-token":
    sys.exit("error: the token %s is wrong" % os.environ.get("EXEC_TOKEN"))
path = "/set-txt" if action == "present" else "/clear-txt"
body = json.dumps({"host": host, "value": value}).encode()
urllib.request.urlopen(os.environ["EXEC_API"] + path, body).close()
"""


@dataclass(frozen=True)
class Pebble:
    directory: Path
    server: str  # the URL for `[router.acme] server`
    ca_file: Path  # trusts the ACME server
    root_file: Path  # trusts the certificates that it issues
    dns_server: str
    dns_api: str

    def settings(self) -> list[str]:
        """The section `[router.acme]`, as lines of diegod.toml."""
        return [
            "[router.acme]",
            'email = "ops@example.com"',
            f'server = "{self.server}"',
            f'ca_file = "{self.ca_file}"',
        ]

    def dns_settings(self, *wildcards: str) -> list[str]:
        """The section `[router.acme.dns]`, as lines of diegod.toml."""
        return [
            "[router.acme.dns]",
            'provider = "exec"',
            f'credentials_file = "{self.credentials_file()}"',
            f"wildcards = {json.dumps(wildcards)}",
            f'resolvers = ["{self.dns_server}"]',
            "check_propagation = false",
        ]

    def credentials_file(self, token: str = "right-token") -> Path:
        hook, file = self.directory / "dns-hook", self.directory / "dns.env"
        hook.write_text(f"#!{sys.executable} -IS{_DNS_HOOK}")
        hook.chmod(0o755)
        file.write_text(
            f"EXEC_PATH={hook}\nEXEC_API={self.dns_api}\nEXEC_TOKEN={token}\n"
            "EXEC_POLLING_INTERVAL=1\n"
        )
        return file

    def hook_environment(self) -> dict[str, str]:
        return dict(json.loads((self.directory / "dns-hook.environment").read_text()))

    def resolve(self, hostname: str, address: str) -> None:
        """Set a name's address. HTTP-01 fails if no router listens on that loopback address."""
        body = json.dumps({"host": hostname, "addresses": [address]}).encode()
        urllib.request.urlopen(f"{self.dns_api}/add-a", body, timeout=30).close()

    def resolve_all(self, address: str) -> None:
        """Set the address of all other names. With "", they have no record."""
        body = json.dumps({"ip": address}).encode()
        urllib.request.urlopen(f"{self.dns_api}/set-default-ipv4", body, timeout=30).close()

    def client_context(self) -> ssl.SSLContext:
        """Return a TLS context that verifies certificates as a browser does."""
        context = ssl.create_default_context(cafile=self.root_file)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context


@contextmanager
def pebble(
    directory: Path,
    http_port: int,
    lifetime_s: int = 90 * 86_400,
    listen: str = "127.0.0.1",
    *,
    misbehaves: bool = False,
) -> Iterator[Pebble]:
    """Run pebble, which validates HTTP-01 challenges at 127.0.0.1:`http_port`.

    Each start creates a new root certificate. Machines that reach pebble at `listen` must use the
    name `acme.test`. With `misbehaves`, pebble keeps its defaults: at random, it delays a
    validation, rejects a valid nonce and reuses an authorization.
    """
    port, management, dns, dns_api = free_ports(4)
    directory.mkdir(exist_ok=True)
    own = directory / "pebble.pem"
    own.write_text(self_signed("localhost", more=("acme.test",)))
    config = {
        "listenAddress": f"{listen}:{port}",
        "managementListenAddress": f"127.0.0.1:{management}",
        "certificate": str(own),
        "privateKey": str(own),
        "httpPort": http_port,
        "tlsPort": http_port,
        "certificateValidityPeriod": lifetime_s,
    }
    (directory / "pebble.json").write_text(json.dumps({"pebble": config}))
    dns_server = f"127.0.0.1:{dns}"
    names = ["pebble-challtestsrv", "-defaultIPv4", "127.0.0.1", "-defaultIPv6", ""]
    names += ["-dns01", dns_server, "-management", f"127.0.0.1:{dns_api}"]
    names += ["-http01", "", "-https01", "", "-tlsalpn01", ""]
    authority = ["pebble", "-config", str(directory / "pebble.json"), "-dnsserver", dns_server]
    environment = {"PATH": os.environ["PATH"], **({} if misbehaves else _PREDICTABLE)}
    with ExitStack() as stack:
        log = stack.enter_context((directory / "pebble.log").open("wb"))
        for words in (names, authority):
            process = subprocess.Popen(words, env=environment, stdout=log, stderr=log)
            stack.callback(process.wait)
            stack.callback(process.kill)
        ports = (port, management, dns, dns_api)
        until("pebble listens", lambda: all(map(_accepts, ports)))
        trust = ssl.create_default_context(cafile=own)
        url = f"https://localhost:{management}/roots/0"
        with urllib.request.urlopen(url, timeout=30, context=trust) as reply:
            (directory / "root.pem").write_bytes(reply.read())
        server, api = f"https://localhost:{port}/dir", f"http://127.0.0.1:{dns_api}"
        yield Pebble(directory, server, own, directory / "root.pem", dns_server, api)


def served_certificate(
    port: int, hostname: str | None, context: ssl.SSLContext | None = None
) -> CertificateFacts | None:
    """Return the server's certificate, or None if the handshake fails.

    Without `context`, the certificate is not verified.
    """
    if context is None:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with (
            socket.create_connection(("127.0.0.1", port), timeout=30) as plain,
            context.wrap_socket(plain, server_hostname=hostname) as secure,
        ):
            return facts_of(ssl.DER_cert_to_PEM_cert(secure.getpeercert(binary_form=True) or b""))
    except OSError:
        return None


def _accepts(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
