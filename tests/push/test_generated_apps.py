"""Generated apps are changed, pushed and rolled back without a failed request."""

import re

import pytest

from tests.cluster.waiting import until
from tests.databases.shop_dumps import DUMPS, check_shop
from tests.push import generated_apps
from tests.push.cluster import PushCluster
from tests.push.request_loop import no_failed_request
from tests.push.undone_delete import check_undone_delete, record_commit_times

pytestmark = [pytest.mark.root, pytest.mark.cluster]


@pytest.mark.ci
def test_a_django_app_deploys_with_postgres_and_migrations(cluster, database):
    record_commit_times(database)
    database.run("import", "db", str(DUMPS / "heroku.sql"), "--row-security", "enforce:public")
    app = generated_apps.generate_django(cluster)
    procfile = "web: gunicorn shop.wsgi\nrelease: python manage.py migrate\n"
    cluster.write("django", {"Procfile": procfile})
    assert "Applying notes.0001" in cluster.push("django", "--db", "db")
    assert cluster.request("django", "/note").json == {"id": 1, "title": None}
    generated_apps.add_django_field(cluster, "author")
    app.set_version(2)
    with no_failed_request(cluster, "django", "/note", "/static/admin/css/base.css"):
        assert "Applying notes.0002" in cluster.push_from_cache("django")
        cluster.await_text("django", "version-2")
        cluster.await_text("django", "author", "/note")
        cluster.run("app", "rollback", "django")
    assert cluster.request("django").body == b"version-1"
    assert cluster.request("django", "/note").json.keys() == {"id", "title"}

    database.run("create", "maria", "--engine", "mariadb", "-m", "192")
    database.run("import", "maria", str(DUMPS / "mysql8.sql"))
    assert "Applying notes.0001" in database.run("bind", "maria", "django", "--replace").err
    assert cluster.request("django", "/note").json == {"id": 1, "title": None}
    check_shop(database, "maria")
    database.run("bind", "db", "django", "--replace")
    check_undone_delete(database)


@pytest.mark.ci
def test_an_express_app_deploys_and_rolls_back(cluster: PushCluster) -> None:
    app = generated_apps.generate_express(cluster)
    assert "npm start" in cluster.push("express")
    with no_failed_request(cluster, "express", "/", "/stylesheets/style.css"):
        app.set_version(2)
        cluster.push_from_cache("express")
        cluster.await_text("express", "version-2")
        cluster.run("app", "rollback", "express")
    assert b"Welcome to version-1" in cluster.request("express").body


def test_a_vite_app_deploys_and_rolls_back(cluster: PushCluster) -> None:
    def script_path() -> str:
        return re.findall(r'src="(/assets/.*?\.js)"', cluster.request("vite").body.decode())[0]

    app = generated_apps.generate_vite(cluster)
    cluster.push("vite")
    first_script = script_path()
    with no_failed_request(cluster, "vite", "/", first_script):
        app.set_version(2)
        generated_apps.replace_text(cluster.sources / "vite/src/App.jsx", "<h1>", "<h1>Changed ")
        cluster.push_from_cache("vite")
        cluster.await_text("vite", "version-2")
        until("the new script", lambda: b"Changed " in cluster.request("vite", script_path()).body)
        cluster.run("app", "rollback", "vite")
    assert script_path() == first_script
    assert b"version-1" in cluster.request("vite", "/a/client/route").body
    assert cluster.request("vite", "/src/App.jsx").status == 404
    assert cluster.request("vite", "/assets/missing.js").status == 404


def test_next_starts_without_installing_typescript(cluster: PushCluster) -> None:
    generated_apps.generate_next(cluster)
    # The index lacks the compilers for other platforms, which Next.js would request at each start.
    flags = ("-e", "NEXT_IGNORE_INCORRECT_LOCKFILE=1", "-e", "NEXT_TELEMETRY_DISABLED=1")
    cluster.push("next-app", *flags)
    before = cluster.count_index_requests()
    cluster.run("app", "restart", "next-app")
    cluster.await_text("next-app", "Hello world")
    assert cluster.count_index_requests() == before
