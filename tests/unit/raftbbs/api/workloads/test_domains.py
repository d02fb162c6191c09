"""DomainService on a real member."""

from pathlib import Path

from diegod.internal.v1 import command_pb2 as c
from diegod.models.errors import Reason
from diegod.raftbbs.api.workloads.domains import DomainService, statuses_of
from diegod.security.identity import Principal, Role
from diegod.v1 import domain_pb2 as api
from diegod.v1.definition_pb2 import DomainQuota, EgressRule
from diegod.v1.lrp_pb2 import DesireLrpRequest, ScaleLrpRequest
from diegod.v1.record_pb2 import DomainEgress
from diegod.v1.task_pb2 import DesireTaskRequest
from diegod.v1.user_pb2 import User
from tests.unit.raftbbs.bbs import (
    ANN,
    Bbs,
    a_task,
    an_lrp,
    collected,
    refused,
    running,
    stream_of,
)
from tests.unit.raftbbs.core.replica_board import ReplicaBoard


async def _listed(bbs: Bbs) -> dict[str, api.DomainStatus]:
    reply = await DomainService(bbs.handle).list(api.ListDomainsRequest(), ANN)
    return {status.domain.domain: status for status in reply.domains}


async def _upsert(
    bbs: Bbs, domain: str, ttl_s: int = 0, request_id: str = ""
) -> api.UpsertDomainReply:
    request = api.UpsertDomainRequest(domain=domain, ttl_s=ttl_s, request_id=request_id)
    return await DomainService(bbs.handle).upsert(request, ANN)


async def test_the_default_domain_is_always_fresh(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        assert {name: status.fresh for name, status in (await _listed(bbs)).items()} == {
            "default": True
        }


async def test_an_upserted_domain_is_fresh_and_can_be_removed(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await _upsert(bbs, "for-good")
        await _upsert(bbs, "a-while", 60)
        fresh = {name: status.fresh for name, status in (await _listed(bbs)).items()}
        assert fresh == {"a-while": True, "default": True, "for-good": True}
        service = DomainService(bbs.handle)
        await service.remove(api.RemoveDomainRequest(domain="for-good"), ANN)
        assert "for-good" not in await _listed(bbs)
        error = await refused(service.remove(api.RemoveDomainRequest(domain="for-good"), ANN))
        assert error.reason is Reason.RESOURCE_NOT_FOUND


async def test_a_repeated_request_refreshes_a_domain_once(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        first = await _upsert(bbs, "shop", 60, "r1")
        assert await _upsert(bbs, "shop", 60, "r1") == first


async def test_egress_rules_are_retained_until_they_are_set_again(tmp_path: Path) -> None:
    rule = EgressRule(protocol="tcp", ports=["443"])
    async with running(tmp_path / "m1") as bbs:
        service = DomainService(bbs.handle)
        request = api.UpsertDomainRequest(domain="shop", egress=DomainEgress(rules=[rule]))
        await service.upsert(request, ANN)
        assert list((await _upsert(bbs, "shop", 60)).domain.egress_rules) == [rule]
        request.egress.rules[0].ports[0] = "https"
        error = await refused(service.upsert(request, ANN))
        assert [each.path for each in error.problems] == ["egress.rules[0].ports[0]"]
        request = api.UpsertDomainRequest(domain="shop", egress=DomainEgress())
        assert not (await service.upsert(request, ANN)).domain.egress_rules


async def test_the_workloads_of_a_domain_are_counted(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        tasks, lrps = bbs.tasks, bbs.lrps
        await tasks.desire(DesireTaskRequest(definition=a_task("t1", domain="shop")), ANN)
        await lrps.desire(DesireLrpRequest(definition=an_lrp(domain="shop")), ANN)
        shop = (await _listed(bbs))["shop"]
        assert (shop.fresh, shop.lrps, shop.tasks, len(shop.would_be_removed)) == (False, 1, 1, 0)


async def test_a_stale_domain_lists_the_instances_that_a_refresh_would_remove(
    tmp_path: Path,
) -> None:
    board = ReplicaBoard.open(tmp_path).with_orphan("web", "shop")
    [kept] = (await statuses_of(board.state()))["shop"].would_be_removed
    assert kept.process_guid == "web"
    board.say("user/ann", upsert_domain=c.UpsertDomain(domain="shop", ttl_s=60))
    assert not (await statuses_of(board.state()))["shop"].would_be_removed
    board.later(60)
    board.say("user/ann", upsert_domain=c.UpsertDomain(domain="other", ttl_s=60))
    assert len((await statuses_of(board.state()))["shop"].would_be_removed) == 1
    board.environment.close()


async def test_all_validation_problems_are_reported_together(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        error = await refused(_upsert(bbs, "a b", 2**40))
        assert {problem.path for problem in error.problems} == {"domain", "ttl_s"}
        assert (await refused(_upsert(bbs, ""))).reason is Reason.INVALID_REQUEST


async def test_quota_and_freshness_are_set_independently(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        service = DomainService(bbs.handle)
        quota = DomainQuota(instances=2, tasks_pending=1)
        asked = api.UpsertDomainRequest(domain="shop", quota=quota, keep_freshness=True)
        await service.upsert(asked, ANN)
        assert not (await _listed(bbs))["shop"].fresh
        await _upsert(bbs, "shop", 60)
        await service.upsert(asked, ANN)
        status = (await _listed(bbs))["shop"]
        assert (status.fresh, status.domain.ttl_s, status.quota) == (True, 60, quota)
        empty = api.UpsertDomainRequest(domain="shop", quota=DomainQuota(), keep_freshness=True)
        assert not (await service.upsert(empty, ANN)).domain.HasField("quota")


async def test_a_bulk_stream_rejects_only_the_tasks_that_exceed_the_quota(
    tmp_path: Path,
) -> None:
    async with running(tmp_path / "m1") as bbs:
        quota = DomainQuota(instances=2, tasks_pending=2)
        request = api.UpsertDomainRequest(domain="shop", quota=quota, keep_freshness=True)
        await DomainService(bbs.handle).upsert(request, ANN)
        desire = DesireLrpRequest(definition=an_lrp(domain="shop", instances=3))
        error = await refused(bbs.lrps.desire(desire, ANN))
        assert error.reason is Reason.RESOURCE_EXHAUSTED
        desire.definition.instances = 2
        await bbs.lrps.desire(desire, ANN)
        scale = ScaleLrpRequest(process_guid="web", instances=3)
        assert (await refused(bbs.lrps.scale(scale, ANN))).reason is Reason.RESOURCE_EXHAUSTED
        tasks = [a_task(f"t{number}", domain="shop") for number in range(4)]
        tasks.append(a_task("other", domain="default"))
        tasks.append(a_task("t0", domain="shop"))  # sent again
        requests = [DesireTaskRequest(definition=each) for each in tasks]
        replies = await collected(bbs.tasks.desire_many(stream_of(requests), ANN))
        refusals = [bool(reply.error_reason) for reply in replies]
        assert refusals == [False, False, True, True, False, False]
        used = (await _listed(bbs))["shop"].used
        assert (used.instances, used.memory_mb, used.tasks_pending) == (2, 256, 2)


async def test_an_operator_cannot_change_a_domains_quota_or_egress_rules(tmp_path: Path) -> None:
    async with running(tmp_path / "m1") as bbs:
        await bbs.in_latest_format()
        service, bob = DomainService(bbs.handle), Principal(ANN.cluster, Role.USER, "bob")
        bounds = api.UpsertDomainRequest(domain="shop", quota=DomainQuota(instances=2))
        bounds.egress.rules.add(destinations=["10.0.0.0/8"])
        await bbs.done(ANN, save_user=c.SaveUser(name="bob", role=User.OPERATOR))
        error = await refused(service.upsert(bounds, bob))
        assert error.reason is Reason.PERMISSION_DENIED
        await service.upsert(bounds, ANN)
        await service.upsert(bounds, bob)  # unchanged limits only refresh the domain
        for more in (
            api.UpsertDomainRequest(domain="shop", quota=DomainQuota()),
            api.UpsertDomainRequest(domain="shop", egress=DomainEgress()),
        ):
            assert (await refused(service.upsert(more, bob))).reason is Reason.PERMISSION_DENIED
