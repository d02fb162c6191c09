"""Hardens a server as common guides do: a firewall with a limit on SSH, and a sudo password."""

from tests.packages.machines.host import SystemdHost

PASSWORD = "it's a $ecret ü"
SUDO_PROMPT = "Password for sudo on admin@203.0.113.7: "


def enable_ufw(server: SystemdHost) -> None:
    server.run("ufw limit ssh; ufw allow 80,443/tcp; systemctl enable ufw; ufw --force enable")
    assert "--hitcount 6" in server.run("iptables -S").stdout


def require_sudo_password(server: SystemdHost) -> None:
    server.run("echo 'admin ALL=(ALL) ALL' > /etc/sudoers.d/admin")
    server.run("chpasswd", input=f"admin:{PASSWORD}\n")


def ssh_logins(server: SystemdHost) -> int:
    return server.run("journalctl --sync; journalctl -u ssh").stdout.count("Accepted publickey")
