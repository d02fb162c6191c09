"""An incrementally updated service directory and its DNS names match a fresh snapshot."""

import random

import pytest

from diegod.cellruntime.services.dns_names import ClusterNames
from diegod.internal.v1.ring_pb2 import Service, ServiceInstance, WatchServicesReply
from diegod.models.network.reachability import Scope
from diegod.models.network.service_directory import ChangeReader, DirectoryChanges, ServiceDirectory
from diegod.v1.definition_pb2 import LrpDefinition
from tests.unit.cellruntime.services.test_directory import directory, instance, reply
from tests.unit.cellruntime.services.test_dns_names import BLOG, SHOP, service

GUIDS, DOMAINS = ("db", "DB", "web", "shop", "0"), ("shop", "Shop", "blog")
SCOPES = (None, SHOP, BLOG, Scope.of("shop", ["back"]), Scope.of("other"))
SCOPES += (Scope.of("blog", ["other/edge"]), Scope.of("blog", ["default", "shop/back"]))


def random_reply(generator):
    """Return a reply that may have several versions of a row, or remove rows that never existed."""
    choice, result = generator.choice, WatchServicesReply(rows_end=True)
    for _ in range(choice((1, 1, 6))):
        guid, host = choice(GUIDS), choice(("one", "two", "three"))
        match generator.randrange(8):
            case 0 | 1 | 2:
                row = service(guid, choice(DOMAINS), GUIDS.index(guid), has_port=choice((0, 1, 1)))
                row.name, row.instances = choice(("", "db", "web")), choice((0, 1, 2))
                row.aliases.extend(choice(([], ["db"], ["web.blog.internal"])))
                row.networks.extend(choice(([], [], ["back"], ["shop/back"], ["other/edge"])))
                row.dns_mode = choice((0, 1, 2))
                result.services.append(choice((row, row, row, Service(process_guid=guid))))
            case 3:
                result.policy.Clear()
                result.policy.isolate_by_default = choice((False, False, True))
                result.policy.isolate_new_domains = choice((False, False, True))
                rules = [{"from_domain": choice(("blog", "other")), "port": choice((0, 9))}]
                result.policy.domains.add(
                    domain=choice(DOMAINS), isolated=choice((None, True, False)), allow_rules=rules
                )
            case 4:
                node = choice((None, {"host": host}))
                result.peers.add(cell_id=choice("ab"), node=node, missing=choice((False, True)))
            case _:
                result.instances.append(
                    instance(choice("abc"), choice((0, 1)), choice((0, 3)), guid)
                )
                result.instances[-1].address = host
                result.instances[-1].container_address = choice(("", "10.0.0.1", "10.0.0.2"))
    return result


def contents(known):
    instances = {g: {e.instance_guid: e for e in known.instances(g)} for g in GUIDS}
    domains = [(known.services_in(each), known.guests_of(each)) for each in DOMAINS]
    return known.services, instances, domains, known.hosts, known.peers, known.missing_cells


def read(names, scopes):
    return {scope: names.of_scope(scope) if scope else names.public() for scope in scopes}


@pytest.mark.parametrize("seed", range(5))
def test_incremental_updates_match_a_fresh_snapshot(seed):
    generator, followed, names = random.Random(seed), ServiceDirectory(), ClusterNames()
    history, served = WatchServicesReply(), read(names, SCOPES)
    for step in range(120):
        if step % 40 == 39:
            followed.expect_snapshot()
            history = WatchServicesReply()
        change = random_reply(generator)
        followed.take(change)
        served |= read(names, names.update(followed))

        if change.HasField("policy"):
            history.ClearField("policy")
        history.MergeFrom(change)
        new, new_names = ServiceDirectory(), ClusterNames()
        new.take(history)
        new_names.update(new)
        assert contents(followed) == contents(new)
        assert served == read(new_names, SCOPES)


def test_a_change_affects_only_the_servers_that_have_its_names():
    known, names = directory(service("web", "shop", 1, instances=1)), ClusterNames()
    names.update(known)
    read(names, (SHOP, BLOG))
    for row, affected in (
        (instance("a"), set()),
        (instance("surplus", index=5), {SHOP, None}),
        (service("db", "blog", 2, has_port=False), {BLOG}),
        (service("db2", "other", 3), {None}),
    ):
        known.take(reply(row))
        assert names.update(known) == affected
        read(names, affected)


def test_a_new_container_does_not_reload_the_public_names():
    web, started = service("web", "shop", 1, instances=1), instance("a")
    web.dns_mode, started.container_address = LrpDefinition.CONTAINER_NAMES, "10.0.0.9"
    known, names = directory(web), ClusterNames()
    names.update(known)
    read(names, (SHOP, BLOG))
    known.take(reply(started))
    assert names.update(known) == {SHOP}


def test_rows_that_return_unchanged_are_not_reported_as_changes():
    rows = service("web", "shop", 1), instance("a")
    known, reader = directory(*rows), ChangeReader()
    assert reader.read(known) == DirectoryChanges({"web"}, {"web"})
    removals = Service(process_guid="web"), ServiceInstance(instance_guid="a")
    assert not known.take(reply(*removals, *rows, Service(process_guid="unknown")))
    known.expect_snapshot()
    known.take(reply(*rows, rows_end=True))
    assert reader.read(known) == DirectoryChanges()
