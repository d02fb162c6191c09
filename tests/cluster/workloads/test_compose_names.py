"""Two Compose projects with the same service names, and every kind of name that Compose has."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from diegod.cellruntime.images import tools
from tests.cluster.dev import Dev
from tests.cluster.waiting import until
from tests.images.packing import run

pytestmark = [
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.skipif(bool(tools.missing()), reason="needs skopeo and umoci"),
    pytest.mark.parametrize("dev", ["runc"], indirect=True),
]
BLOG, SHOP = "names-blog", "names-shop"
#: A server answers with its project and its service, on a port that nothing declares.
SERVE = """\
#!/bin/sh
mkdir -p /www && echo "$WHO" > /www/index.html && exec httpd -f -p "$1" -h /www
"""
COMMON = """\
x-base: &base {image: "names:1", mem_limit: 16m, stop_grace_period: 1s}
volumes: {data: }
networks: {back: }
services:
  store:
    <<: *base
    command: [/serve, "6379"]
    environment: {WHO: "${COMPOSE_PROJECT_NAME}-store"}
    volumes: ["data:/data"]
    container_name: shop_cache
    hostname: cachehost
    networks: {default: {aliases: [kv]}, back: }
    healthcheck: {test: [CMD, wget, -qO-, "http://store:6379/"], interval: 1s}
  job:
    <<: *base
    command: [sh, -c, "wget -qO- http://store:6379/ | grep ${COMPOSE_PROJECT_NAME}"]
    depends_on: [store]
  client:
    <<: *base
    command: [sleep, "1000"]
    links: ["store:linked"]
    extra_hosts: ["legacy:127.0.0.9"]
    depends_on: {job: {condition: service_completed_successfully}}
"""
ONLY_IN_SHOP = """\
  multi: {<<: *base, command: [/serve, "80"], environment: {WHO: multi}, expose: [8025]}
  my_api.v1: {<<: *base, command: [/serve, "80"], environment: {WHO: api}}
  tika: {<<: *base, command: [/serve, "9998"], environment: {WHO: tika}, expose: [9998]}
  hidden: {<<: *base, command: [/serve, "80"], environment: {WHO: hidden}, networks: [back]}
  slow:
    <<: *base
    command: [sh, -c, "until [ -e /go ]; do sleep 0.1; done; exec /serve 80"]
    expose: [80]
"""
ANSWERS = {
    **{
        f"{name}:6379": f"{SHOP}-store"
        for name in ("store", "shop_cache", "cachehost", "kv", "linked", "0.store.internal")
    },
    "multi:80": "multi",
    "my_api.v1:80": "api",
    "tika:9998": "tika",
    "hidden:80": "failed",  # no shared network
    f"store.{BLOG}.internal:6379": "failed",  # an undeclared port of another domain
}


@pytest.fixture
def projects(dev: Dev, tmp_path: Path) -> Iterator[Path]:
    root = tmp_path / "root"
    (root / "bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), root / "bin/busybox")
    for applet in ("sh", "httpd", "wget", "sleep", "mkdir", "grep", "nc", "touch", "cat"):
        (root / "bin" / applet).symlink_to("busybox")
    (root / "serve").write_text(SERVE)
    (root / "serve").chmod(0o755)
    run("tar", "--create", "--file", str(tmp_path / "i.tar"), "--directory", str(root), ".")
    named = ("--name", "names:1", "--cmd", "/bin/sh")
    dev.run("image", "import", str(tmp_path / "i.tar"), *named).succeeded()
    (tmp_path / f"{BLOG}.yaml").write_text(COMMON)
    (tmp_path / f"{SHOP}.yaml").write_text(COMMON + ONLY_IN_SHOP)
    yield tmp_path
    for domain in (BLOG, SHOP):
        for kind, options in (("lrp", ["-y"]), ("task", [])):
            guids = dev.run(kind, "ls", "-d", domain, "-o", "name").out.split()
            dev.run(kind, "rm", "-d", domain, *options, *guids)
        dev.run("volume", "rm", f"{domain}_data", "-y")
        dev.run("domain", "rm", domain, "-y")
    dev.run("image", "forget", "names:1")


def shell(dev: Dev, domain: str, name: str, script: str) -> str:
    return dev.run("exec", "-d", domain, name, "--", "sh", "-c", script).succeeded().out


def answers(dev: Dev, domain: str, name: str, *addresses: str) -> dict[str, str]:
    script = "; ".join(f"wget -qO- http://{each}/ || echo failed" for each in addresses)
    return dict(zip(addresses, shell(dev, domain, name, script).split(), strict=True))


def test_each_project_has_its_own_names(dev: Dev, projects: Path) -> None:
    def deploy(domain: str) -> str:
        file = str(projects / f"{domain}.yaml")
        return dev.run("compose", "-f", file, "-p", domain, "up", "-d", "--verbose").succeeded().err

    for domain in (BLOG, SHOP):
        deploy(domain)
    for domain in (BLOG, SHOP):  # so `store` passed its check by its own name, and the job ran
        dev.run("wait", "-d", domain, "client").succeeded()
    assert "store: no change" in deploy(SHOP)

    stores = [dev.run("lrp", "show", "-d", d, "store", "-o", "name").out for d in (BLOG, SHOP)]
    assert (stores[0], stores[1][:6]) == ("store\n", "store-")
    assert dev.run("logs", "-d", SHOP, "task:job").succeeded().out == f"{SHOP}-store\n"
    assert answers(dev, BLOG, "client", "store:6379", "multi:80") == {
        "store:6379": f"{BLOG}-store",
        "multi:80": "failed",
    }
    shared = {"hidden:80": "hidden"}
    until("a shared network connects", lambda: answers(dev, SHOP, "store", *shared) == shared)
    until("every name works", lambda: answers(dev, SHOP, "client", *ANSWERS) == ANSWERS)
    assert shell(dev, SHOP, "store", "cat /proc/sys/kernel/hostname") == "cachehost\n"
    assert shell(dev, SHOP, "client", "grep legacy /etc/hosts").split() == ["127.0.0.9", "legacy"]

    probe = "nc -w 2 slow 80 </dev/null && echo open || echo refused"
    assert shell(dev, SHOP, "client", probe) == "refused\n"
    shell(dev, SHOP, "slow", "touch /go")
    until("the port is open", lambda: shell(dev, SHOP, "client", probe) == "open\n")

    dev.run("lrp", "rm", "-y", "-d", SHOP, "store").succeeded()
    assert dev.run("lrp", "rm", "-y", "-d", SHOP, "store").status == 3
    assert answers(dev, SHOP, "client", "store:6379") == {"store:6379": "failed"}
    assert answers(dev, BLOG, "client", "store:6379") == {"store:6379": f"{BLOG}-store"}
