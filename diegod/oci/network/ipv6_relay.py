"""Runs the HAProxy that connects IPv6 clients to the IPv4 host ports.

Most servers listen only on 0.0.0.0, and the kernel cannot translate between IP versions. The
firewall selects the ports, so the configuration never changes. The process outlives the agent. The
functions in this module block.
"""

import re
import resource
import socket
from contextlib import suppress
from pathlib import Path

from diegod.contracts.backend import BackendError
from diegod.world import background

_PROGRAM = "haproxy"
_CONNECTIONS_MAX = 100_000
_SPARE_FILES = 100
#: A server without a port gets the port that the client connected to.
_CONFIGURATION = """\
global
    maxconn {connections}
    nbthread 2
    uid 65534
    gid 65534
listen host_ports
    mode tcp
    bind [::1]:{port} transparent
    option tcpka
    retries 0
    timeout connect 5s
    timeout client 24d
    timeout server 24d
    server ipv4 127.0.0.1
"""


class Ipv6Relay:
    def __init__(self, run_dir: Path) -> None:
        self._file = run_dir / "ipv6-relay.cfg"
        self._pid = 0
        self.port = 0

    def ensure_running(self) -> bool:
        """Start HAProxy unless it is running. Raise BackendError if it cannot start.

        Return True if it was started, in which case `port` has a new value.
        """
        if background.is_one(self._pid, _PROGRAM, self._file) or self._adopt():
            return False
        program = background.find_program(_PROGRAM)
        if program is None:
            raise BackendError(
                "host ports on IPv6 addresses need haproxy, which is not in PATH. On Debian: "
                "apt-get install haproxy"
            )
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        connections = min(_CONNECTIONS_MAX, (files - _SPARE_FILES) // 2)
        try:
            with socket.create_server(("::1", 0), family=socket.AF_INET6) as probe:
                self.port = probe.getsockname()[1]
            self._file.write_text(_CONFIGURATION.format(port=self.port, connections=connections))
            background.begin([program, "-D", "-f", str(self._file)])
        except (OSError, background.BackgroundError) as error:
            raise BackendError(f"cannot serve host ports on IPv6 addresses: {error}") from None
        return True

    def stop(self) -> None:
        if self._file.exists():
            background.end(_PROGRAM, self._file)
            self._file.unlink(missing_ok=True)

    def _adopt(self) -> bool:
        with suppress(FileNotFoundError):
            bind = re.search(r"\]:(\d+) ", self._file.read_text())
            if bind and (pids := background.running(_PROGRAM, self._file)):
                self._pid, self.port = pids[0], int(bind[1])
                return True
        return False
