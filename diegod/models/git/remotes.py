"""Parses and validates the address of a repository, and the other settings of a connection."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from diegod.models import limits
from diegod.models.errors import Problem
from diegod.models.validation import field_rules as rules
from diegod.v1.git_pb2 import GitPreviews, GitRemote, GitSource

_USER = r"(?:(?P<user>\w[\w.+%-]*)@)"
_HOST = r"(?P<host>\w[\w.-]*|\[[0-9a-fA-F:]+\])"
_PATH = r"[\w~%.][\w~%./+@=,-]*"
_URL = re.compile(rf"(?:https|ssh)://{_USER}?{_HOST}(?::(?P<port>\d{{1,5}}))?/{_PATH}", re.ASCII)
_SCP = re.compile(rf"{_USER}{_HOST}:(?P<port>)/?{_PATH}", re.ASCII)
_HOST_KEY = re.compile(r"[a-z][a-z0-9@.-]+ [A-Za-z0-9+/]+=*")
#: What `git check-ref-format` rejects.
#: For --branch, it selects the repository's default branch. Git allows no branch with this name.
DEFAULT_BRANCH = "HEAD"
_NO_BRANCH = re.compile(r"[\x00-\x20\x7f~^:?*\[\\]|\.\.|@\{|//|^[-/.]|/\.|[/.]$|\.lock(/|$)")
_AZURE_SSH_HOSTS = ("ssh.dev.azure.com", "vs-ssh.visualstudio.com")
COMMIT_ID = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")


class GitServer(NamedTuple):
    is_ssh: bool
    user: str
    host: str  # an IPv6 address has brackets
    port: int


def git_server(url: str) -> GitServer:
    """Raises ValueError. Its message omits the URL, which may contain a password."""
    is_ssh = not url.startswith("https://")
    if found := _URL.fullmatch(url) or _SCP.fullmatch(url):
        port = int(found["port"] or (22 if is_ssh else 443))
        if 0 < port <= limits.PORT_MAX:
            return GitServer(is_ssh, found["user"] or "", found["host"].lower(), port)
    if re.match(r"\w+://[^/:]*:[^/]*@", url):
        raise ValueError("must not contain a password. Pass that with --token-stdin")
    if url.startswith(("http://", "git://")):
        raise ValueError("must use HTTPS or SSH, so that the network cannot alter the code")
    raise ValueError("must be https://HOST/PATH, git@HOST:PATH or ssh://git@HOST:PORT/PATH")


def repository_path(url: str) -> str:
    """Return the path in a valid URL, without the slashes around it."""
    rest = url.partition("://")[2]
    return (rest.partition("/")[2] if rest else url.rpartition(":")[2]).strip("/")


def is_branch_name(name: str) -> bool:
    is_short = name.isprintable() and 0 < len(name.encode()) <= limits.GIT_BRANCH_BYTES_MAX
    return is_short and not _NO_BRANCH.search(name)


def connection_problems(remote: GitRemote, source: GitSource) -> Iterator[Problem]:
    try:
        server = git_server(remote.url)
    except ValueError as error:
        yield Problem("url", str(error))
    else:
        if server.is_ssh and remote.token:
            yield Problem("url", "is for SSH, but a token is for HTTPS")
        if server.is_ssh and server.host in _AZURE_SSH_HOSTS:
            fix = "Use the repository's HTTPS URL, and pass a token with --token-stdin"
            yield Problem("url", f"is for Azure DevOps, which rejects Ed25519 deploy keys. {fix}")
        if not server.is_ssh and re.match("gh[a-z]_|github_pat_|gl[a-z]+-.{20}", server.user):
            yield Problem("url", "must not contain a token. Pass that with --token-stdin")
    if not all(map(_HOST_KEY.fullmatch, remote.host_keys)):
        yield Problem("host_keys", "must each be TYPE BASE64")
    if not remote.token.isprintable():
        yield Problem("token", "must be one line")
    if remote.ca_pem and "-----BEGIN CERTIFICATE-----" not in remote.ca_pem:
        yield Problem("ca_pem", "must contain a certificate in PEM format")
    if remote.ByteSize() > limits.GIT_REMOTE_BYTES_MAX:
        yield Problem("remote", f"is larger than {limits.GIT_REMOTE_BYTES_MAX} bytes with its CAs")
    if source.branch and not is_branch_name(source.branch):
        yield Problem("branch", f"{rules.shortened(source.branch)!r} is not a valid branch name")
    for name, path in (("path", source.path), ("manifest", source.manifest)):
        if path.startswith("/") or ".." in path.split("/") or not path.isprintable():
            yield Problem(name, "must be a relative path in the repository, without ..")


def preview_problems(previews: GitPreviews) -> Iterator[Problem]:
    yield from rules.required("domain", previews.domain)
    yield from rules.domain("domain", previews.domain)
    yield from rules.between("expires_in_ms", previews.expires_in_ms, 1, limits.APP_EXPIRY_MS_MAX)
    yield from rules.between("patterns", len(previews.patterns), 1, limits.GIT_PATTERNS_MAX)
    for each in previews.patterns:
        if each.startswith("refs/") or not is_branch_name(re.sub(r"[*?\[]", "x", each)):
            why = f"{rules.shortened(each)!r} matches no branch name. Use one like 'feature/*'"
            yield Problem("patterns", why)
    routes = previews.config.routes
    if routes.tcp or not all(each.hostname.startswith("*.") for each in routes.http):
        yield Problem("route", "must start with *., which each preview replaces with its name")
