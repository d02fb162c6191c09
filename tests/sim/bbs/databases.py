"""Clients with new and old tools create, change and remove databases during BBS faults.

They abandon operations, and send mistaken requests. Every member checks after each command that a
record exists exactly while its secret does, that it agrees with its server, and that no user has
broken a server, lowered the version of its tools, or removed it under a bound app.
"""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple

from diegod.database_tools.layout import RESTORING_KEY
from diegod.engines.builtin import DEFAULT_ENGINE
from diegod.internal.v1.command_pb2 import Command
from diegod.models.databases.servers import TOOLS_HEADER
from diegod.models.definitions.built_images import built_rootfs
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.core.apps.records import release_key
from diegod.raftbbs.member import Member
from diegod.raftbbs.store.state import StateView
from diegod.rpc.client import ClusterClient
from diegod.rpc.methods import method
from diegod.specs.databases.parts import database_parts
from diegod.v1.app_pb2 import Release
from diegod.v1.database_pb2 import Database, DatabaseOperation
from diegod.v1.definition_pb2 import LrpDefinition

if TYPE_CHECKING:
    from tests.sim.bbs.run import Bbs

#: The version of the tools that each client installs. Version 1 has no header.
CLIENTS = {"dba-old": 1, "dba-a": 2, "dba-b": 2}
COUNTS = (
    *(f"databases: {each} finished" for each in ("create", "restore", "remove", "delete")),
    *(f"databases: {each} rejected" for each in ("replace", "scale", "downgrade", "remove_lrp")),
    "databases: operations abandoned",
)
_NAMES, _DOMAIN, _DIGEST = ("orders", "users"), "data", "sha256:" + "d" * 64
_THINK_S, _ABANDONED = 0.1, 0.1
_OPERATIONS = {"create": 5, "restore": 1, "remove": 1, "delete": 2, "bind": 1, "unbind": 1}
_MISTAKES = {"replace": 1, "scale": 1, "roll_back": 1, "downgrade": 2, "remove_lrp": 2}
#: A method, and the fields of its request.
_Step = tuple[str, dict[str, Any]]


async def manage(bbs: "Bbs", user: str, client: ClusterClient) -> None:
    chance, weights = bbs.chance(f"databases of {user}"), _OPERATIONS | _MISTAKES
    while not bbs.is_over:
        await asyncio.sleep(chance.expovariate(1 / _THINK_S))
        verb = chance.choices([*weights], [*weights.values()])[0]
        lock: dict[str, int] = {}
        _record_image(bbs)
        for path, fields in _steps(verb, chance.choice(_NAMES), CLIENTS[user], chance.randrange(2)):
            if chance.random() < _ABANDONED:
                bbs.counts["databases: operations abandoned"] += 1
                break
            row = method(f"diegod.v1.{path}")
            try:
                reply = await client.call(row.name, row.request(**fields, **lock), 3.0)
            except DomainError as error:
                if verb in _OPERATIONS and _is_done(path, error):
                    continue
                if error.reason is Reason.RESOURCE_CONFLICT:
                    bbs.counts[f"databases: {verb} rejected"] += 1
                break
            if path == "AppService/Lock":
                lock["token"] = reply.app.lock.token
        else:
            bbs.counts[f"databases: {verb} finished"] += 1


def _is_done(path: str, error: DomainError) -> bool:
    """Whether an earlier operation has done this step."""
    done = Reason.RESOURCE_CONFLICT if path == "SecretService/Set" else Reason.RESOURCE_NOT_FOUND
    return error.reason is done


def _steps(verb: str, name: str, tools: int, variant: int) -> Iterator[_Step]:
    lrp, secret = {"process_guid": name}, {"domain": _DOMAIN, "name": f"db_{name}"}
    volume, binding = f"db_{name}_{_DOMAIN}", f"db_{name}_binding_{name}-app"
    intent = {"domain": _DOMAIN, "name": name, "operation": {"kind": verb.upper()}, "memory_mb": 1}
    if verb in ("create", "restore"):
        keys = [DEFAULT_ENGINE.data_format, *([RESTORING_KEY] if verb == "restore" else [])]
        values = dict.fromkeys(keys, b"1")
        yield "SecretService/Set", {**secret, "values": values, "expected_version": 0}
        yield "DatabaseService/Update", intent
        yield "VolumeService/Create", {"domain": _DOMAIN, "name": volume, "size_mb": 100}
        if verb == "restore":
            yield "SecretService/Set", {**secret, "removed_keys": [RESTORING_KEY]}
        yield "LrpService/Desire", {"definition": _server(name, 256 << variant, tools)}
    elif verb in ("remove", "delete"):
        yield "DatabaseService/Update", intent
        yield "SecretService/Remove", {**secret, "name": binding}
        yield "LrpService/Remove", lrp
        if verb == "delete":
            yield "VolumeService/Remove", {"name": volume}
            yield "SecretService/Remove", secret
    elif verb in ("bind", "unbind"):
        app = {"domain": _DOMAIN, "name": f"{name}-app"}
        used = [{"name": binding, "key": "url", "environment_variable": "URL"}] * (verb == "bind")
        yield "SecretService/Set", {**secret, "name": binding, "values": {"url": b"1"}}
        yield "AppService/Lock", {**app, "create": True}
        yield "AppService/Update", {**app, "draft_config": {"secrets": used}}
        yield "AppService/Unlock", app
    else:
        other = {**lrp, "domain": _DOMAIN, "rootfs": "preloaded:busybox", "instances": 1}
        other["action"] = {"run": {"path": "/bin/true"}}
        yield {
            "replace": ("LrpService/Desire", {"definition": other}),
            "scale": ("LrpService/Scale", {**lrp, "instances": 2 * variant}),
            "roll_back": ("LrpService/Control", {**lrp, "verb": "ROLLBACK", "to_version": 1}),
            "downgrade": ("LrpService/Desire", {"definition": _server(name, 384, 1)}),
            "remove_lrp": ("LrpService/Remove", lrp),
        }[verb]


@cache
def _server(name: str, memory_mb: int, tools: int) -> LrpDefinition:
    """Return a real definition, in which a header replaces the large file of the tools."""
    record = Database(name=name, domain=_DOMAIN, memory_mb=memory_mb)
    record.settings["work_mem"] = f"{memory_mb}kB"
    record.image.rootfs = built_rootfs(_DOMAIN, "postgres", "", _DIGEST)
    server = database_parts(record, DEFAULT_ENGINE).server
    server.volume_mounted_files[0].content = f"{TOOLS_HEADER}{tools}\n" if tools > 1 else "# 0.5\n"
    return server


def _record_image(bbs: "Bbs") -> None:
    """Record the image on the leader directly, because the scripted cells cannot build one."""

    async def submit(member: Member) -> None:
        image = {"digest": _DIGEST, "built_domain": _DOMAIN}
        with suppress(DomainError):
            await member.submit([Command(by="user/builder", keep_image={"image": image})])

    for each in bbs.members:
        if each.leads and each.process and each.member:
            state = each.state()
            with state.transaction:
                if not state.imported_image(_DIGEST):
                    each.process.spawn(submit(each.member))


class Stored(NamedTuple):
    """What a state has under a database's name. It does not use the product's rules."""

    record: Database | None
    has_secret: bool
    has_volume: bool
    is_bound: bool
    is_broken: bool  # an LRP has the name, and is not one instance of the server
    server: tuple[int, int] | None  # the memory and the tools' version of an LRP with the volume


def stored(state: StateView) -> dict[str, Stored]:
    return {name: _stored(state, name) for name in _NAMES}


def _stored(state: StateView, name: str) -> Stored:
    server, is_broken = None, False
    if (lrp := state.desired_lrp(name)) and not lrp.removing:
        found = LrpDefinition.FromString(state.lrp_definition(name, lrp.definition_revision) or b"")
        if found.volume_mounts:
            header = found.volume_mounted_files[0].content
            server = found.memory_mb, 2 if "version 2" in header else 1
        is_broken = server is None or lrp.instances != 1
    draft = state.get(Release, release_key(_DOMAIN, f"{name}-app", 0)) or Release()
    is_bound = any(state.secret(_DOMAIN, each.name) for each in draft.config.secrets)
    record, secret = state.get(Database, f"{_DOMAIN}/{name}"), state.secret(_DOMAIN, f"db_{name}")
    volume = state.volume(f"db_{name}_{_DOMAIN}")
    has_volume = volume is not None and not volume.removing
    return Stored(record, secret is not None, has_volume, is_bound, is_broken, server)


def violations(before: dict[str, Stored], after: dict[str, Stored]) -> Iterator[str]:
    """Check the states around a command. The simulated brains never change an LRP."""
    for name, new in after.items():
        record, old = new.record, before.get(name, new)
        if (record is not None) != new.has_secret:
            yield f"database {name} has only one of its record and its secret"
        if record is None:
            continue
        recorded = (record.memory_mb, record.tools_version) if record.has_server else None
        if recorded != new.server:
            yield f"database {name} has the server {new.server}, but its record has {recorded}"
        if new.server and record.settings != {"work_mem": f"{new.server[0]}kB"}:
            yield f"the record of database {name} lacks the settings of its server"
        operation = DatabaseOperation.Kind.Name(record.operation.kind)
        if new.server and operation in ("CREATE", "RESTORE"):
            yield f"database {name} has a server, and the unfinished operation {operation}"
        if old.record is None or (old.is_broken and not old.server):
            continue  # an LRP had the name before the database did
        if new.is_broken and not old.is_broken:
            yield f"the LRP {name} is no longer one instance of its database's server"
        if record.tools_version < old.record.tools_version and (new.has_volume or new.server):
            yield f"the tools of database {name} returned to version {record.tools_version}"
        if old.server and old.is_bound and not new.server:
            yield f"the server of database {name} was removed while an app was bound"
