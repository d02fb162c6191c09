"""Finds kernel features that the cluster network needs and this host lacks. Blocking.

Each feature is tried in a temporary network namespace, so the host's network does not change.
"""

from collections.abc import Iterator, Sequence

from diegod.contracts.backend import Finding
from diegod.world.background import find_program
from diegod.world.programs import run_program

_TIMEOUT_S = 10.0
#: The statements of the cell's bridge table.
_BRIDGE_TABLE = """\
table bridge check {
  chain routing {
    type filter hook prerouting priority -250;
    ip saddr 192.0.2.0/24 meta pkttype set host ether daddr set 02:00:00:00:00:01
  }
}
"""
_NO_BRIDGE_FILTER = Finding(
    "this kernel cannot redirect packets on a bridge with nftables",
    "the cell cannot filter traffic between its own containers, so no domain can be isolated",
    "install the kernel's extra modules, or use a kernel with CONFIG_NF_TABLES_BRIDGE and"
    " CONFIG_NFT_BRIDGE_META",
    hinders=False,
)
_NO_VXLAN = Finding(
    "this kernel does not support VXLAN",
    "without the WireGuard mesh, containers reach other machines only through host ports",
    "install the kernel's extra modules, use a kernel with CONFIG_VXLAN, or enable the mesh",
    hinders=False,
)


def kernel_problems() -> Iterator[Finding]:
    """Finds nothing without root. Other checks report missing programs."""
    if not _succeeds(["true"]):
        return
    if (nft := find_program("nft")) and not _succeeds([nft, "-f", "-"], _BRIDGE_TABLE):
        yield _NO_BRIDGE_FILTER
    vxlan = ("link", "add", "check", "type", "vxlan", "id", "1", "dstport", "4789")
    if (ip := find_program("ip")) and not _succeeds([ip, *vxlan]):
        yield _NO_VXLAN


def _succeeds(command: Sequence[str], stdin: str = "") -> bool:
    unshare = find_program("unshare") or "unshare"
    try:
        return not run_program([unshare, "--net", *command], _TIMEOUT_S, given=stdin).status
    except OSError:
        return False
