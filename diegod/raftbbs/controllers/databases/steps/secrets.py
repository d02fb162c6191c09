"""Writes the secrets of a database."""

from collections.abc import Iterable, Mapping

from diegod.models.errors import Reason
from diegod.raftbbs.controllers.databases.actions import Steps, call, ignoring
from diegod.raftbbs.controllers.databases.work import DatabaseWork
from diegod.rpc.methods.resources import SecretApi
from diegod.v1.secret_pb2 import RemoveSecretRequest, SetSecretRequest


def set_keys(
    work: DatabaseWork, values: Mapping[str, bytes], removed: Iterable[str] = (), name: str = ""
) -> Steps[None]:
    """Change the database's secret, or the named one, unless it has that state."""
    name = name or work.database.secret_name
    present = work.secret_values(name)
    request = SetSecretRequest(domain=work.domain, name=name)
    request.values.update({k: v for k, v in values.items() if present.get(k) != v})
    request.removed_keys.extend(each for each in removed if each in present)
    if request.values or request.removed_keys:
        yield from call(SecretApi.SET, request)


def drop_secret(work: DatabaseWork, name: str) -> Steps[None]:
    if work.state.secret(work.domain, name):
        request = RemoveSecretRequest(domain=work.domain, name=name)
        yield from ignoring(call(SecretApi.REMOVE, request), Reason.RESOURCE_NOT_FOUND)
