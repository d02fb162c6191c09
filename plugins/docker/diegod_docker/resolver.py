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
    """Return the `HostConfig` fields that make Docker's DNS server forward to `gateway`.

    That server answers the container's queries until `redirect` takes effect.
    """
    # Any option replaces those of the host. With `ndots`, Docker would not forward bare names.
    return {"Dns": [gateway], "DnsOptions": ["attempts:2"]}


def resolv_conf(spec: ContainerSpec, directory: Path, gateway: str) -> list[Mount]:
    """Write a container's resolv.conf, and return the mount for it. This call blocks.

    Do nothing if the workload provides its own resolv.conf.
    """
    if _has_own_file(spec):
        return []
    file = directory / "resolv.conf"
    file.write_text(f"nameserver {gateway}\nsearch {' '.join(host_search_domains())}\n")
    file.chmod(0o644)
    return [Mount(_PATH, file, read_only=spec.options.read_only_root)]


def with_shared_file(spec: ContainerSpec, owner_dir: Path, directory: Path) -> ContainerSpec:
    """Return `spec` with a mount of the resolv.conf of the container whose network it shares.

    `owner_dir` is that container's directory. `spec` is unchanged if the cell wrote no resolv.conf
    there, or if the workload has its own. The file is hard-linked into `directory`, where a third
    container that shares this container's network finds it.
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
    """Redirect DNS queries for 127.0.0.11 to `gateway`, in a container's network namespace.

    The call is idempotent. The redirect needs route_localnet, so the chain `arriving` drops outside
    packets that would otherwise reach the container's loopback ports.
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
