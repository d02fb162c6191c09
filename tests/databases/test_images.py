"""The image follows the cluster's base image, but never leaves its distribution."""

import re
import shutil
from pathlib import Path
from tempfile import mkdtemp

import pytest

from diegod.deploy.git.runner_source import requirements
from tests.databases.recovery import in_server, rejection
from tests.images.packing import run, write_file
from tests.push.base_images import image_source
from tests.push.database_packages import BASE_IMAGE, debian_13
from tests.push.image_parts import INDEX_URL
from tests.push.packages import PACKAGES, add_pypi, write_apt_index

pytestmark = [pytest.mark.root, pytest.mark.cluster]

PACKAGE = "Package: patched\nStatus: install ok installed\nVersion: 2\nArchitecture: all\n"


def use_base_with(cluster, directory, path, text):
    """Configure a base image that has one changed file."""
    image = f"{directory}/layout:patched"
    write_file(directory / "root", path, text)
    run("skopeo", "copy", "-q", image_source(BASE_IMAGE), f"oci:{image}")
    run("umoci", "insert", "--image", image, str(directory / "root"), "/")
    cluster.mirror.push(f"oci:{image}", "library/patched:13-slim")
    cluster.run("config", "set", "base-image.debian", "patched:{version}")


def publish_openssl_fix(index, root):
    """Pack the base image's OpenSSL again, with a higher version and a changed library."""
    database = debian_13() / "var/lib/dpkg"
    fields = run("dpkg-query", f"--admindir={database}", "--status", "libssl3t64")
    fields = re.sub("(?m)^Version: .*", r"\g<0>+fix", re.sub("(?m)^Status: .*\n", "", fields))
    write_file(root, "/DEBIAN/control", fields)
    for pattern in ("libssl.so.3", "libcrypto.so.3"):
        (library,) = debian_13().glob(f"usr/lib/*/{pattern}")
        copy = root / library.relative_to(debian_13())
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(library.read_bytes() + b"fixed")
    run("dpkg-deb", "-z1", "--build", str(root), str(index))
    write_apt_index(index)


def test_an_update_and_the_git_image_get_a_fix_of_a_base_library(db, tmp_path, request):
    def has_fix(lrp):
        return in_server(db, lrp, "tail -c 5 /usr/lib/*/libssl.so.3 | tr -cd a-z") == "fixed"

    def use_source(url):
        line = f"deb [trusted=yes] {url} ./\n"
        use_base_with(cluster, tmp_path, "/etc/apt/sources.list.d/security.list", line)

    cluster, index = db.cluster, Path(mkdtemp(dir=PACKAGES))
    request.addfinalizer(lambda: shutil.rmtree(index))
    request.addfinalizer(lambda: cluster.run("config", "unset", "base-image.debian"))
    write_apt_index(index)
    use_source(f"{INDEX_URL}/{index.name}")
    db.run("create", "jobs", "--engine", "valkey")
    assert not has_fix("jobs")

    publish_openssl_fix(index, tmp_path / "package")
    assert "gets the newest packages" in db.run("update", "jobs").err
    assert has_fix("jobs")

    add_pypi(*requirements([]))
    cluster.run("ca", "import", "--dir", str(cluster.dev.directory / "ca"))
    cluster.dev.run(
        "app", "connect", "site", "https://index.packages.internal:8080/site.git", timeout_s=600
    )
    assert has_fix("git_poller")
    cluster.run("app", "disconnect", "site")

    use_source("http://127.0.0.1:9/security")
    assert "apt-get update failed" in rejection(db, "update", "jobs")


def test_an_update_installs_new_packages_but_no_other_distribution(db, tmp_path, request):
    cluster = db.cluster
    db.run("create", "shop")
    db.sql("shop", "create table t as select 1")
    request.addfinalizer(lambda: cluster.run("config", "unset", "base-image.debian"))

    cluster.run("config", "set", "base-image.debian", "nginx:stable")
    done = db.attempt("update", "shop")
    assert (done.status, "needs Debian 13" in done.err) == (1, True), done.shown

    installed = (debian_13() / "var/lib/dpkg/status").read_text()
    use_base_with(cluster, tmp_path, "/var/lib/dpkg/status", installed + PACKAGE)
    db.run("update", "shop")
    assert cluster.run("exec", "shop", "dpkg-query", "--show", "patched").out == "patched\t2\n"
    assert db.sql("shop", "table t") == "1"
