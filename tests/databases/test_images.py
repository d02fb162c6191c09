"""The image follows the cluster's base image, but never leaves its distribution."""

import pytest

from tests.images.packing import run
from tests.push.base_images import image_source
from tests.push.database_packages import BASE_IMAGE, debian_13
from tests.push.image_parts import write_file

pytestmark = [pytest.mark.root, pytest.mark.cluster]

PACKAGE = "Package: patched\nStatus: install ok installed\nVersion: 2\nArchitecture: all\n"


def test_an_update_installs_new_packages_but_no_other_distribution(db, tmp_path, request):
    cluster, image = db.cluster, f"{tmp_path}/layout:patched"
    db.run("create", "shop")
    db.sql("shop", "create table t as select 1")
    request.addfinalizer(lambda: cluster.run("config", "unset", "base-image.debian"))

    cluster.run("config", "set", "base-image.debian", "nginx:stable")
    done = db.attempt("update", "shop")
    assert (done.status, "needs Debian 13" in done.err) == (1, True), done.shown

    installed = (debian_13() / "var/lib/dpkg/status").read_text()
    write_file(tmp_path / "root", "/var/lib/dpkg/status", installed + PACKAGE)
    run("skopeo", "copy", "-q", image_source(BASE_IMAGE), f"oci:{image}")
    run("umoci", "insert", "--image", image, str(tmp_path / "root"), "/")
    cluster.mirror.push(f"oci:{image}", "library/patched:13-slim")
    cluster.run("config", "set", "base-image.debian", "patched:{version}")
    db.run("update", "shop")
    assert cluster.run("exec", "shop", "dpkg-query", "--show", "patched").out == "patched\t2\n"
    assert db.sql("shop", "table t") == "1"
