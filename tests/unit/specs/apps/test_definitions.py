"""The LRPs and tasks of a release, and the settings of an LRP that a later release retains."""

import pytest

from diegod.models.validation import admission
from diegod.specs.apps.definitions import lrp_definitions, release_task
from diegod.specs.apps.live_release import runs_release
from diegod.specs.apps.memory import default_memory
from diegod.specs.apps.web_routes import AppIngress
from diegod.v1.app_pb2 import Release
from diegod.v1.record_pb2 import DesiredLrp

INGRESS = AppIngress("shop.apps.example.com", lambda hostname: hostname.startswith("www."))


def release(*hosts, builder="python", web=(), **config):
    config["processes"] = [{"type": "web", "command": "serve", **dict(web)}, {"type": "worker"}]
    config["routes"] = {"http": [{"hostname": each} for each in hosts]}
    return Release(app="shop", domain="d", image="docker://a", builder=builder, config=config)


def web_of(new, **options):
    return lrp_definitions(new, ingress=INGRESS, **options)["web"]


def updated(definition, old, new, **options):
    present = {"shop": DesiredLrp(definition=definition, instances=definition.instances)}
    return web_of(new, present=present, previous=old.config, **options)


def hosts(definition):
    return [each.hostname for each in definition.routes.http]


def test_only_web_gets_a_port_a_check_and_a_route():
    web, worker = lrp_definitions(release(), ingress=INGRESS).values()
    assert not admission.problems(web)
    assert not admission.problems(worker)
    assert web.environment_variables == {"PORT": "8080"}
    assert web.check_definition.checks[0].tcp_check.port == 8080
    assert hosts(web) == [INGRESS.default_hostname]
    assert worker.process_guid == "shop-worker"
    assert not any((worker.ports, worker.environment_variables, hosts(worker)))


@pytest.mark.parametrize(
    ("new", "port"),
    [
        (release(), 8080),
        (release(builder="dockerfile"), 3000),
        (release(environment_variables={"PORT": "5000"}), 5000),
    ],
)
def test_the_route_and_the_check_follow_the_port(new, port):
    web = updated(web_of(release()), release(), new, exposed_ports=[22, 3000])
    assert web.environment_variables["PORT"] == str(port)
    assert web.routes.http[0].port == web.check_definition.checks[0].tcp_check.port == port


def test_an_unchanged_release_retains_what_was_set_on_the_lrp():
    same = release("www.example.com", web={"instances": 2, "memory_mb": 100})
    web = web_of(same)
    web.instances, web.memory_mb = 7, 700
    web.routes.http[0].https_redirect = False
    web.routes.http[0].basic_auth_secret = "staff"
    assert updated(web, same, same) == web
    flagged = updated(web, same, same, flags=same.config)
    assert (flagged.instances, flagged.memory_mb) == (2, 100)


def test_a_route_redirects_only_if_it_has_a_certificate():
    web = web_of(release("www.example.com", "new.example.com"))
    assert [each.https_redirect for each in web.routes.http] == [True, False]


def test_a_route_without_a_certificate_defers_its_redirect_unless_it_is_exempt():
    new = release("www.example.com", "new.example.com", "plain.example.com")
    new.config.route_options.add(hostname="plain.example.com", https_redirect=False)
    web = lrp_definitions(new, ingress=INGRESS)["web"]
    assert [each.https_redirect_when_certified for each in web.routes.http] == [False, True, False]
    assert not web.routes.http[1].HasField("https_redirect")


def test_new_routes_replace_those_of_the_previous_release():
    old, new = release("a.example.com"), release("b.example.com")
    web = web_of(old)
    web.routes.http.add(hostname="added.example.com", port=8080)
    assert hosts(updated(web, old, new)) == ["b.example.com", "added.example.com"]
    assert hosts(updated(web, old, release(no_route=True))) == []


def test_the_release_command_gets_the_variables_and_volumes_of_web():
    new = release(release_command="migrate", environment_variables={"A": "1"})
    web = web_of(new)
    web.volume_mounts.add(volume="data", path="/data")
    task = release_task(new, guid="t", like=web)
    assert not admission.problems(task)
    assert (task.environment_variables, task.volume_mounts) == ({"A": "1"}, web.volume_mounts)
    assert release_task(release(), guid="t") is None


def test_an_lrp_runs_only_the_release_that_has_its_variables():
    web = web_of(release(environment_variables={"A": "1"}))
    assert runs_release(web, release(environment_variables={"A": "1"}))
    assert not runs_release(web, release(environment_variables={"A": "2"}))
    assert not runs_release(web, release())


def test_the_port_is_public_only_while_the_app_has_no_route():
    def pushed(new, has_router, before=None):
        present = {"shop": DesiredLrp(definition=before)} if before else {}
        ingress = AppIngress(has_router=has_router)
        return lrp_definitions(new, present=present, ingress=ingress)["web"]

    first = pushed(release("shop.example.com"), has_router=False)
    assert not admission.problems(first)
    assert first.ports[0].public
    assert first.automatic_hostname
    assert pushed(release(), has_router=True).ports[0].public
    assert not pushed(release("shop.example.com"), True, first).ports[0].HasField("public")

    first.routes.http[0].allow_from.append("192.0.2.1")
    assert not pushed(release("shop.example.com"), False, first).ports[0].public
    hidden = pushed(release(no_route=True), has_router=False)
    assert hidden.HasField("automatic_hostname")
    assert not hidden.automatic_hostname
    assert not hidden.ports[0].public


def sizes(definition):
    return definition.memory_mb, definition.container.memory_limit_mb


@pytest.mark.parametrize(
    ("builder", "cell_mb", "has_quota", "expected"),
    [
        ("static", 880, False, (16, 512)),
        ("python", 880, False, (32, 512)),
        ("python", 1780, False, (128, 512)),
        ("python", 3500, False, (512, 0)),
        ("python", 640, True, (256, 0)),
    ],
)
def test_only_a_new_process_is_fitted_to_the_cells(builder, cell_mb, has_quota, expected):
    new = release(release_command="migrate")
    memory = default_memory(builder, cell_mb, has_quota=has_quota)
    web = web_of(new, memory=memory)
    assert not admission.problems(web)
    assert sizes(web) == sizes(release_task(new, guid="t", like=web)) == expected
    assert sizes(updated(web, new, new)) == expected
    assert sizes(updated(web_of(new), new, new, memory=memory)) == (512, 0)


def test_the_preview_of_a_static_site_is_small():
    web = web_of(release(), memory=default_memory("static", 8000, has_quota=True, is_confined=True))
    assert (web.memory_mb, web.container.HasField("memory_limit_mb")) == (32, False)


def test_a_later_quota_restores_the_complete_reservation():
    web = web_of(release(), memory=default_memory("static", 8000, has_quota=False))
    memory = default_memory("static", 8000, has_quota=True)
    assert updated(web, release(), release(), memory=memory) == web_of(release())


def test_a_specified_size_replaces_the_reservation_and_the_limit():
    memory, sized = default_memory("python", 640, has_quota=False), release(web={"memory_mb": 600})
    web = web_of(release(), memory=memory)
    assert updated(web, release(), sized) == web_of(sized, memory=memory) == web_of(sized)
    assert updated(web_of(sized), sized, release(), memory=memory) == web
