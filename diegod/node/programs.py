"""The external programs that diegod runs, with their supported versions.

Backends declare theirs in `BackendPlugin.programs`. `diegod doctor`, the table in docs/install.md
and `make test SUITE=programs` all read these declarations. Raise `newest` only after that run
passes.
"""

import os
import subprocess
from contextlib import suppress

from diegod.contracts.programs import OutsideProgram, Version
from diegod.world.programs import run_program

_VERSION_TIMEOUT_S = 10.0

# fmt: off
PROGRAMS = (
    # name, purpose, Debian package,
    #     oldest, newest, text before the version, arguments that print it
    OutsideProgram("skopeo", "pulling images", "skopeo",
                   "1.4", "1.22", "skopeo version "),
    OutsideProgram("umoci", "unpacking images", "umoci",
                   "0.4.7", "0.6", "umoci version "),
    OutsideProgram("buildah", "building images", "buildah",
                   "1.23", "1.45", "buildah version "),
    OutsideProgram("docker", "building images, if buildah is missing", "docker.io",
                   "20.10", "28.5", "Docker version "),
    OutsideProgram("restic", "backups", "restic",
                   "0.14", "0.19", "restic ", ("version",)),
    OutsideProgram("btrfs", "replicated volumes (also mkfs.btrfs)", "btrfs-progs",
                   "5.10", "7.3", "btrfs-progs v"),
    OutsideProgram("haproxy", "services and routes", "haproxy",
                   "2.4", "3.4", "HA-?Proxy version ", ("-v",)),
    OutsideProgram("dnsmasq", "DNS names of services", "dnsmasq-base",
                   "2.85", "2.93", "Dnsmasq version "),
    OutsideProgram("lego", "ACME certificates", "lego",
                   "4.0", "5.3", "lego version v?"),
    OutsideProgram("keepalived", "floating addresses of routers", "keepalived",
                   "2.2.7", "2.2.7", "Keepalived v"),
    OutsideProgram("wg", "the WireGuard mesh", "wireguard-tools",
                   "1.0.20210223", "1.0.20260223", "wireguard-tools v"),
    OutsideProgram("wireguard-go", "the mesh, if the kernel has no WireGuard", "wireguard-go",
                   "0.0.20220316", "0.0.20250522", "wireguard-go v?"),
    OutsideProgram("ip", "the WireGuard mesh", "iproute2",
                   "5.9", "7.3", "iproute2-v?", ("-V",)),
    OutsideProgram("busybox", "preloaded:busybox, actions and sidecars", "busybox-static",
                   "1.30", "1.38", "BusyBox v", ("--help",)),
    OutsideProgram("bash-static", "actions and sidecars", "bash-static",
                   "5.1", "5.3", "GNU bash, version "),
    OutsideProgram("tar", "moving volumes", "tar",
                   "1.27", "1.35", r"\(GNU tar\) "),
    OutsideProgram("cp", "filling and measuring volumes (also du and sync)", "coreutils",
                   "8.24", "9.1", r"\(GNU coreutils\) "),
    OutsideProgram("setpriv", "limiting child processes (also prlimit and ionice)", "util-linux",
                   "2.33", "2.42", "util-linux "),
    OutsideProgram("ssh", "diegod machine add, and backups over SFTP", "openssh-client",
                   "8.4", "10.6", "OpenSSH_(?:for_Windows_)?", ("-V",)),
    OutsideProgram("systemctl", "running the roles as systemd units", "systemd",
                   "243", "252", "systemd "),
)
# fmt: on


def read_version(program: OutsideProgram, path: str) -> Version | None:
    """Run the program at `path`. None if it can't be run, hangs, or prints no version."""
    with suppress(OSError):
        command, environment = [path, *program.version_arguments], {**os.environ, "LC_ALL": "C"}
        done = run_program(command, _VERSION_TIMEOUT_S, stderr=subprocess.STDOUT, env=environment)
        return program.version_in(done.text)
    return None
