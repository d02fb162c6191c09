"""The Compose fields for the names and network isolation of services."""

from diegod.specs.compose.assembly import assembled
from diegod.specs.compose.conversion_report import Conversion
from diegod.specs.compose.exporting import exported
from tests.unit.specs.compose.projects import definitions, lrp, project, told

NAMES = """\
services:
  cache:
    image: redis
    container_name: shop_cache
    hostname: box
    domainname: example.test
    networks: {back: {aliases: [kv], ipv4_address: 10.0.0.9}, default: }
  my_api.v1: {image: app, networks: [default], extra_hosts: {a: 10.0.0.1, b: ["::1", 10.0.0.2]}}
  client:
    image: app
    links: ["cache:linked", "my_api.v1:kv"]
    extra_hosts: ["a:10.0.0.1", "b=[::1]", "cell:host-gateway"]
networks:
  back: {internal: true}
  proxy: {external: true}
"""
JOB = "services: {job: {image: app, deploy: {mode: replicated-job}, %s}}\nnetworks: {back: }"


def paths(found, conversion) -> set[str]:
    return {line.split()[1].removesuffix(":") for line in told(found, conversion)}


def test_every_name_of_a_service_is_converted(tmp_path):
    found = project(tmp_path, NAMES)
    cache, api, client = definitions(found).values()
    assert cache.aliases == ["shop_cache", "box.example.test", "kv", "linked"]
    assert (cache.hostname, cache.networks) == ("box", ["back", "default"])
    assert (api.process_guid, api.aliases, api.networks) == ("my_api-v1", ["my_api.v1"], [])
    assert api.extra_hosts == ["a:10.0.0.1", "b:::1", "b:10.0.0.2"]
    assert client.extra_hosts == ["a:10.0.0.1", "b:::1", "cell:host-gateway"]
    assert client.resolve_to_self
    assert paths(found, Conversion.LEFT_OUT) == {
        "services.cache.networks.back.ipv4_address",
        "services.client.links",  # kv is a name of cache
    }
    assert "networks.proxy.external" not in paths(found, Conversion.CHANGED)


def test_an_exported_project_has_the_same_names(tmp_path):
    before = definitions(project(tmp_path, NAMES))
    text, notes = exported(before.values())
    assert notes == []
    for name, after in definitions(project(tmp_path, text)).items():
        for field in ("process_guid", "aliases", "hostname", "extra_hosts", "networks"):
            assert getattr(after, field) == getattr(before[name], field)


def test_values_that_docker_rejects_are_rejected(tmp_path):
    compose = """\
services:
  a.b: {image: app, networks: [missing]}
  a-b: {image: app}
  c: {image: app, extra_hosts: ["a b:10.0.0.1"]}
"""
    assert paths(project(tmp_path, compose), Conversion.REFUSED) == {
        "services.a.b.networks",
        "services.a-b",
        "services.c.extra_hosts",
    }


def test_a_host_name_that_is_a_swarm_template_is_ignored(tmp_path):
    found = project(tmp_path, "services: {web: {image: app, hostname: '{{.Node.ID}}'}}")
    assert (lrp(found).hostname, paths(found, Conversion.LEFT_OUT)) == (
        "",
        {"services.web.hostname"},
    )


def test_a_prefixed_service_is_reachable_by_its_plain_name(tmp_path):
    _, db = assembled(project(tmp_path, "services: {db: {image: redis}}"), {}, prefix="shop-")
    assert (db.process_guid, db.aliases) == ("shop-db", ["db"])


def test_the_jobs_of_two_projects_have_different_guids(tmp_path):
    jobs = [definitions(project(tmp_path, JOB % "", name=name))["job"] for name in ("a", "b")]
    assert jobs[0].task_guid != jobs[1].task_guid
