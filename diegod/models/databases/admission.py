"""Decides whether a user's request may change a database's server.

A request is judged by its effect, because `diegod db` sends the same requests as `diegod lrp`.
"""

from collections.abc import Iterator, Sequence

from diegod.database_tools.layout import MEMBERS
from diegod.models.databases.names import database_command
from diegod.models.databases.records import StoredParts
from diegod.models.databases.servers import runs_server, tools_version
from diegod.models.definitions.built_images import built_reference
from diegod.models.network.workload_names import name_of
from diegod.v1.database_pb2 import Database
from diegod.v1.definition_pb2 import LrpDefinition


def server_problem(database: Database, before: StoredParts, requested: StoredParts) -> str:
    """Return why the LRP cannot be changed in this way, or "".

    A fault from before cluster format 7 blocks no other change.
    """
    if before.lrp and not before.server and not requested.server:
        return ""
    change = database_command(database, "db update" if before.server else "db create")
    known = {*_problems(database, before, change)} if before.server and requested.server else ()
    return next((x for x in _problems(database, requested, change) if x not in known), "")


def replacement_problem(present: LrpDefinition, new: LrpDefinition) -> str:
    """Return the `server_problem` that a plan can predict from the definitions alone, or ""."""
    domain, name = present.domain, name_of(present)
    is_replaced = runs_server(present, domain, name) and not runs_server(new, domain, name)
    return _not_its_server(Database(domain=domain, name=name)) if is_replaced else ""


def removal_problem(database: Database, bound_apps: Sequence[str]) -> str:
    """Return why the server cannot be removed, or ""."""
    if not bound_apps:
        return ""
    return (
        f"{database.name} is the server of a database that is bound to {', '.join(bound_apps)}. "
        f"Unbind each app with `{database_command(database, 'db unbind', bound_apps[0])}`, "
        f"then run: {database_command(database, 'db rm')}"
    )


def _problems(database: Database, parts: StoredParts, change: str) -> Iterator[str]:
    if (lrp := parts.lrp) is None:
        return
    name = database.name
    if not runs_server(lrp.definition, database.domain, name):
        yield _not_its_server(database)
    if not built_reference(lrp.definition.rootfs) or (parts.image and parts.image.app):
        yield (
            f"database {name} cannot run the image {lrp.definition.rootfs}, which was not built "
            f"for it. To install newer packages: {change}"
        )
    count = MEMBERS if parts.volume and parts.volume.replicated_by else 1
    is_variable = lrp.mode == LrpDefinition.GLOBAL or lrp.HasField("autoscale")
    if is_variable or lrp.instances != count:
        replicate = database_command(database, "db update", "--replicas", str(MEMBERS))
        wanted = "a variable number of" if is_variable else lrp.instances
        yield (
            f"database {name} cannot have {wanted} instances. To stop it, use "
            f"`{database_command(database, 'lrp stop')}`. To run it on {MEMBERS} machines: "
            f"{replicate}"
        )
    if (version := tools_version(lrp.definition)) < database.tools_version:
        yield (
            f"database {name} has version {database.tools_version} of diegod's tools, and cannot "
            f"return to version {version}. Use a current client, with the same options: "
            f"{change}"
        )


def _not_its_server(database: Database) -> str:
    return (
        f"{database.name} is a database in domain {database.domain}, and this definition does not "
        "run its server on its volume. Choose another name, or see: "
        f"{database_command(database, 'db show')}"
    )
