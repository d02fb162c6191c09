"""The definitions that `upgrade check` names, because they seem to call another domain."""

import pytest

from diegod.cli.upgrade.cross_domain_calls import cross_domain_calls
from diegod.specs.compose.project import EXPOSED_TAG
from diegod.v1.definition_pb2 import LrpDefinition
from diegod.v1.record_pb2 import DesiredLrp

STORE = DesiredLrp(process_guid="store", domain="shop", ports=[{"container_port": 7400}])


def fixes(*lrps, **fields):
    caller = LrpDefinition(domain="blog", **fields)
    return [each.cure for each in cross_domain_calls([("lrp web", caller)], lrps)]


def command(*args):
    return {"action": {"run": {"path": "client", "args": args}}}


@pytest.mark.parametrize(
    "fields",
    [
        {"environment_variables": {"URL": "redis://store/0"}},
        {"environment_variables": {"URL": "postgres://ann:secret@Store:5432/app"}},
        {"environment_variables": {"REDIS_HOST": "store"}},
        {"environment_variables": {"PEERS": "0.store.internal,1.store.internal"}},
        {"environment_variables": {"PEERS": "cache:1,store:7400"}},
        {"volume_mounted_files": [{"content": 'database:\n  host: "store"\n'}]},
        command("-h", "store"),
        command("--host=store"),
        command("-c", "echo row | nc -w 1 store 7400"),
    ],
)
def test_a_short_name_of_another_domain_is_named_with_its_full_name(fields):
    assert fixes(STORE, **fields) == ["use store.shop.internal before you upgrade"]


@pytest.mark.parametrize(
    "text",
    [
        *("store", "/var/lib/store", "store:16", "https://store.example.com", "http://bookstore"),
        *("http://store.shop.internal:7400", "store.internal.example.com"),
    ],
)
def test_other_uses_of_the_word_are_not_named(text):
    assert fixes(STORE, environment_variables={"VALUE": text}) == []


def test_a_name_that_still_resolves_is_not_named():
    call = command("http://store:7400")
    own = DesiredLrp(process_guid="x", domain="blog", aliases=["store"])
    assert fixes(STORE, own, **call) == fixes(STORE, networks=["shop/default"], **call) == []


def test_a_call_to_a_port_of_an_image_is_named_until_the_port_is_closed():
    store, call = DesiredLrp(), command("http://store.shop.internal:7400")
    store.CopyFrom(STORE)
    store.definition.metric_tags[EXPOSED_TAG] = "image"
    assert fixes(store, **call) == ["list the port under `expose` of store in project shop"]
    store.ports[0].inferred = True
    assert fixes(store, **call) == []
