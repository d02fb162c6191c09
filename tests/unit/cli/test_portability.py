"""The client imports without the modules and functions that Windows or macOS lack."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.integration

SCRIPT = """
import asyncio, importlib, os, pkgutil, select, signal, socket, sys

for name in "fcntl grp pty pwd resource syslog termios tty lmdb pysyncobj diegod_runc".split():
    sys.modules[name] = None
for module, names in (
    (os, "O_CLOEXEC O_DIRECTORY O_NOFOLLOW O_PATH chown geteuid getuid getxattr killpg"),
    (signal, "SIGHUP SIGKILL SIGPIPE SIGQUIT SIGUSR1 SIGWINCH"),
    (socket, "AF_NETLINK AF_UNIX"),
    (select, "epoll poll"),
):
    for name in names.split():
        delattr(module, name)
for package in ("diegod.builders", "diegod.cli", "diegod.client", "diegod.specs"):
    for found in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
        print(importlib.import_module(found.name).__name__)
"""


def test_every_client_module_imports():
    imported = subprocess.check_output([sys.executable, "-c", SCRIPT], text=True).split()
    assert {"diegod.cli.apps.push", "diegod.cli.user.credentials"} <= set(imported)
