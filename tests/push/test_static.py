"""Static sites without a build script."""

import gzip
import json

import pytest

from tests.cluster.waiting import until
from tests.push.cluster import PushCluster

pytestmark = [pytest.mark.root, pytest.mark.cluster]


def test_a_plain_static_site_is_served_and_updated(cluster: PushCluster) -> None:
    pages = ("about.html", "docs/index.html", "404.html", "-ä b\\n.txt", ".well-known/a", ".hidden")
    files = {name: name for name in pages}
    cluster.write("plain", {**files, "index.html": "first", "a.css": "a{}" * 500})
    cluster.push("plain")
    for path, status, page in (
        ("/about", 200, "about.html"),
        ("/docs/", 200, "docs/index.html"),
        ("/-%C3%A4%20b%5Cn.txt", 200, "-ä b\\n.txt"),
        ("/.well-known/a", 200, ".well-known/a"),
        ("/.hidden", 404, "404.html"),
        ("/nginx.conf", 404, "404.html"),
    ):
        response = cluster.request("plain", path)
        assert (response.status, response.body.decode()) == (status, page)
    assert cluster.request("plain", "/docs").headers["Location"] == "/docs/"
    style = cluster.request("plain", "/a.css", **{"Accept-Encoding": "gzip"})
    assert style.headers.get_content_type() == "text/css"
    assert gzip.decompress(style.body) == b"a{}" * 500

    cached = {"If-None-Match": cluster.request("plain").headers["ETag"]}
    assert cluster.request("plain", **cached).status == 304
    cluster.write("plain", {"index.html": "later"})
    cluster.push("plain")
    cluster.await_text("plain", "later")
    assert cluster.request("plain", **cached).status == 200


def test_the_staticfile_sets_the_root_and_pushstate(cluster: PushCluster) -> None:
    settings = "root: my site\npushstate: enabled\n"
    cluster.write("spa", {"Staticfile": settings, "my site/index.html": "page", "notes.txt": ""})
    cluster.push("spa")
    assert cluster.request("spa", "/users/1").body == b"page"
    assert cluster.request("spa", "/notes.txt").status == 404


def test_an_own_nginx_command_stops_gracefully(cluster: PushCluster) -> None:
    edits = "s|@PORT@|$PORT|; s|@SITE@|/app|; s|@RUN@|/tmp|"
    nginx = "nginx -e stderr -c /tmp/own.conf -g 'error_log stderr notice;'"
    procfile = f'web: sed "{edits}" nginx.conf >/tmp/own.conf && {nginx}'
    cluster.write("own", {"Staticfile": "", "index.html": "page", "Procfile": procfile})
    cluster.push("own")
    cluster.run("app", "stop", "own")
    until("nginx stops", lambda: "gracefully shutting" in cluster.run("app", "logs", "own").shown)


def test_unknown_pages_of_a_multi_page_generator_are_not_found(cluster: PushCluster) -> None:
    build = "mkdir dist && echo page >dist/index.html"
    package = {"scripts": {"build": build}, "devDependencies": {"astro": "npm:ms@2"}}
    cluster.write("pages", {"package.json": json.dumps(package)})
    cluster.push("pages")
    assert (cluster.request("pages").status, cluster.request("pages", "/a").status) == (200, 404)
