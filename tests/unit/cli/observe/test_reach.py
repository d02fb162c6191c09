"""`diegod explain A --to B`: each rule that stops a connection, and the command that opens it."""

import json
from dataclasses import dataclass

import pytest

from diegod.models.errors import DomainError, Reason
from diegod.v1.cell_pb2 import ListCellsReply
from diegod.v1.cluster_pb2 import GetNetworkReply
from diegod.v1.definition_pb2 import ContainerOptions, PortMapping
from diegod.v1.domain_pb2 import DomainStatus, ListDomainsReply
from diegod.v1.lrp_pb2 import GetLrpReply, ListInstancesReply, ListLrpsReply
from diegod.v1.record_pb2 import ActualLrp, DesiredLrp, Domain, PeerProblem, Task
from diegod.v1.task_pb2 import GetTaskReply, ListTasksReply
from tests.unit.cli.conftest import Run
from tests.unit.cli.records import a_cell, a_network, an_instance
from tests.unit.client.fake_cluster import FakeCluster


@dataclass
class Site:
    """`web` and `db` in blog, and another `db` in shop. Only `web` runs on cell-1."""

    run: Run
    lrps: dict[str, DesiredLrp]
    instances: list[ActualLrp]
    network: GetNetworkReply
    blog: Domain

    def stops(self, to: str, source: str = "web") -> dict[str, str]:
        """Return the fix of each rule that stops the connection."""
        result = self.run("explain", source, "--to", to, "-o", "json")
        form = json.loads(result.text)
        found = {each["rule"]: each["fix"] for each in form["checks"] if each["result"] != "ok"}
        assert (result.status, form["reachable"]) == ((1, False) if found else (0, True))
        return found


@pytest.fixture
def site(cluster: FakeCluster, run: Run) -> Site:
    rows = (("web", "", "blog"), ("db", "", "blog"), ("db-1a2b", "db", "shop"))
    lrps = {
        guid: DesiredLrp(
            process_guid=guid,
            name=name,
            domain=domain,
            virtual_address=f"240.0.{8 * number}.0",
            ports=[PortMapping(container_port=5432)],
        )
        for number, (guid, name, domain) in enumerate(rows)
    }
    instances = [
        an_instance(process_guid=guid, cell_id="cell-1" if guid == "web" else "cell-2")
        for guid in lrps
    ]
    job = Task(
        task_guid="job",
        domain="shop",
        state=Task.RUNNING,
        cell_id="cell-1",
        container_address="10.48.1.9",
    )
    made = Site(run, lrps, instances, a_network(), Domain(domain="blog"))
    missing = DomainError(Reason.RESOURCE_NOT_FOUND, "not found")

    def rows_of(request) -> list[ActualLrp]:
        return [each for each in instances if each.process_guid == request.process_guid]

    def lrp(request) -> GetLrpReply | DomainError:
        row = lrps.get(request.process_guid)
        return GetLrpReply(desired_lrp=row, instances=rows_of(request)) if row else missing

    cluster.calls = {
        "LrpService/Get": lrp,
        "TaskService/Get": lambda r: GetTaskReply(task=job) if r.task_guid == "job" else missing,
        "DomainService/List": lambda _: ListDomainsReply(domains=[DomainStatus(domain=made.blog)]),
        "ClusterService/GetNetwork": made.network,
    }
    cluster.streams = {
        "LrpService/List": lambda _: [ListLrpsReply(desired_lrps=lrps.values())],
        "LrpService/ListInstances": lambda r: [ListInstancesReply(actual_lrps=rows_of(r))],
        "TaskService/List": [ListTasksReply(tasks=[job])],
        "CellService/List": [ListCellsReply(cells=[a_cell(f"cell-{n}") for n in (1, 2, 3)])],
    }
    return made


@pytest.mark.parametrize(
    ("source", "to", "guid"),
    [
        ("web", "db", "db"),
        ("web", "shop/db", "db-1a2b"),
        ("web", "DB.shop.internal:5432", "db-1a2b"),
        ("web", "db-1a2b/0:5432/tcp", "db-1a2b"),
        ("web", "primary", "db"),
        ("job", "db", "db-1a2b"),
        ("db-1a2b", "task:job:80", "job"),
    ],
)
def test_the_destination_name_is_resolved_relative_to_the_source(
    site: Site, source: str, to: str, guid: str
) -> None:
    site.lrps["db"].aliases.append("primary")
    result = site.run("explain", source, "--to", to, "-o", "json")
    assert (result.status, json.loads(result.text)["to"]["guid"]) == (0, guid)


@pytest.mark.parametrize(
    ("to", "status"),
    [("", 2), ("db:0", 2), ("db:65536", 2), ("db:x", 2), ("db:1/icmp", 2), ("dbb", 3), ("a/db", 3)],
)
def test_an_invalid_destination_is_rejected(site: Site, to: str, status: int) -> None:
    result = site.run("explain", "web", "--to", to)
    assert (result.status, result.text) == (status, "")


def test_a_workload_without_a_network_cannot_connect_or_be_reached(site: Site) -> None:
    site.lrps["db"].definition.container.network_mode = ContainerOptions.NONE
    assert site.stops("db") == {"no_network": "remove the network mode of db"}
    assert [*site.stops("web", source="db")] == ["no_network"]


def test_a_workload_that_shares_a_network_namespace_uses_its_owners_network(site: Site) -> None:
    site.lrps["web"].needs.network_of = "db"
    assert site.stops("db:9") == site.stops("web:9", source="db") == {}
    assert site.stops("blog/web", source="job") == {"network_of_other": "connect to db instead"}
    assert site.stops("shop/db:5432") == {}
    site.lrps["db"].definition.egress_rules.add(destinations=["192.0.2.1"])
    assert [*site.stops("shop/db:5432")] == ["egress_rules"]


def test_a_shared_network_namespace_is_unreachable_without_its_owner(site: Site) -> None:
    site.lrps["db"].needs.network_of = "vpn"
    assert site.stops("db") == {"network_of_other": "connect to vpn instead"}


def test_the_host_network_has_only_declared_and_published_ports(site: Site) -> None:
    site.lrps["db"].needs.host_network = True
    assert site.stops("db:5432") == {}
    assert [*site.stops("db:9")] == ["undeclared_port"]
    assert "publish a port of web" in site.stops("web", source="db")["host_network"]
    site.lrps["web"].needs.published_ports.add(host_port=15432, container_port=5432)
    assert "at the cell's address" in site.stops("web", source="db")["host_network"]


def test_other_domains_reach_declared_ports_unless_isolated(site: Site) -> None:
    assert site.stops("db:9/udp") == {}
    assert site.stops("shop/db:9") == {"undeclared_port": "diegod domain allow blog shop/db:9"}
    assert [*site.stops("shop/db:5432/udp")] == ["undeclared_port"]
    assert [*site.stops("shop/job")] == ["task_of_other_domain"]
    shop = site.network.policy.domains.add(domain="shop", isolated=True)
    assert site.stops("shop/db") == {"isolated": "diegod domain allow blog shop/db"}
    site.run("explain", "web", "--to", "shop/db:5432").same_as("explain-to.table")
    site.run("explain", "web", "--to", "shop/db:5432", "-o", "json").same_as("explain-to.json")
    shop.allow_rules.add(from_domain="blog", service="db", port=9)
    assert site.stops("shop/db:9/udp") == {}
    site.network.nodes[0].cannot_isolate = "it uses exec"
    assert [*site.stops("shop/db:5432")] == ["isolated", "cannot_isolate"]


def test_a_new_domain_needs_an_allow_rule_or_a_shared_network(site: Site) -> None:
    site.network.policy.isolate_new_domains = True
    assert site.stops("shop/db") == {"isolated": "diegod domain allow blog shop/db"}
    site.lrps["web"].networks.append("shop/default")
    assert site.stops("shop/db:9") == {}
    site.network.policy.domains.add(domain="shop", isolated=True)
    assert [*site.stops("shop/db:9")] == ["isolated"]


def test_an_inferred_port_of_an_open_domain_needs_an_allow_rule(site: Site) -> None:
    site.network.policy.isolate_new_domains = True
    shop = site.network.policy.domains.add(domain="shop", open_since_upgrade=True)
    assert site.stops("shop/db:5432") == {}
    [database] = (each for each in site.lrps.values() if each.domain == "shop")
    database.ports[0].inferred = True
    assert "`expose`" in site.stops("shop/db:5432")["inferred_port"]
    shop.allow_rules.add(from_domain="blog")
    assert site.stops("shop/db:5432") == {}


def test_a_confined_domain_needs_an_allow_rule(site: Site) -> None:
    site.network.policy.domains.add(domain="blog", confined=True)
    assert site.stops("db:9") == {}
    assert site.stops("shop/db")["confined"] == "diegod domain allow blog shop/db"
    site.network.policy.domains.add(domain="shop").allow_rules.add(from_domain="blog")
    assert site.stops("shop/db") == {}


def test_workloads_need_a_common_named_network_to_connect(site: Site) -> None:
    site.lrps["db"].networks.append("back")
    fix = "diegod lrp update web --network default --network back"
    assert site.stops("db") == {"no_shared_network": fix}
    site.lrps["web"].networks.append("back")
    assert site.stops("db") == {}


def test_egress_rules_of_both_the_workload_and_its_domain_apply(site: Site) -> None:
    site.lrps["web"].definition.egress_rules.add(protocol="tcp", ports=["5000-6000"])
    assert site.stops("db:5432") == site.stops("db") == {}
    assert [*site.stops("db:5432/udp")] == ["egress_rules"]
    site.blog.egress_rules.add(destinations=["240.0.16.0"])
    assert site.stops("shop/db:5432") == {}
    assert "destinations: [240.0.8.0]" in site.stops("db:5432")["domain_egress_rules"]


def test_a_service_needs_a_ready_instance_but_an_instance_does_not(site: Site) -> None:
    site.instances[1].routable = False
    assert site.stops("db") == {"no_ready_instance": "diegod explain db"}
    assert site.stops("db/0") == {}
    assert [*site.stops("db/1")] == ["not_running"]


def test_only_network_problems_between_the_involved_cells_are_reported(site: Site) -> None:
    problem = site.network.problems.add(
        cell_id="cell-3", peer_cell_id="cell-1", cause=PeerProblem.VXLAN_BLOCKED, udp_port=8473
    )
    assert site.stops("db:5432") == {}
    problem.cell_id = "cell-2"
    assert "ufw allow from 10.0.0.1" in site.stops("db:5432")["vxlan_blocked"]
    problem.cause = PeerProblem.PACKETS_TOO_LARGE
    assert "only partly" in site.run("explain", "web", "--to", "db:5432").text
    problem.cause, problem.uses_host_ports = PeerProblem.VXLAN_BLOCKED, True
    assert site.stops("db:5432") == {}
    assert "cannot reach db" in site.run("explain", "web", "--to", "db:9").text
    site.instances.append(an_instance(1, process_guid="db", cell_id="cell-3"))
    assert "only partly" in site.run("explain", "web", "--to", "db:9").text


def test_a_cell_that_is_not_routed_serves_only_declared_ports(site: Site) -> None:
    site.network.nodes[1].subnets[0].allotted = "10.48.9.0/24"
    assert site.stops("db:5432") == {}
    assert "diegod cell drain cell-2" in site.stops("db:9")["subnet_not_routed"]
    assert site.stops("db:9", source="db") == {}
