"""The protection that a commit must retain, and the flags of a preview."""

import pytest

from diegod.models.databases.names import binding_secret
from diegod.specs.git.attachments import AppAttachments
from diegod.specs.git.flags import preview_job
from diegod.v1.app_pb2 import AppConfig
from diegod.v1.database_pb2 import Database, DatabaseConfiguration
from diegod.v1.definition_pb2 import HttpRoute, LrpDefinition, Routes
from diegod.v1.git_pb2 import GitBranch, GitPreviews


def routes(text):
    """Parse routes. Each word is HOST/PATH, followed by =SECRET for a password."""
    words = ((*x.partition("=")[0].partition("/"), x.partition("=")[2]) for x in text.split())
    return [HttpRoute(hostname=a, path=b + c, basic_auth_secret=d) for a, b, c, d in words]


@pytest.mark.parametrize(
    ("before", "after", "is_weaker"),
    [
        ("a a/admin=s", "a a/admin=s a/docs", False),
        ("a a/admin=s", "a", True),
        ("a a/admin=s", "a a/admin=other", True),
        ("a a/admin=s", "a a/admin=s a/admin/users", True),
        ("a a/admin=s", "a a/admin=s b", True),
        ("a=s", "A", True),
        ("a=s", "b=s", False),
        ("a=s", "a/docs=s", True),  # the automatic host name would serve the other paths
        ("a=s", "", True),
        ("a=s b", "a=s b c", False),
        ("=s", "preview", True),
        ("=s", "preview=s", False),
    ],
)
def test_weakened_route_protection_is_detected(before, after, is_weaker):
    web = LrpDefinition(routes=Routes(http=routes(after)), automatic_hostname=True)
    assert any(AppAttachments(frozenset(), routes(before)).weakened(web)) == is_weaker


def test_a_preview_gets_the_extensions_of_a_database_but_no_settings():
    secret = {"name": "db_shop_binding_web", "key": "url", "environment_variable": "DATABASE_URL"}
    shop = Database(engine="postgres", extensions=["postgis"], settings={"work_mem": "1GB"})
    production, branch = AppConfig(secrets=[secret]), GitBranch(app="fix")
    job = preview_job(GitPreviews(), branch, production, HttpRoute(), {"shop": shop})
    assert job.new_databases == {"postgres-fix": "postgres"}
    expected = DatabaseConfiguration(extensions=["postgis"])
    assert job.database_configurations["postgres-fix"] == expected
    assert job.flags.databases == ["postgres-fix=DATABASE_URL"]
    production.secrets[0].key = "url.postgres"
    job = preview_job(GitPreviews(), branch, production, HttpRoute(), {"shop": shop})
    assert job.flags.databases == ["postgres-fix=DATABASE_URL:postgres"]


@pytest.mark.parametrize(
    ("production", "previews", "expected"),
    [
        ({}, {}, False),
        ({"uses_databases": True}, {}, True),
        ({"uses_databases": True}, {"uses_databases": False}, False),
        ({"secrets": [{"name": binding_secret("main", "shop"), "key": "url"}]}, {}, True),
        ({}, {"secrets": [{"name": binding_secret("postgres-a-1", "a-1"), "key": "url"}]}, True),
    ],
)
def test_a_previews_build_gets_its_own_database_and_no_other(production, previews, expected):
    given, databases = GitPreviews(config={"build": previews}), {"main": Database(name="main")}
    job = preview_job(
        given, GitBranch(app="fix-1"), AppConfig(build=production), HttpRoute(), databases
    )
    assert (job.flags.config.build.uses_databases, [*job.flags.config.build.secrets]) == (
        expected,
        [],
    )


def test_a_preview_gets_the_protection_and_the_builder_but_no_values():
    secrets = [{"name": "live", "key": "k", "environment_variable": "K"}]
    values = {"environment_variables": {"A": "live"}, "secrets": secrets}
    production = AppConfig(**values, build={"builder": "go", **values})
    previews = GitPreviews(config={"routes": {"http": routes("*.preview.test")}})
    live = HttpRoute(path="/", basic_auth_secret="staff")
    config = preview_job(previews, GitBranch(app="fix-1"), production, live, {}).flags.config
    assert config == AppConfig(
        build={"builder": "go", "uses_databases": False},
        routes={"http": routes("fix-1.preview.test")},
        route_options=routes("=staff"),
    )
