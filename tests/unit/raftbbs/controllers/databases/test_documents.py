"""`apply` and `plan` with the document of a database, against a real leader."""

import asyncio

import pytest

from diegod.deploy.documents.apply import apply_documents, plan_documents
from diegod.deploy.documents.files import read_documents
from diegod.deploy.documents.kinds import ordered
from diegod.deploy.documents.plan_texts import plan_lines
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.specs.apply_order import ref_of
from tests.unit.raftbbs.api.teams import ADMIN
from tests.unit.raftbbs.bbs import refused

SHOP = "kind: database\nname: shop\n"
LRP = "kind: lrp\nname: %s\nrootfs: preloaded:busybox\naction: {run: {path: sleep}}\n"


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def documents(*texts):
        (tmp_path / "shop.yaml").write_text("---\n".join(texts))
        return read_documents(["shop.yaml"])

    return documents


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("kind: database", "1 name: is required"),
        ("kind: database\nname: Shop_1", "2 name: is not valid"),
        (f"{SHOP}memory: 1", "3 memory: unknown field; did you mean memory_mb"),
        (f"{SHOP}replicas: 2", "3 replicas: must be 1 or 3"),
        (f"{SHOP}replicas: 3\ncell_id: c1", "4 cell_id: is only for a single server"),
        (f"{SHOP}engine: oracle", "3 engine: "),
        (f"{SHOP}engine: valkey\nreplicas: 3", "4 replicas: Valkey has only a single server"),
        (f"{SHOP}engine: postgres\nmemory_mb: 5", "4 memory_mb: PostgreSQL needs at least"),
        (f"{SHOP}engine: postgres\nsettings:\n  fsync: off", "5 settings.fsync: "),
        (f"{SHOP}engine: postgres\nextensions:\n- vector\n- postgs", "6 extensions[1]: "),
        (f"{SHOP}---\n{SHOP}", "4 database shop is already defined at shop.yaml:1"),
        (f"{SHOP}---\n{LRP % 'shop'}", "4 lrp shop is already defined at shop.yaml:1"),
    ],
)
def test_an_invalid_document_is_rejected_with_its_place(read, text, place):
    with pytest.raises(DeployError) as raised:
        read(text)
    assert [each[: len(place) + 10] for each in raised.value.details] == [f"shop.yaml:{place}"]


def test_databases_come_before_workloads_and_are_named_per_domain(read):
    documents = read(LRP % "web", SHOP, f"{SHOP}domain: b\n", "kind: domain\ndomain: b")
    kinds = [ref_of(each)[0] for each in ordered(documents)]
    assert kinds == ["domain", "database", "database", "lrp"]


async def test_only_the_differences_are_sent_with_the_revision(leader, user, read):
    await leader.add_stopped_shop()
    first = await leader.request(
        "Change", definition={"settings": {"work_mem": "8MB", "jit": "on"}}
    )
    await leader.ended(first)
    revision = (await leader.record()).revision
    settings = "settings: {JIT: '', wal_buffers: '', max_connections: '50'}"
    documents = read(f"{SHOP}memory_mb: 256\nsize_mb: 4000\ncell_id: c9\n{settings}")

    [plan], _ = await plan_documents(user, documents)
    assert [*plan_lines(plan)][:4] == [
        "shop: database, update",
        "  size_mb: 2048 → 4000",
        "  settings.max_connections: (none) → 50",
        "  settings.jit: on → (none)",
    ]
    assert user.sent("DatabaseService/Change") == []
    for _ in range(2):
        await apply_documents(user, documents)

    [sent] = user.sent("DatabaseService/Change")
    assert (sent.expected_revision, sent.definition.memory_mb) == (revision, 0)
    record = await leader.record()
    assert (record.size_mb, record.settings) == (4000, {"work_mem": "8MB", "max_connections": "50"})
    assert user.lines[-2:] == ["database shop: updated", "database shop: no change"]


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ("memory_mb: 200", "db update shop -m 200"),
        ("size_mb: 100", "db update shop --size 100"),
        ("engine: valkey", "its engine is postgres"),
        ("replicas: 3", "db update shop --replicas 3 --repository ADDRESS"),
        ("settings: {fsync: off}", "settings.fsync: "),
    ],
)
async def test_a_change_that_could_cost_data_stores_nothing(leader, user, read, options, why):
    await leader.add_stopped_shop()
    error = await refused(apply_documents(user, read(LRP % "web", SHOP + options)))
    assert (error.reason, why in error.details[0]) == (Reason.RESOURCE_CONFLICT, True), error
    assert user.sent("DatabaseService/Change") == user.sent("LrpService/Desire") == []


async def test_an_import_delays_only_a_document_that_changes_something(leader, user, read):
    await leader.add_stopped_shop()
    lease = await leader.request("Lease", kind="IMPORT")
    await apply_documents(user, read(SHOP))
    applying = asyncio.create_task(apply_documents(user, read(f"{SHOP}memory_mb: 300")))
    waiting = f"waiting: database shop is busy with the import that {ADMIN} started"
    while waiting not in user.lines:
        assert not (await asyncio.wait([applying], timeout=0.01))[0]

    await leader.request("Lease", operation_id=lease.id, ends=True)
    await applying

    assert (await leader.record()).memory_mb == 300


async def test_a_failed_creation_stores_no_workload(leader, user, read):
    documents = read(LRP % "web", f"{SHOP}domain: team\nsettings: {{jit: ''}}")
    applying = asyncio.create_task(apply_documents(user, documents))
    while not (builds := await user.connected.tasks.list()):
        assert not applying.done(), applying.result()
    await user.connected.tasks.cancel(builds[0].task_guid)

    assert "the build was cancelled" in (await refused(applying)).message
    assert (builds[0].domain, user.sent("LrpService/Desire")) == ("team", [])
