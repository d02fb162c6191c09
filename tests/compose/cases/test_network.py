"""Names, published ports and what other containers can reach."""

from dataclasses import replace

import pytest

from tests.compose.cases.comparison import Comparison, Observations
from tests.compose.cases.project import Project, http_get

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

PAGE = "the image's page"


def test_a_loopback_port_is_open_only_on_its_host(compare: Comparison) -> None:
    def scenario(project: Project) -> Observations:
        hosts = project.engine.machines
        project.write(
            "compose.yaml", "services: {a: {image: 'web:1', ports: ['127.0.0.1:13000:80']}}"
        )
        project.up()
        pages = project.until(
            "an answer on loopback",
            lambda: {http_get(host, "127.0.0.1", 13000) for host in hosts} - {None},
        )
        outside = {http_get(project.client, host.address, 13000) for host in hosts}
        return {"on loopback": pages, "from outside": outside}

    compare(scenario, {"on loopback": {PAGE}, "from outside": {None}})


def test_every_name_of_a_service_reaches_every_port(compare: Comparison) -> None:
    file = """
        services:
          cache:
            image: web:1
            container_name: shop_cache
            hostname: cachehost
            networks: {default: {aliases: [kv]}}
          multi: {image: "web:1", ports: ["18025:8025"]}
          quiet: {image: "shell:1", command: ["httpd -f -p 8000 -h /www"]}
          other: {image: "web:1", command: ["httpd -f -p 8080 -h /www"]}
          my_api.v1: {image: "web:1"}
          client:
            image: shell:1
            links: ["cache:linked"]
            extra_hosts: ["legacy:127.0.0.9"]
            command: ["httpd -f -p 80 -h /www"]
    """
    targets = ["cache", "shop_cache", "cachehost", "kv", "linked", "multi", "my_api.v1", "legacy"]
    targets += ["quiet:8000", "other:8080"]

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.up()
        seen = {each: project.await_output("client", f"wget -qO- {each}") for each in targets}
        lookup = "nslookup -type=a cache 127.0.0.11 | grep -c '^Name:'"
        return {**seen, "answers of 127.0.0.11": project.await_output("client", lookup)}

    compare(scenario, {**dict.fromkeys(targets, PAGE), "answers of 127.0.0.11": "1"})


def test_a_health_check_reaches_its_own_service_by_name(compare: Comparison) -> None:
    file = """
        services:
          own: {image: "web:1", healthcheck: {test: "wget -qO- own", interval: 1s, retries: 60}}
    """

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.run("up", "-d", "--wait")
        return project.states()

    compare(scenario, {"own": "running (healthy)"})


def test_a_port_is_closed_until_its_server_listens(compare: Comparison) -> None:
    """Entry points wait for their database by connecting to its port."""
    file = """
        services:
          slow:
            image: web:1
            command: ["until [ -e /tmp/go ]; do sleep 0.1; done; httpd -f -p 80 -h /www"]
          waiter: {image: "shell:1", depends_on: [slow]}
    """
    probe = "nc slow 80 < /dev/null > /dev/null && echo open"

    def scenario(project: Project) -> Observations:
        project.write("compose.yaml", file)
        project.up()
        before = project.shell("waiter", f"{probe} || echo closed")
        project.shell("slow", "touch /tmp/go")
        return {"before": before, "after": project.await_output("waiter", probe)}

    compare(scenario, {"before": "closed", "after": "open"})


def test_two_projects_each_reach_their_own_db(compare: Comparison) -> None:
    file = """
        services:
          db:
            image: web:1
            command: ["echo ${COMPOSE_PROJECT_NAME} > /www/index.html; httpd -f -p 80 -h /www"]
          web: {image: "shell:1", depends_on: [db]}
    """

    def scenario(project: Project) -> Observations:
        directories = [project.directory.with_name(name) for name in ("blog", "shop")]
        projects = [replace(project, directory=directory) for directory in directories]
        for each in projects:
            each.write("compose.yaml", file)
            each.up()
        return {each.directory.name: each.await_output("web", "wget -qO- db") for each in projects}

    compare(scenario, {"blog": "blog", "shop": "shop"})
