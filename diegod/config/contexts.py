"""Reads and writes a user's contexts: the cluster to connect to, and the credentials for it.

`~/.config/diegod/config.toml` holds named contexts, one of which is current. Flags override the
environment, which overrides the context. Does not belong here: connecting (`diegod.client`).
"""

import json
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from diegod.config import rules
from diegod.config.credentials_variable import VARIABLE, InlineTls, decode_credentials
from diegod.config.errors import ContextError
from diegod.config.member_cache import MemberCache
from diegod.config.toml_lines import Path as KeyPath
from diegod.config.toml_lines import key_lines, line_of, read_toml
from diegod.config.user_files import home_directory, replace_file, sudo_user
from diegod.models.hints.did_you_mean import closest, unknown
from diegod.world.text_files import TextError

NO_CLUSTER = (
    "no cluster is configured. Start a local one with: diegod dev. "
    "Or connect to one with: diegod context add"
)


@dataclass(frozen=True)
class TlsFiles:
    """The three files that a client needs for mutual TLS."""

    ca_cert: Path
    client_cert: Path
    client_key: Path

    @classmethod
    def of_user(cls, directory: Path) -> "TlsFiles":
        """Return the paths of the files that `diegod ca issue user` writes."""
        return cls(directory / "ca.crt", directory / "user.crt", directory / "user.key")


@dataclass(frozen=True)
class ClusterContext:
    """One cluster's entry in the contexts file."""

    addresses: tuple[str, ...]
    tls: TlsFiles
    # The name that certificates must have; empty: the name in the client's certificate.
    cluster: str = ""
    domain: str = ""  # empty: all domains, and "default" for new workloads
    #: An ssh command with a member's machine as its last word. Empty: connect directly.
    ssh: tuple[str, ...] = ()


@dataclass(frozen=True)
class Contexts:
    """The contents of the contexts file."""

    current: str = ""
    contexts: Mapping[str, ClusterContext] = field(default_factory=dict)

    def with_context(self, name: str, context: ClusterContext, *, current: bool) -> "Contexts":
        added = {**self.contexts, name: context}
        return Contexts(name if current or not self.current else self.current, added)

    def without(self, name: str) -> "Contexts":
        self.named(name)
        kept = {each: self.contexts[each] for each in self.contexts if each != name}
        return Contexts("" if self.current == name else self.current, kept)

    def using(self, name: str) -> "Contexts":
        self.named(name)
        return replace(self, current=name)

    def named(self, name: str) -> ClusterContext:
        if name in self.contexts:
            return self.contexts[name]
        near = closest(name, self.contexts)
        hint = f" Did you mean {near}?" if near else " List the contexts with: diegod context ls"
        raise ContextError(f'context "{name}" does not exist.{hint}')


@dataclass(frozen=True)
class ClusterTarget:
    """The cluster that a command targets, resolved from flags, environment and context."""

    addresses: tuple[str, ...]
    tls: TlsFiles | InlineTls
    cluster: str
    domain: str
    context: str  # the context's name; empty if only the environment specifies the cluster
    #: If set, the client also uses the other members, and remembers them there.
    member_cache: MemberCache | None = field(default=None, compare=False)
    ssh: tuple[str, ...] = ()  # see ClusterContext


def no_cluster(environ: Mapping[str, str]) -> ContextError:
    from diegod.config.this_machine import missing_context_hint  # only this error needs it

    return ContextError(missing_context_hint(environ) or NO_CLUSTER)


def resolve(environ: Mapping[str, str], flag: str | None = None) -> ClusterTarget:
    """Return the cluster to connect to. Raises ContextError with a one-line message."""
    addresses = tuple(each for each in environ.get("DIEGOD_ADDR", "").split(",") if each)
    if VARIABLE in environ and not flag:  # even if empty: a pipeline must not use another identity
        given = decode_credentials(environ[VARIABLE])
        domain = environ.get("DIEGOD_DOMAIN", "") or given.domain
        return ClusterTarget(addresses or given.addresses, given.tls, "", domain, context="")
    name = flag or environ.get("DIEGOD_CONTEXT", "")
    contexts = read_contexts(contexts_file(environ))
    if not name and not addresses:
        name = contexts.current
    if not name and not addresses:
        raise no_cluster(environ)
    context = contexts.named(name) if name else None
    located = context if flag or not addresses else None  # unless DIEGOD_ADDR overrides it
    return ClusterTarget(
        addresses=addresses if addresses and not flag else _addresses(context, name),
        tls=_tls(environ, context, flag is not None),
        cluster=context.cluster if context else "",
        domain=environ.get("DIEGOD_DOMAIN", "") or (context.domain if context else ""),
        context=name,
        member_cache=_cache(located, environ) if located else None,
        ssh=located.ssh if located else (),
    )


def _cache(context: ClusterContext, environ: Mapping[str, str]) -> MemberCache:
    key = json.dumps([context.cluster, str(context.tls.ca_cert), *context.addresses])
    return MemberCache(key, environ)


def _addresses(context: ClusterContext | None, name: str) -> tuple[str, ...]:
    if context is None or not context.addresses:
        raise ContextError(
            f'context "{name}" has no address. Set one with: diegod context add {name} --address'
        )
    return context.addresses


def _tls(environ: Mapping[str, str], context: ClusterContext | None, flag: bool) -> TlsFiles:
    """Return the TLS files.

    The environment overrides each file of the context, unless a flag selected that context.
    """
    own = context.tls if context else TlsFiles(Path(), Path(), Path())
    if flag:
        return own
    files = TlsFiles(
        Path(environ.get("DIEGOD_CACERT", "") or own.ca_cert),
        Path(environ.get("DIEGOD_CLIENT_CERT", "") or own.client_cert),
        Path(environ.get("DIEGOD_CLIENT_KEY", "") or own.client_key),
    )
    if Path() in (files.ca_cert, files.client_cert, files.client_key):
        raise ContextError(
            "DIEGOD_ADDR is set, but the TLS credentials are not. "
            "Set DIEGOD_CACERT, DIEGOD_CLIENT_CERT and DIEGOD_CLIENT_KEY, or use a context"
        )
    return files


def contexts_file(environ: Mapping[str, str]) -> Path:
    """Return the path of the user's contexts file. Under sudo, use the invoking user's."""
    if environ.get("XDG_CONFIG_HOME"):
        return Path(environ["XDG_CONFIG_HOME"]) / "diegod" / "config.toml"
    return home_directory(environ) / ".config" / "diegod" / "config.toml"


def read_contexts(path: Path) -> Contexts:
    """Parse the contexts file.

    A missing file has no contexts. Raises ContextError with all problems.
    """
    try:
        text, table = read_toml(path)
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return Contexts()
    except TextError as error:
        raise _unusable(path, [f"{path}:{error.line} {error.message}"]) from None
    except OSError as error:
        raise _unusable(path, [f"{path} cannot be read: {error.strerror or error}"]) from None
    reader = _Reader(path, key_lines(text))
    contexts = reader.contexts(table)
    if reader.problems:
        raise _unusable(path, reader.problems)
    return contexts


def _unusable(path: Path, problems: list[str]) -> ContextError:
    return ContextError(f"the contexts file {path} is invalid: fix it or move it away", problems)


def _text(value: Any) -> str:
    if not isinstance(value, str):
        raise ValueError(f"{rules.shown(value)} is not a string")
    return value


def _ssh_command(value: Any) -> tuple[str, ...]:
    if not isinstance(value, list) or len(value) < 2 or "\0" in "".join(map(_text, value)):
        example = '["ssh", "admin@203.0.113.7"]'
        raise ValueError(f"{rules.shown(value)} is not a command with a destination: {example}")
    return tuple(value)


#: Key -> its validation rule, and whether it is optional.
_KEYS: Mapping[str, tuple[rules.Rule[Any], bool]] = {
    "addresses": (rules.list_of(rules.address), False),
    "ca_cert": (rules.text, False),
    "client_cert": (rules.text, False),
    "client_key": (rules.text, False),
    "cluster": (_text, True),
    "domain": (_text, True),
    "ssh": (_ssh_command, True),
}


@dataclass
class _Reader:
    """Converts a TOML table to contexts, and collects all problems with their line numbers."""

    path: Path
    lines: dict[KeyPath, int]
    problems: list[str] = field(default_factory=list)

    def contexts(self, table: dict[str, Any]) -> Contexts:
        known = ("current", "contexts")
        for key in table:
            if key not in known:
                self._problem((key,), unknown(key, known))
        current, named = table.get("current", ""), table.get("contexts", {})
        if not isinstance(current, str):
            self._problem(("current",), f"{rules.shown(current)} is not a context name")
        if not isinstance(named, dict):
            self._problem(("contexts",), "must be a table of contexts")
            return Contexts()
        read = {name: self._context(name, entry) for name, entry in named.items()}
        return Contexts(str(current), {name: each for name, each in read.items() if each})

    def _context(self, name: str, entry: Any) -> ClusterContext | None:
        around, before = ("contexts", name), len(self.problems)
        if not isinstance(entry, dict):
            self._problem(around, "must be a table")
            return None
        for key in entry:
            if key not in _KEYS:
                self._problem((*around, key), unknown(key, _KEYS))
        values = {key: self._value((*around, key), entry) for key in _KEYS}
        if len(self.problems) > before:
            return None
        files = (Path(values[key]) for key in ("ca_cert", "client_cert", "client_key"))
        cluster, domain, ssh = values["cluster"] or "", values["domain"] or "", values["ssh"] or ()
        return ClusterContext(values["addresses"], TlsFiles(*files), cluster, domain, ssh)

    def _value(self, path: KeyPath, entry: dict[str, Any]) -> Any:
        key = path[-1]
        rule, may_be_left_out = _KEYS[key]
        if key not in entry:
            if not may_be_left_out:
                self._problem(path, "is required")
            return None
        try:
            return rule(entry[key])
        except ValueError as error:
            self._problem(path, str(error))
            return None

    def _problem(self, path: KeyPath, message: str) -> None:
        *around, key = path
        where = f" [{'.'.join(around)}]" if around else ""
        self.problems.append(f"{self.path}:{line_of(self.lines, path)}{where} {key}: {message}")


def write_contexts(
    contexts: Contexts, environ: Mapping[str, str], fallback: Path | None = None
) -> str | None:
    """Atomically replace the user's contexts file, and make it readable only by its owner.

    If the home directory is not writable, write the file under `fallback` and return a message that
    reports this. Without a fallback, raise ContextError.
    """
    path = contexts_file(environ)
    try:
        replace_file(path, _as_toml(contexts), sudo_user(environ))
    except OSError as error:
        why = (error.strerror or str(error)).lower()
        if fallback is None:
            raise ContextError(
                f"cannot write {path} ({why}). Set XDG_CONFIG_HOME to a writable directory"
            ) from None
        replace_file(fallback / "diegod" / "config.toml", _as_toml(contexts), None)
        return (
            f"cannot write {path} ({why}), so the context was saved elsewhere. "
            f"To use it, run: export XDG_CONFIG_HOME={fallback}"
        )
    return None


def chown_to_sudo_user(paths: Iterable[Path], environ: Mapping[str, str]) -> None:
    """Under sudo, make the invoking user the owner of these paths."""
    owner = sudo_user(environ)
    for path in paths if owner else ():
        os.chown(path, owner.pw_uid, owner.pw_gid)  # type: ignore[union-attr]


def _as_toml(contexts: Contexts) -> str:
    lines = [f"current = {_quoted(contexts.current)}"]
    for name in sorted(contexts.contexts):
        context = contexts.contexts[name]
        addresses = ", ".join(_quoted(each) for each in context.addresses)
        lines += [
            "",
            f"[contexts.{_quoted(name)}]",
            f"addresses = [{addresses}]",
            f"ca_cert = {_quoted(str(context.tls.ca_cert))}",
            f"client_cert = {_quoted(str(context.tls.client_cert))}",
            f"client_key = {_quoted(str(context.tls.client_key))}",
            f"cluster = {_quoted(context.cluster)}",
            f"domain = {_quoted(context.domain)}",
        ]
        if context.ssh:  # earlier releases reject the key
            lines.append(f"ssh = [{', '.join(map(_quoted, context.ssh))}]")
    return "\n".join(lines) + "\n"


def _quoted(text: str) -> str:
    """Quote text as a TOML basic string.

    This is JSON quoting, except for one control character that JSON does not escape.
    """
    return json.dumps(text, ensure_ascii=False).replace("\x7f", "\\u007f")
