"""Sends a container's DNS queries to the cell instead of Docker's embedded DNS server.

Docker's server at 127.0.0.11 cannot be turned off. It answers with the host name of any container
on the network, whatever its domain, and it stops with dockerd. Each container therefore gets a
resolv.conf that names the gateway, and queries to 127.0.0.11 are redirected to the gateway too.
"""

from dataclasses import replace
from pathlib import Path
from textwrap import dedent

from diegod.contracts.backend import ContainerSpec, Mount
from diegod.contracts.network import DOCKER_RESOLVER

from diegod_docker import host_commands
from diegod_docker.services import host_search_domains

_PATH = "/etc/resolv.conf"
_TABLE = "ip diegod_dns"
#: The queries come from 127.0.0.1, and the kernel routes those only with this setting. It comes
#: first, because a query that is redirected without it fails.
_SCRIPT = 'echo 1 > /proc/sys/net/ipv4/conf/all/route_localnet && exec "$0" -f -'


def engine_settings(gateway: str) -> dict[str, list[str]]:
    """Return the part of `HostConfig` that configures Docker's server until it is bypassed."""
    # Any option replaces those of the host. With `ndots`, Docker would not forward bare names.
    return {"Dns": [gateway], "DnsOptions": ["attempts:2"]}


def resolv_conf(spec: ContainerSpec, directory: Path, gateway: str) -> list[Mount]:
    """Write the file, and return its mount unless the workload has its own. Blocking."""
    if _has_own_file(spec):
        return []
    file = directory / "resolv.conf"
    file.write_text(f"nameserver {gateway}\nsearch {' '.join(host_search_domains())}\n")
    file.chmod(0o644)
    return [Mount(_PATH, file, read_only=spec.options.read_only_root)]


def with_shared_file(spec: ContainerSpec, owner_dir: Path, directory: Path) -> ContainerSpec:
    """Mount the resolv.conf of the container whose network this one shares, if the cell wrote it.

    The hard link in `directory` is used by containers that in turn share this one's network.
    """
    source, link = owner_dir / "resolv.conf", directory / "resolv.conf"
    if _has_own_file(spec) or not source.exists():
        return spec
    directory.mkdir(mode=0o700, exist_ok=True)
    link.unlink(missing_ok=True)
    link.hardlink_to(source)
    mounts = (*spec.options.mounts, Mount(_PATH, link, read_only=spec.options.read_only_root))
    return replace(spec, options=replace(spec.options, mounts=mounts))


def _has_own_file(spec: ContainerSpec) -> bool:
    return _PATH in [each.path for each in spec.options.mounts] + [
        e.path for e in spec.secret_files
    ]


async def redirect(namespace_fd: int, address: str, gateway: str) -> None:
    """Redirect queries to 127.0.0.11 in a running container's network namespace. Idempotent.

    The chain `arriving` keeps the container's loopback ports private despite route_localnet.
    """
    rules = dedent(f"""\
        add table {_TABLE}
        delete table {_TABLE}
        table {_TABLE} {{
          chain arriving {{
            type filter hook prerouting priority -300;
            iifname != "lo" ip daddr 127.0.0.0/8 drop
            iifname != "lo" ip saddr 127.0.0.0/8 drop
          }}
          chain queries {{
            type nat hook output priority -110;
            ip daddr {DOCKER_RESOLVER} meta l4proto {{ tcp, udp }} th dport 53 dnat to {gateway}
          }}
          chain leaving {{
            type nat hook postrouting priority 90;
            ip saddr 127.0.0.0/8 ip daddr {gateway} snat to {address}
          }}
        }}
        """)
    command = ("sh", "-c", _SCRIPT, host_commands.path_of("nft"))
    namespace = f"--net=/proc/self/fd/{namespace_fd}"
    await host_commands.run("nsenter", namespace, *command, text=rules, fds=[namespace_fd])
