"""Runs Git with a connection's credentials, which only the connected server receives."""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import unquote

from diegod.models.git.remotes import GitServer, git_server
from diegod.v1.git_pb2 import GitRemote
from diegod.world.programs import run_program

_PUBLIC_CAS = Path("/etc/ssl/certs/ca-certificates.crt")
#: Every other server would also fail the check of its host key, before ssh uses the deploy key.
_SSH_OPTIONS = (
    *("StrictHostKeyChecking=yes", "GlobalKnownHostsFile=/dev/null", "UpdateHostKeys=no"),
    *("BatchMode=yes", "IdentitiesOnly=yes", "IdentityAgent=none", "ConnectTimeout=10"),
    "ServerAliveInterval=20",
)
#: ssh opens no connection to another host or port.
_SSH_CONFIG = """\
Match originalhost {host} exec "test %p = {port}"
  ProxyCommand none
Match all
  ProxyCommand sh -c "echo SSH is used only for the connected server >&2"
"""
#: Lines that would displace the cause from a message.
_NOISE = (
    *("@", "Please make sure", "and the repository", "fatal: Could not read from remote"),
    *("Failed to clone", "Errors logged to", "Use `git lfs logs", "error: external filter"),
)
_CHANGED_KEY = re.compile(r"key sent by the remote host is\s+(SHA256:[\w+/]{43})")


class GitError(Exception):
    """A Git command failed. The message is one line."""


@dataclass(frozen=True)
class Git:
    environ: dict[str, str]

    def run(self, *arguments: str, timeout_s: float) -> str:
        """Return the output. Raises GitError."""
        try:
            result = run_program(
                ["git", *arguments], timeout_s, env=self.environ, start_new_session=True
            )
        except OSError as error:
            raise GitError(str(error)) from None
        if result.status:
            raise GitError(_cause(result.error_text) or result.why)
        return result.text


def _cause(errors: str) -> str:
    if changed := _CHANGED_KEY.search(errors):  # the advice of ssh names a temporary file
        return (
            f"the server's host key has changed to {changed[1]}. If its operator confirms that "
            "fingerprint, pass it to diegod app connect with --host-key"
        )
    lines = (each.strip() for each in errors.splitlines())
    causes = dict.fromkeys(each for each in lines if each and not each.startswith(_NOISE))
    return " ".join([*causes][-4:]).removeprefix("fatal: ")


@contextmanager
def git_for(remote: GitRemote, proxy: str = "") -> Iterator[Git]:
    """Set up Git with credentials in memory-backed files, which exist only during the block.

    `proxy` replaces the proxies of the environment.
    """
    server = git_server(remote.url)
    with TemporaryDirectory(dir="/dev/shm") as directory:
        host = server.host.strip("[]")
        name = host if server.port == 22 else f"[{host}]:{server.port}"
        files = {
            "key": remote.ssh_key,
            "known_hosts": "".join(f"{name} {each}\n" for each in remote.host_keys),
            "ssh_config": _SSH_CONFIG.format(
                host=host if server.is_ssh else "!*", port=server.port
            ),
            "login": f"username={unquote(server.user) or 'git'}\npassword={remote.token}\n",
            "ca.pem": remote.ca_pem and f"{remote.ca_pem}\n{_PUBLIC_CAS.read_text('utf-8')}",
        }
        for file, text in files.items():
            Path(directory, file).touch(0o600)
            Path(directory, file).write_text(text, "utf-8")
        options = (*_SSH_OPTIONS, f"UserKnownHostsFile={directory}/known_hosts")
        ssh = f"ssh -F {directory}/ssh_config -i {directory}/key -o{' -o'.join(options)}"
        proxies = {k: v for k, v in os.environ.items() if k.lower().endswith("_proxy")}
        environ = ({"http_proxy": proxy, "https_proxy": proxy} if proxy else proxies) | {
            "PATH": os.environ["PATH"],
            "HOME": directory,
            "SHELL": "/bin/sh",
            "LC_ALL": "C.UTF-8",
            "GIT_ALLOW_PROTOCOL": "https:ssh",
            "GIT_TERMINAL_PROMPT": "0",
            "GIT_SSH_COMMAND": ssh,
        }
        for number, (key, value) in enumerate(_settings(remote, server, directory)):
            environ[f"GIT_CONFIG_KEY_{number}"], environ[f"GIT_CONFIG_VALUE_{number}"] = key, value
            environ["GIT_CONFIG_COUNT"] = str(number + 1)
        yield Git(environ)


def _settings(remote: GitRemote, server: GitServer, directory: str) -> Iterator[tuple[str, str]]:
    yield from {"http.lowSpeedLimit": "100", "http.lowSpeedTime": "60"}.items()
    yield from {"filter.lfs.process": "git-lfs filter-process", "filter.lfs.required": "1"}.items()
    yield "maintenance.auto", "false"
    yield "http.sslCAPath", "/dev/null"  # curl would also load each CA twice from its directory
    if remote.ca_pem:
        yield "http.sslCAInfo", f"{directory}/ca.pem"
    if not server.is_ssh:
        origin = f"https://{server.host}:{server.port}".removesuffix(":443")
        yield f"url.{origin}/.insteadOf", f"git@{server.host}:"  # for submodules
        if remote.token:
            # Git LFS would repeat a request without end, if it got a rejected token again.
            script = f"cd {directory}; [ $1 != erase ] || : >login; cat login"
            yield f"credential.{origin}.helper", f"!f() {{ {script}; }}; f"
