"""Turns a site into a cloud with 1:1 NAT: its network is private, and the laptop is outside."""

from tests.packages.machines.host import SystemdHost
from tests.packages.machines.site import SystemdSite

#: The cheapest server: 1 GB of memory minus the kernel's share, and a 25 GB disk minus the OS.
SMALLEST = {"memory_mb": 960, "cpus": 1, "data_mb": 22_500}

_GATEWAY = """
ip route add 203.0.113.0/24 dev switch
sysctl -qew net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=0
sysctl -qw net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.switch.send_redirects=0
nft -f - <<END
table ip cloud {
  map private { type ipv4_addr : ipv4_addr; }
  map public { type ipv4_addr : ipv4_addr; }
  set allowed { type ipv4_addr . ipv4_addr; }
  chain inbound { type nat hook prerouting priority -100; dnat to ip daddr map @private; }
  chain own { type nat hook output priority -100; dnat to ip daddr map @private; }
  chain outbound { type nat hook postrouting priority 100; snat to ip saddr map @public; }
  chain ports {}
  chain firewall {
    type filter hook forward priority 0; policy drop
    jump ports
    ct state established,related accept
    ct status dnat iifname != switch accept
    ct status dnat ip saddr . ip daddr @allowed accept
    ip daddr != { 10.0.0.0/24, 203.0.113.0/24 } reject with icmp type net-unreachable
  }
}
END
"""


class Cloud:
    """The provider's firewall admits the laptop, but no server, at the public addresses."""

    def __init__(self, site: SystemdSite) -> None:
        self.site = site
        self.laptop = site.boot("laptop", 100, ipv6=False)
        port = site.port_of["laptop"]
        site.disconnect("laptop")
        site.switch.run(f"ip address add 198.51.100.254/24 dev {port}{_GATEWAY}")
        self.laptop.network.run(
            "ip address flush dev eth0; ip address add 198.51.100.100/24 dev eth0;"
            "ip route add default via 198.51.100.254"
        )

    def publish(self, server: SystemdHost, public: str) -> None:
        """Give a server a public address, at which the laptop logs in as `admin`, not as root."""
        self.site.switch.run(
            f"nft add element ip cloud private '{{ {public} : {server.address} }}';"
            f"nft add element ip cloud public '{{ {server.address} : {public} }}'"
        )
        self.site.allow_ssh(self.laptop, server)
        self.laptop.run(f"sed -i 's/^{server.address},/{public},/' .ssh/known_hosts")
        server.run("useradd -m admin; mv .ssh ~admin; chown -R admin ~admin")
        server.run("echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin")

    def admit_only(self, *ports: int) -> None:
        """Make the provider's firewall drop the laptop's connections to other TCP ports."""
        others = f"tcp dport != '{{ {', '.join(map(str, ports))} }}'"
        self.site.switch.run(
            "nft flush chain ip cloud ports;"
            f"nft add rule ip cloud ports iifname != switch ct state new {others} drop"
        )

    def serve_dns(self, domain: str, *addresses: str) -> None:
        """Give the laptop a resolver with these records for *.DOMAIN, or replace its records."""
        records = " ".join(f"--address=/{domain}/{each}" for each in addresses)
        self.laptop.run(
            "[ ! -e /run/resolver.pid ] || { kill -KILL $(cat /run/resolver.pid); sleep 0.2; };"
            "dnsmasq --pid-file=/run/resolver.pid --no-resolv --bind-interfaces "
            f"--listen-address=127.0.0.53 --local=/{domain}/ {records};"
            "echo nameserver 127.0.0.53 > /etc/resolv.conf"
        )

    def allow(self, source: SystemdHost, target: SystemdHost) -> None:
        """Let one server connect to the public address of another."""
        pair = f"{source.address} . {target.address}"
        self.site.switch.run(f"nft add element ip cloud allowed '{{ {pair} }}'")

    def separate(self, *servers: SystemdHost) -> None:
        """Block the traffic between the private addresses of these servers."""
        for each in servers:
            self.site.switch.run(f"bridge link set dev {self.site.port_of[each.name]} isolated on")
