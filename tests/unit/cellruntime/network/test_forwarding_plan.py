"""Which instances get a service's connections, and what happens to the open ones."""

import random

import pytest

from diegod.cellruntime.network import ruleset
from diegod.cellruntime.network.conntrack import FlowAction, TrackedFlow
from diegod.cellruntime.network.forwarding_plan import ForwardingPlan
from diegod.cellruntime.network.liveness import Reach
from diegod.internal.v1.ring_pb2 import ServiceInstance, TaskAddress, WatchServicesReply
from diegod.v1.record_pb2 import AllowRule, Domain, NetworkPolicy
from tests.unit.cellruntime.network.cluster_view import (
    VIP,
    ClusterView,
    container,
    gone,
    instance,
    service,
)

STARTING, DRAINING = ServiceInstance.STARTING, ServiceInstance.DRAINING
INSTANCE_0 = "240.0.8.1"


def targets(view):
    return sorted(view.values(ruleset.TARGETS).values())


def isolated(*rules):
    return NetworkPolicy(domains=[Domain(domain="shop", isolated=True, allow_rules=rules)])


def confined(*rules):
    return NetworkPolicy(
        domains=[Domain(domain="blog", confined=True), Domain(domain="shop", allow_rules=rules)]
    )


def test_only_ready_instances_are_balanced_but_all_have_their_own_address():
    view = ClusterView()
    view.receive(
        service(),
        instance(1, 5, index=0, state=STARTING),
        instance(2, 5, index=1),
        instance(3, 5, index=2, state=DRAINING),
    )
    assert targets(view) == ["10.48.2.5"]
    assert sorted(view.values(ruleset.INSTANCES).values()) == [
        "10.48.1.5",
        "10.48.2.5",
        "10.48.3.5",
    ]


def test_an_instance_name_moves_to_the_successor_when_the_old_instance_stops():
    view = ClusterView()
    view.receive(service(), instance(2, 5), instance(3, 5, state=STARTING))
    assert view.values(ruleset.INSTANCES) == {INSTANCE_0: "10.48.2.5"}
    view.receive(instance(2, 5, state=DRAINING, stopping=True))
    assert view.values(ruleset.INSTANCES) == {INSTANCE_0: "10.48.3.5"}


@pytest.mark.parametrize(
    ("reach", "suspect", "has_other", "is_used"),
    [
        (Reach.DIRECT, True, True, True),  # only its agent is down
        (Reach.NONE, False, True, False),
        (Reach.NONE, False, False, True),  # the machine may only have paused
        (Reach.NONE, True, False, False),
    ],
)
def test_use_of_an_instance_depends_on_its_cells_state_and_on_alternatives(
    reach, suspect, has_other, is_used
):
    view = ClusterView()
    view.reaches["cell-2"] = reach
    others = [instance(3, 5, index=1)] if has_other else []
    view.receive(service(), instance(2, 5, suspect=suspect), *others)
    assert ("10.48.2.5" in targets(view)) == is_used


def test_declared_ports_use_the_host_ports_of_a_cell_without_a_tunnel():
    view = ClusterView()
    view.reaches["cell-2"] = Reach.HOST_PORTS
    view.receive(service(), instance(2, 5), instance(3, 6, index=1))
    assert targets(view) == ["10.48.3.6"]
    addresses, ports = view.values(ruleset.PORT_TARGETS), view.values(ruleset.PORT_NUMBERS)
    assert {key: f"{address}:{ports[key]}" for key, address in addresses.items()} == {
        f"{VIP} . 80 . 0": "192.168.7.2:61005",
        f"{VIP} . 80 . 1": "10.48.3.6:80",
        f"{INSTANCE_0} . 80 . 0": "192.168.7.2:61005",
    }


@pytest.mark.parametrize("address", ["10.48.3.5", "1.2.3.4; flush ruleset", "", "fd00::5"])
def test_an_address_outside_its_cells_subnet_gets_into_no_rule(address):
    view = ClusterView()
    task = TaskAddress(task_guid="t", cell_id="cell-2", domain="shop", container_address=address)
    view.receive(service(), instance(2, 5, container_address=address), tasks=[task])
    assert not address or address not in str(list(view.plan.elements.all()))
    assert targets(view) == []


def test_removing_one_of_many_instances_changes_few_elements():
    view = ClusterView()
    view.receive(service(), *(instance(2, 2 + n, index=n) for n in range(200)))
    view.plan.elements.take_changes()
    removed, added = view.receive(gone(2, 2)).elements.take_changes()
    assert len(removed) + len(added) < 20


def flow(protocol, target, destination=VIP, source="10.48.1.2", **fields):
    return TrackedFlow(protocol, source, destination, 80, target, 80, **fields)


def test_only_flows_that_can_move_are_forgotten_when_an_instance_leaves():
    view = ClusterView()
    view.receive(service(), instance(2, 5), instance(3, 5, index=1)).has_lost_targets = False
    plan = view.receive(instance(2, 5, state=DRAINING))
    assert plan.has_lost_targets
    judge = plan.flow_classifier(())
    assert judge(flow("udp", "10.48.2.5")) is FlowAction.FORGET
    assert judge(flow("tcp", "10.48.2.5", is_unanswered=True)) is FlowAction.FORGET
    assert judge(flow("tcp", "10.48.2.5")) is FlowAction.KEEP
    assert judge(flow("udp", "10.48.3.5")) is FlowAction.KEEP
    assert judge(flow("udp", "10.48.2.5", INSTANCE_0)) is FlowAction.KEEP
    assert judge(flow("udp", "192.0.2.9", "192.0.2.9")) is FlowAction.KEEP
    assert plan.flow_classifier(["cell-2"])(flow("tcp", "10.48.2.5")) is FlowAction.FORGET
    assert plan.flow_classifier(["cell-2"])(flow("tcp", "10.48.3.5")) is FlowAction.KEEP


def test_only_the_newest_primary_has_connections_although_the_former_is_still_ready():
    view = ClusterView()
    standby = instance(3, 5, index=1, state=DRAINING)
    view.receive(service(), instance(2, 5, ready_revision=7), standby).has_lost_targets = False
    plan = view.receive(instance(3, 5, index=1, ready_revision=9))
    assert plan.has_lost_targets
    judge = plan.flow_classifier(())
    for is_new in (True, False):
        assert judge(flow("tcp", "10.48.2.5", is_unanswered=is_new)) is FlowAction.FORGET
        assert judge(flow("tcp", "10.48.3.5", is_unanswered=is_new)) is FlowAction.KEEP
    assert judge(flow("tcp", "10.48.2.5", INSTANCE_0)) is FlowAction.KEEP  # between members


def test_a_primary_that_hands_over_retains_its_connections_until_it_has_a_successor():
    view = ClusterView()
    view.receive(service(), instance(2, 5, ready_revision=7))
    plan = view.receive(instance(2, 5, ready_revision=7, state=DRAINING))
    assert plan.flow_classifier(())(flow("tcp", "10.48.2.5")) is FlowAction.KEEP
    plan.has_lost_targets = False
    plan = view.receive(instance(3, 5, index=1, ready_revision=9))
    assert plan.has_lost_targets
    assert plan.flow_classifier(())(flow("tcp", "10.48.2.5")) is FlowAction.FORGET


@pytest.mark.parametrize(
    ("destination", "target", "target_port", "action"),
    [
        ("10.48.1.1", "127.1.1.1", 9998, FlowAction.KEEP),
        ("10.48.1.1", "127.2.2.2", 9998, FlowAction.FORGET),
        ("10.48.1.1", "10.48.1.1", 9998, FlowAction.FORGET),  # the previous release's server
        ("10.48.1.1", "10.48.1.1", 53, FlowAction.FORGET),  # sent while the table was missing
        ("127.0.0.11", "127.0.0.11", 53, FlowAction.FORGET),
        ("10.48.1.7", "10.48.1.7", 53, FlowAction.KEEP),  # a DNS server in a container
        ("192.0.2.53", "192.0.2.53", 53, FlowAction.KEEP),
    ],
)
def test_dns_queries_move_to_the_server_of_their_scope(destination, target, target_port, action):
    query = TrackedFlow("udp", "10.48.1.2", destination, 53, target, target_port)
    assert ClusterView().receive(service()).flow_classifier((), ["10.48.1.1"])(query) is action


def test_isolation_cuts_connections_and_an_allow_rule_releases_them():
    view = ClusterView([container(2), container(3, "blog")])
    plan = view.receive(service(), instance(2, 5), policy=isolated())
    foreign = flow("tcp", "10.48.2.5", source="10.48.1.3")
    host_port = foreign._replace(destination="192.168.7.2", port=61005)
    assert plan.access_action(foreign) is FlowAction.CUT
    assert plan.access_action(host_port) is FlowAction.CUT
    assert plan.access_action(host_port._replace(port=22)) is FlowAction.KEEP
    assert plan.access_action(flow("tcp", "10.48.2.5")) is FlowAction.KEEP
    view.receive(policy=isolated(AllowRule(from_domain="blog")))
    assert plan.access_action(host_port) is FlowAction.KEEP
    assert plan.access_action(foreign._replace(mark=ruleset.CUT_MARK)) is FlowAction.FORGET


def test_an_isolated_lrp_on_host_port_53_cuts_no_queries_to_the_cells_dns_server():
    policy = isolated()
    policy.closed_host_ports.add(cell_id="cell-1", port=53)
    policy.closed_host_ports.add(cell_id="cell-2", port=53)
    plan = ClusterView([container(2, "blog")]).receive(policy=policy)
    query = TrackedFlow("udp", "10.48.1.2", "10.48.1.1", 53, "127.1.1.1", 9998)
    assert plan.access_action(query) is FlowAction.KEEP
    to_lrp = TrackedFlow("udp", "10.48.1.2", "192.168.7.2", 53, "192.168.7.2", 53)
    assert plan.access_action(to_lrp) is FlowAction.CUT
    assert plan.access_action(to_lrp._replace(destination="192.168.7.3")) is FlowAction.KEEP


@pytest.mark.parametrize(
    ("caller", "policy", "open_ports"),
    [
        (container(2, "blog", ["shop/edge"]), NetworkPolicy(), [80, 9, 10]),
        (container(2, "blog", ["edge"]), NetworkPolicy(), [80]),
        (container(2, "blog", ["shop/default"]), NetworkPolicy(), [80]),
        (container(2, "blog", ["shop/edge"]), isolated(), []),
        (container(2, "blog", ["shop/edge"]), confined(), []),
        (container(2, "blog"), confined(AllowRule(from_domain="blog")), [80]),
        (container(2, "blog"), confined(AllowRule(from_domain="blog", port=9)), [9]),
        (container(2, "wiki"), confined(), [80]),
        (container(2, "blog", ["shop/edge"]), isolated(AllowRule(from_domain="blog", port=9)), [9]),
    ],
)
def test_a_shared_network_opens_every_port_unless_the_domain_is_isolated(
    caller, policy, open_ports
):
    plan = ClusterView([caller]).receive(service(networks=["edge"]), instance(2, 5), policy=policy)
    flows = (
        TrackedFlow("tcp", caller.address, VIP, port, "10.48.2.5", port) for port in (80, 9, 10)
    )
    assert [e.port for e in flows if plan.access_action(e) is FlowAction.KEEP] == open_ports


def random_changes(view, chance, count):
    """Change services, instances, containers, paths and the policy, and yield after each."""
    domains, vips = ("shop", "blog"), {"web": VIP, "db": "240.0.16.0"}
    for _ in range(count):
        guid, cell, slot = chance.choice([*vips]), chance.randint(1, 3), chance.randint(5, 8)
        networks = chance.sample(["default", "back", "shop/back", "x/edge"], chance.randint(0, 2))
        rows, fields = [], {}
        match chance.randrange(10):
            case 0:
                vip = chance.choice([vips[guid], vips[guid], ""])
                rows = [service(guid, chance.choice(domains), vip, networks=networks)]
            case 1 | 2 | 3:
                state, suspect = chance.randrange(4), chance.random() < 0.2
                rows = [instance(cell, slot, chance.randrange(3), guid, state, suspect=suspect)]
            case 4:
                view.reaches[f"cell-{max(2, cell)}"] = chance.choice([*Reach])
            case 5:
                rules = [AllowRule(from_domain="blog", port=chance.choice([0, 9]))]
                fields = {"policy": chance.choice([NetworkPolicy(), isolated(), isolated(*rules)])}
                fields["policy"].domains.add(domain="blog", confined=chance.random() < 0.4)
                fields["policy"].isolate_by_default = chance.random() < 0.2
                fields["policy"].isolate_new_domains = chance.random() < 0.3
            case 6:
                task = TaskAddress(task_guid=guid, cell_id=f"cell-{cell}", networks=networks)
                task.domain = chance.choice(domains)
                task.container_address = chance.choice(["", f"10.48.{cell}.{slot}"])
                fields = {"tasks": [task]}
            case 7:
                view.cells = chance.choice([(1, 2), (1, 2, 3), (1, 2, 3)])
                if chance.random() < 0.2:
                    view.directory.expect_snapshot()
            case _:
                new = container(slot, chance.choice(domains), networks)
                kept = [each for each in view.containers if each.address != new.address]
                view.containers = [*kept[-2:], new]
        yield view.receive(*rows, **fields)


def meaning(plan, view):
    """Return the elements without the numbers of scopes and targets, which depend on history."""
    scope_of = {each.address: each.scope for each in view.containers}
    elements = list(plan.elements.all())
    scopes = {e.value: scope_of[e.key] for e in elements if e.set_name == ruleset.SCOPES}
    found = set()
    for name, key, value in elements:
        first, _, rest = key.partition(" . ")
        if name in (ruleset.OPEN, ruleset.CLOSED, ruleset.OPEN_PORTS):
            found.add((name, scopes[first], rest))
        elif name != ruleset.SCOPES:
            found.add((name, first if name == ruleset.TARGETS else key, value))
    return found


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(10))
def test_a_plan_that_follows_changes_equals_a_new_one(seed):
    view, written = ClusterView(), set()
    for plan in random_changes(view, random.Random(seed), 150):
        new = view.update(ForwardingPlan())
        assert meaning(plan, view) == meaning(new, view)
        assert (plan.used_cells(), plan.service_at(VIP)) == (new.used_cells(), new.service_at(VIP))
        removed, added = plan.elements.take_changes()
        assert removed <= written
        assert not added & written
        written = written - removed | added
        assert written == set(plan.elements.all())
        assert len({(each.set_name, each.key) for each in written}) == len(written)


def test_only_the_affected_services_are_computed_again():
    view = ClusterView()
    others = [service(f"s{n}", f"team-{n}", f"240.{n}.0.0") for n in range(1, 50)]
    view.receive(service(), instance(2, 5), instance(3, 5, guid="s1"), *others, policy=isolated())

    def steps(**fields):
        view.directory.take(WatchServicesReply(**fields))
        return len([*view.plan.update_in_steps(*view.inputs())])

    assert steps(instances=[instance(2, 6, index=1)]) == 1
    assert steps(policy=isolated(AllowRule(from_domain="team-7"))) == 1
    view.containers.append(container(3))
    assert steps() == 0
    view.containers.append(container(4, "team-7"))
    assert steps() == 2
    view.reaches["cell-3"] = Reach.NONE
    assert steps() == 1
    view.cells = (1, 2, 3, 4)
    assert steps() == 0
