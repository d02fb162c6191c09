"""Decides which databases a push binds: those of --db, and those of the manifest's `services`."""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from diegod.deploy.caller import Caller
from diegod.deploy.databases.records import find_database, list_databases
from diegod.deploy.lookup.workloads import caller_domain
from diegod.models.databases.names import is_valid_name
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.models.hints.printable import one_line
from diegod.specs.apps.bindings import BindingRequest
from diegod.specs.databases.binding_values import SQL_VARIABLE, scheme_problems, variable_problems
from diegod.v1.app_pb2 import AppConfig

if TYPE_CHECKING:
    from diegod.client import Client


def requested_bindings(
    caller: Caller, given: Iterable[str], services: Sequence[BindingRequest], *, is_preview: bool
) -> list[BindingRequest]:
    """Parse the requested bindings, each NAME[=VARIABLE][:SCHEME]. Raises DeployError."""
    requests = [*map(_parse, given)]
    if not is_preview:
        return [*requests, *services]
    if skipped := sorted({x.database for x in services} - {x.database for x in requests}):
        caller.note(
            f"note: the manifest's services ({', '.join(skipped)}) are not bound, because the app "
            "expires or the manifest does not name it. To bind a database, use --db NAME"
        )
    schemes = {x.variable or SQL_VARIABLE: x.scheme for x in services if x.scheme}
    return [
        replace(x, original_scheme=schemes.get(x.variable or SQL_VARIABLE, "")) for x in requests
    ]


def _parse(text: str) -> BindingRequest:
    binding, _, scheme = text.partition(":")
    name, equals, variable = binding.partition("=")
    if not is_valid_name(name):  # the messages omit the text, because a URL has a password
        why = "--db requires NAME[=VARIABLE][:SCHEME], with a name from diegod db ls"
        raise DeployError(Reason.INVALID_REQUEST, why)
    problems = [*variable_problems(f"--db {name}", variable)] if equals else []
    for problem in (*problems, *scheme_problems(f"--db {name}", scheme)):
        raise DeployError(Reason.INVALID_REQUEST, one_line(str(problem)))
    return BindingRequest(name, variable, scheme=scheme)


async def existing_databases(
    caller: Caller,
    client: "Client",
    requests: Sequence[BindingRequest],
    manifest: AppConfig | None = None,
) -> list[BindingRequest]:
    """Return the requests with their engines. A missing database of --db is a DeployError.

    A missing database that the manifest declares is omitted, because the push creates it.
    """
    declared = {each.name for each in (manifest or AppConfig()).databases}
    domain, found = caller_domain(client), []
    known = {x.name: x for x in await list_databases(client, domain)} if requests else {}
    for each in (x for x in requests if x.database in known or x.database not in declared):
        if each.place and each.database not in known:
            why = f"{each.database} is not a database of domain {domain}, and there is no service "
            why += "broker. If it should be a new database, move it to `databases`"
            caller.warn(f"warning: {each.place}: services: {why}")
        else:
            database = known.get(each.database) or await find_database(client, each.database)
            engine, why = database.known_engine, database.missing_plugin
            found.append(replace(each, engine=engine, missing_plugin=why))
    return found
