"""Two teams on one cluster with real containers and a real router, by the command line."""

import re
import shutil
import tarfile
import urllib.request

import pytest

from tests.cluster.dev import add_operator, dev_cluster
from tests.cluster.terminal import ended, new_terminal
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root]

REFUSED = 4


@pytest.fixture(scope="module")
def dev(tmp_path_factory):
    terminal = new_terminal(tmp_path_factory.mktemp("teams") / "home")
    with dev_cluster(terminal, "runc", "--cells", "1") as dev:
        for user, domain in (("shop", "shop"), ("blog", "blog"), ("leaver", "shop")):
            add_operator(dev, user, domain)
        as_user(dev, "shop").run(
            *web("shopweb", "shop"), "--route", "shop.test", *serve("shop")
        ).succeeded()
        yield dev


def as_user(dev, name):
    return dev.terminal.with_environ(DIEGOD_CONTEXT=name)


def web(name, domain):
    return ("lrp", "run", name, "-d", domain, "-m", "16", "--port", "8080")


def serve(text):
    script = f"mkdir -p /w/login; echo {text} | tee /w/index.html >/w/login/index.html"
    return ("--", "sh", "-c", f"{script}; echo up; exec httpd -f -p 8080 -h /w")


def page(dev, host, path):
    port = re.search(r"NAME\.localhost:(\d+)", dev.output)[1]
    request = urllib.request.Request(f"http://127.0.0.1:{port}{path}", headers={"Host": host})
    try:
        with urllib.request.urlopen(request, timeout=5) as reply:
            return reply.read().decode().strip()
    except OSError:
        return ""


@pytest.mark.ci
def test_a_host_name_stays_with_its_domain_until_an_admin_shares_it(dev):
    blog = as_user(dev, "blog")
    blog.run(*web("blogweb", "blog"), *serve("blog")).succeeded()
    port = re.search(r"NAME\.localhost:(\d+)", dev.output)[1]
    for flags in (
        ("--route", "shop.test/login"),
        ("--route", "shopweb.localhost/login"),
        ("--publish", f"{port}:8080"),
    ):
        done = blog.run("lrp", "update", "blogweb", *flags)
        assert done.status == REFUSED, done.shown
    until("shop's page", lambda: page(dev, "shop.test", "/login/") == "shop")

    assert dev.run("domain", "hosts", "blog", "--add", "shop.test").out == "shop.test\n"
    blog.run("lrp", "update", "blogweb", "--route", "shop.test/login").succeeded()
    until("blog's page", lambda: page(dev, "shop.test", "/login/") == "blog")
    assert page(dev, "shop.test", "/") == "shop"


def test_an_imported_image_stays_with_its_domain(dev, tmp_path):
    for team in ("shop", "blog"):
        (tmp_path / "who").write_text(team)
        with tarfile.open(dev.terminal.home / f"{team}.tar", "w", dereference=True) as archive:
            archive.add(shutil.which("busybox"), "bin/busybox")
            archive.add(tmp_path / "who", "who")
    named = ("--name", "shop/app:1", "--cmd", "/bin/busybox cat /who")
    as_user(dev, "shop").run("image", "import", "shop.tar", *named).succeeded()
    assert as_user(dev, "blog").run("image", "import", "blog.tar", *named).status == REFUSED
    assert as_user(dev, "blog").run("image", "forget", "shop/app:1").status == REFUSED
    assert as_user(dev, "shop").run("task", "run", "--image", "shop/app:1").out == "shop"


def test_a_host_path_can_be_a_rootfs_only_if_the_cell_allows_it(dev):
    cell = dev.directory / "parts" / "cell-1"
    roots = dev.terminal.home / "roots"
    (roots / "app" / "bin").mkdir(parents=True)
    shutil.copy(shutil.which("busybox"), roots / "app" / "bin")
    (roots / "app" / "marker").write_text("listed")
    (roots / "link").symlink_to(cell)

    def read(terminal, path):
        command = ("--", "/bin/busybox", "cat", "/marker")
        return terminal.run("task", "run", "--rootfs", f"dir:{path}", *command)

    blog = as_user(dev, "blog")
    assert "[cell.rootfs_paths]" in read(blog, roots / "app").err
    assert read(dev.terminal, roots / "app").out == "listed"

    dev.run("dev", "kill", "cell-1").succeeded()
    with (cell / "diegod.toml").open("a") as settings:
        settings.write(f'[cell.rootfs_paths]\nall = {{ path = "{dev.terminal.home}" }}\n')
    dev.run("dev", "start", "cell-1").succeeded()
    until("the path", lambda: "rootfs paths" in dev.run("cell", "show", "cell-1").out)
    assert read(blog, roots / "app").out == "listed"
    for path in (cell, cell / "data", roots / "link"):
        done = read(blog, path)
        assert done.status != 0
        assert "diegod's own directories" in done.err, done.shown


def test_a_removed_users_log_stream_is_closed_with_the_reason(dev):
    following = as_user(dev, "leaver").start("logs", "shopweb", "-f")
    try:
        assert following.stdout.readline() == b"up\n"
        dev.run("user", "rm", "leaver").succeeded()
    finally:
        done = ended(following)
    assert done.status == REFUSED
    assert done.err.startswith("diegod: access was revoked")
