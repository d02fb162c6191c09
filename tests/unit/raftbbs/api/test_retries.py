"""A retry changes nothing, also after another write has changed or removed its record."""

from copy import deepcopy

import pytest

from diegod.raftbbs.api.cluster.settings import SettingService
from diegod.raftbbs.api.resources.secrets import SecretService
from diegod.raftbbs.api.workloads.domains import DomainService
from diegod.v1.domain_pb2 import RemoveDomainRequest, UpsertDomainRequest
from diegod.v1.lrp_pb2 import DesireLrpRequest, RemoveLrpRequest, ScaleLrpRequest
from diegod.v1.secret_pb2 import RemoveSecretRequest, SetSecretRequest
from diegod.v1.setting_pb2 import SetSettingRequest
from tests.unit.raftbbs.bbs import ANN, an_lrp, running

REMOVE = RemoveLrpRequest(process_guid="web")


def desire(**fields):
    return DesireLrpRequest(definition=an_lrp(**fields))


def scale(instances):
    return ScaleLrpRequest(process_guid="web", instances=instances)


def secret(password):
    return SetSecretRequest(name="db", values={"password": password})


def setting(name):
    return SetSettingRequest(key="router.acme.email", values=[f"{name}@example.com"])


CASES = {
    "scale": (scale(2), scale(5)),
    "update": (desire(memory_mb=32), desire(memory_mb=48)),
    "update and removal": (desire(instances=3), REMOVE),
    "removal and creation": (REMOVE, desire()),
    "secret": (secret(b"old"), secret(b"new")),
    "secret and removal": (secret(b"old"), RemoveSecretRequest(name="db")),
    "setting": (setting("old"), setting("new")),
    "domain and removal": (UpsertDomainRequest(domain="shop"), RemoveDomainRequest(domain="shop")),
}


async def send(bbs, request, request_id):
    """Return the store's revision after the request."""
    handlers = {
        DesireLrpRequest: bbs.lrps.desire,
        ScaleLrpRequest: bbs.lrps.scale,
        RemoveLrpRequest: bbs.lrps.remove,
        SetSecretRequest: SecretService(bbs.handle).set,
        RemoveSecretRequest: SecretService(bbs.handle).remove,
        SetSettingRequest: SettingService(bbs.handle).set,
        UpsertDomainRequest: DomainService(bbs.handle).upsert,
        RemoveDomainRequest: DomainService(bbs.handle).remove,
    }
    request = deepcopy(request)
    request.request_id = request_id
    await handlers[type(request)](request, ANN)
    with bbs.handle.state() as state:
        return state.counters().revision


@pytest.mark.parametrize(("first", "second"), CASES.values(), ids=CASES)
async def test_a_retry_does_not_undo_a_later_write(tmp_path, first, second):
    async with running(tmp_path / "m1") as bbs:
        await send(bbs, desire(), "r0")
        await send(bbs, first, "r1")
        revision = await send(bbs, second, "r2")
        assert await send(bbs, first, "r1") == revision
        assert await send(bbs, first, "r3") > revision


async def test_a_retry_is_not_rejected_for_its_expected_revision(tmp_path):
    async with running(tmp_path / "m1") as bbs:
        request = scale(2)
        request.request_id, request.expected_revision = "r1", await send(bbs, desire(), "r0")
        reply = await bbs.lrps.scale(request, ANN)
        await send(bbs, scale(5), "r2")
        assert await bbs.lrps.scale(request, ANN) == reply


@pytest.mark.parametrize("request_id", ["", "constant"])
async def test_a_client_without_unique_ids_can_restore_an_earlier_value(tmp_path, request_id):
    async with running(tmp_path / "m1") as bbs:
        first = secret(b"a")
        requests = [first, secret(b"b"), first, RemoveSecretRequest(name="db"), first]
        assert len({await send(bbs, each, request_id) for each in requests}) == len(requests)
