"""`--canary-percent`, `route move`, and what the commands print about the split."""

import shlex

import pytest

from diegod.cli.terminal.errors import REFUSED, USAGE
from diegod.models.network.routes import claims
from diegod.models.validation.admission import fill_defaults, lrp_row
from diegod.status.rollout.canary_texts import split_text
from diegod.v1.cluster_pb2 import GetBbsStatusReply
from diegod.v1.definition_pb2 import LrpDefinition, UpdatePolicy
from diegod.v1.ingress_pb2 import GetIngressReply
from diegod.v1.lrp_pb2 import DesireLrpReply, GetLrpReply, MoveRoutesReply
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Rollout
from tests.unit.cli.no_grants import answer_grant_check

OLD, NEW = 1, 2


def web(*hostnames: str, **update: int) -> DesiredLrp:
    definition = LrpDefinition(process_guid="web", instances=3, rootfs="preloaded:busybox")
    definition.action.run.path = "/bin/web"
    definition.ports.add(container_port=80)
    definition.update.CopyFrom(UpdatePolicy(**update))
    for hostname in hostnames:
        definition.routes.http.add(hostname=hostname)
    fill_defaults(definition)
    row = lrp_row(definition)
    row.definition.CopyFrom(definition)
    return row


def waiting(percent: int | None) -> DesiredLrp:
    row = web(canaries=1, canary_percent=percent)
    row.version, row.definition_revision, row.rollout.state = 2, NEW, Rollout.CANARIES
    return row


@pytest.fixture
def diegod(cluster, run):
    answer_grant_check(cluster)
    cluster.calls["ClusterService/GetBbsStatus"] = GetBbsStatusReply(cluster_format=4)
    cluster.calls["IngressService/Get"] = GetIngressReply()

    def command(line: str, stored: DesiredLrp):
        cluster.calls["LrpService/Get"] = GetLrpReply(desired_lrp=stored)
        cluster.calls["LrpService/Desire"] = DesireLrpReply(desired_lrp=stored)
        return run(*shlex.split(line))

    return command


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("-e A=1", 5),
        ("--canary-percent 0", 0),
        ("--canary-percent 25%", 25),
        ("--canary-percent off", None),
        ("--canaries 0", None),
    ],
)
def test_update_stores_the_canary_percentage(diegod, cluster, flags, expected):
    assert diegod(f"lrp update web --detach {flags}", waiting(5)).status == 0
    [request] = cluster.asked("LrpService/Desire")
    policy = request.definition.update
    assert (policy.canary_percent if policy.HasField("canary_percent") else None) == expected


@pytest.mark.parametrize(
    "flags",
    [
        *(
            f"--canaries 1 --canary-percent={each}"
            for each in ("101", "-1", "0.5", "half", "\uff15")
        ),
        "--canary-percent 5",
        "--canaries 3 --canary-percent 5",
    ],
)
def test_an_unusable_canary_percentage_is_rejected(diegod, cluster, flags):
    assert diegod(f"lrp update web --detach {flags}", web()).status == USAGE
    assert not cluster.asked("LrpService/Desire")


@pytest.mark.parametrize(
    ("percent", "ready", "expected"),
    [
        (5, [OLD, OLD, NEW], "5% to 1 ready canary, 95% to 2 other instances"),
        (None, [OLD, NEW], "50% to 1 ready canary, 50% to 1 other instance"),
        (5, [OLD], "0% to 0 ready canaries, 100% to 1 other instance (set to 5%)"),
        (0, [NEW], "100% to 1 ready canary, 0% to 0 other instances (set to 0%)"),
        (5, [], "no instance is ready"),
    ],
)
def test_the_displayed_traffic_split_reflects_the_ready_instances(percent, ready, expected):
    instances = [ActualLrp(instance_guid="starting", definition_revision=NEW)]
    for number, revision in enumerate(ready):
        instances += [ActualLrp(instance_guid=str(number), definition_revision=revision)]
        instances[-1].routable = True
    assert split_text(waiting(percent), instances) == expected


def test_route_move_sends_all_routes_in_one_request(diegod, cluster):
    moved = web("xn--bcher-kva.test")
    moved.routes.http[0].allow_from.append("192.0.2.0/24")
    cluster.calls["LrpService/MoveRoutes"] = MoveRoutesReply(desired_lrp=moved)
    cluster.calls["IngressService/Get"] = GetIngressReply(routers=[{"domain": "apps.test"}])
    result = diegod("route move Bücher.test a.test/api/ 5432 web --force --port 80", web())
    [request] = cluster.asked("LrpService/MoveRoutes")
    assert list(claims(request.routes)) == ["xn--bcher-kva.test/", "a.test/api", "port 5432"]
    assert (request.process_guid, request.force, request.port) == ("web", True, 80)
    assert "xn--bcher-kva.test/: moved to port 80 of web" in result.err
    assert "no longer protects the automatic host names" in result.err


@pytest.mark.parametrize("route", ["0", "65536", "9" * 5000, "'a b'", "''"], ids=lambda t: t[:6])
def test_route_move_rejects_an_argument_that_is_not_a_route(diegod, route):
    assert diegod(f"route move {route} web", web()).status == USAGE


def test_only_an_explicit_removal_drops_a_moved_route(diegod, cluster):
    stored = web("a.test")
    stored.routes_moved_in.append("a.test/")
    result = diegod("lrp run web --detach --port 80 -- /bin/web", stored)
    assert result.status == REFUSED
    assert "diegod lrp update web --route-rm a.test" in result.err
    assert not cluster.asked("LrpService/Desire")
    assert diegod("lrp update web --detach --route-rm a.test", stored).status == 0
    assert diegod("lrp run web --detach --port 80 --route a.test -- /bin/web", stored).status == 0
