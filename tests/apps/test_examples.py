"""Each example forms its cluster by name, and survives an update and the loss of a machine."""

import json

import pytest

from tests.apps.application import Application
from tests.images import etcd, redis

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


def test_etcd_survives_an_update_and_a_lost_machine(app: Application) -> None:
    def etcdctl(*words: str, host: str = "etcd.internal") -> str:
        return app.client("etcdctl", "--endpoints", f"{host}:2379", *words)

    def read(key: str, host: str = "etcd.internal") -> str:
        return etcdctl("get", key, "--print-value-only", host=host)

    app.deploy("etcd", etcd.make)
    assert etcdctl("put", "before", "1") == "OK"
    assert [read("before", f"{index}.etcd.internal") for index in range(3)] == ["1"] * 3

    app.site.run("lrp", "restart", "etcd")
    assert read("before") == "1"

    [status] = json.loads(etcdctl("endpoint", "status", "-w", "json", host="0.etcd.internal"))
    member = f"{status['Status']['header']['member_id']:x}"
    assert any(etcdctl("move-leader", member, host=f"{n}.etcd.internal") for n in range(3))
    with app.without_machine_of("etcd", 0):
        app.until("etcd accepts writes", lambda: etcdctl("put", "during", "2") == "OK")
        assert [(read("before"), read("during")) for _ in range(5)] == [("1", "2")] * 5
    app.until("the member has caught up", lambda: read("during", "0.etcd.internal") == "2")

    with app.without_machine_of("etcd", 0) as cell_id:
        # The steps of "Replace a machine that is permanently lost" in the manual.
        app.await_missing(cell_id)
        app.until("the member is removed", lambda: etcdctl("member", "remove", member))
        add = ("member", "add", "e0", "--peer-urls", "http://0.etcd.internal:2380")
        app.until("the member is added", lambda: etcdctl(*add))
        app.site.run(
            "lrp", "update", "etcd", "--detach", "-e", "ETCD_INITIAL_CLUSTER_STATE=existing"
        )
        app.discard_data_on(cell_id)
    app.site.run("wait", "etcd", "--for", "rolled-out", "--timeout", "150s")
    assert read("during", "0.etcd.internal") == "2"


def test_redis_with_sentinel_survives_an_update_and_a_lost_machine(app: Application) -> None:
    def call(*words: str, host: str = "redis.internal") -> str:
        return app.client("redis-cli", "-h", host, *words)

    def sentinel(*words: str, host: str = "sentinel.internal") -> str:
        return call("-p", "26379", "sentinel", *words, "main", host=host)

    def primary() -> str:
        return sentinel("get-master-addr-by-name").partition("\n")[0]

    def is_complete() -> bool:
        return all(
            sentinel("ckquorum", host=f"{n}.sentinel.internal").startswith("OK 3 usable")
            and sentinel("replicas", host=f"{n}.sentinel.internal").count("link-status\nok") == 2
            for n in range(3)
        )

    app.deploy("redis", redis.make)
    app.until("the Sentinels know each other and both replicas", is_complete)
    assert primary() == "0.redis.internal"
    assert call("set", "before", "1") == "OK"
    app.until("it is replicated", lambda: call("get", "before", host="2.redis.internal") == "1")

    with app.without_machine_of("redis", 0):
        app.until("a new primary accepts writes", lambda: call("set", "during", "2") == "OK")
        assert call("mget", "before", "during") == "1\n2"
        assert primary() in ("1.redis.internal", "2.redis.internal")
    app.until("the old primary follows", lambda: call("get", "during", host="0.redis.internal"))
    assert call("role", host="0.redis.internal").startswith("slave")

    app.until("the Sentinels know each other and both replicas", is_complete)
    with app.without_machine_of("redis", 0) as cell_id:
        app.discard_data_on(cell_id)
    app.until("the replacement has a copy", lambda: call("get", "during", host="0.redis.internal"))

    for guid in ("sentinel", "redis"):
        app.until("the Sentinels know each other and both replicas", is_complete)
        app.site.run("lrp", "restart", guid)
    app.until("it accepts writes after the updates", lambda: call("set", "after", "3") == "OK")
    assert call("mget", "before", "during", "after") == "1\n2\n3"
