"""Only unchanged documents are stored concurrently."""

import asyncio

import pytest

from diegod.cli.terminal.session import Session
from diegod.client import Client, DomainError, Reason
from diegod.client.connect import Connection
from diegod.deploy.documents.apply import store_documents
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.lrp_pb2 import DesireLrpReply, DesireLrpRequest, GetLrpReply


class SlowCluster:
    """Logs the start of a write in lower case, and its end in upper case. `a` is the slowest."""

    def __init__(self, **errors):
        self.log, self.errors = "", errors

    async def call(self, name, request, timeout_s):
        if not isinstance(request, DesireLrpRequest):
            return GetLrpReply()
        guid = request.definition.process_guid
        self.log += guid
        for _ in range(20 if guid == "a" else 10):
            await asyncio.sleep(0)
        self.log += guid.upper()
        if guid in self.errors:
            raise DomainError(self.errors[guid], "rejected")
        return DesireLrpReply(desired_lrp={"process_guid": guid})


async def store(cluster):
    client = Client.over(Connection(cluster, close=None))
    documents = [LrpDefinition(process_guid=each) for each in "abcd"]
    return await store_documents(Session(), client, documents, "", [("lrp", x) for x in "abd"])


async def test_a_changed_document_is_stored_alone_and_in_order():
    lrps = await store(cluster := SlowCluster())
    assert cluster.log == "abBAcCdD"
    assert [each.process_guid for each in lrps] == [*"abcd"]


async def test_the_error_of_the_first_document_is_raised_and_no_change_follows():
    cluster = SlowCluster(a=Reason.PERMISSION_DENIED, b=Reason.INVALID_REQUEST)
    with pytest.raises(DomainError) as error:
        await store(cluster)
    assert (error.value.reason, cluster.log) == (Reason.PERMISSION_DENIED, "abBA")
