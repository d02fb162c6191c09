"""A promotion releases what a push would, without a build.

The commands and the BBS are real. A build only records an image for the source's files.
"""

import asyncio
import hashlib
import json
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock, patch

import pytest

from diegod.deploy.apps import changes, pushing, releasing
from diegod.deploy.apps.manifest_file import ManifestOptions
from diegod.deploy.apps.promoting import promote_app
from diegod.deploy.apps.targets import push_targets
from diegod.models import limits
from diegod.models.definitions.built_images import built_rootfs
from diegod.models.deploy_errors import DeployError
from diegod.models.errors import Reason
from diegod.raftbbs.api.auth.redaction import without_secrets
from diegod.raftbbs.api.member_handle import MemberHandle
from diegod.v1.app_pb2 import AppConfig, GitCommit, Release
from diegod.v1.record_pb2 import Task
from tests.unit.deploy.bindings.bound_shop import bound_shop
from tests.unit.raftbbs import bbs
from tests.unit.raftbbs.api.teams import ADMIN

pytestmark = pytest.mark.integration

PROCFILE = "web: serve\nrelease: migrate\n"
CHANGED = "web: serve --fast\nworker: work\nrelease: migrate --all\n"


def manifest(*entries, **keys):
    return json.dumps({"applications": entries or [{"name": "live", "memory": "64M", **keys}]})


class Project:
    """A source directory, and the commands of its operator."""

    def __init__(self, ann, directory):
        self.ann, self.directory, self.builds, self.tasks = ann, directory, 0, []
        self.task_result = AsyncMock(return_value=Task())
        directory.mkdir()
        self.write({"Procfile": PROCFILE, "requirements.txt": ""})

    def write(self, files):
        for name, text in files.items():
            (self.directory / name).parent.mkdir(exist_ok=True)
            (self.directory / name).write_text(text)

    async def build(self, app, prepared, commit, *, no_cache):
        self.builds += 1
        files = sorted((x.name, x.read_bytes()) for x in self.directory.iterdir() if x.is_file())
        digest = f"sha256:{hashlib.sha256(repr(files).encode()).hexdigest()}"
        image = {"digest": digest, "built_domain": app.domain}
        await self.ann.teams.bbs.done(ADMIN, keep_image={"image": image})
        return built_rootfs(app.domain, "any", "", digest)

    async def run_task(self, app, definition):
        self.tasks.append(definition)
        return await self.task_result()

    async def push(self, name="", *, file=None, var=(), databases=(), commit=None, **flags):
        options = ManifestOptions(file and self.directory / file, var=var)
        [target] = push_targets(self.ann, self.directory, name, options)
        given = pushing.PushOptions(flags=AppConfig(**flags), databases=databases, commit=commit)
        with patch.object(type(self.ann.api.git), "review", AsyncMock()):
            await pushing.push_app(self.ann, self.ann.api, target, given)

    async def env(self, name, **variables):
        given = AppConfig(environment_variables=variables)
        await changes.change_variables(
            self.ann, self.ann.api, name, given, (), with_release_command=False
        )

    async def promote(self, source="staging", target="live", **options):
        """Return the output."""
        self.ann.lines.clear()
        await promote_app(self.ann, self.ann.api, source, target, **options)
        return "\n".join(self.ann.lines)

    async def failure(self, source="staging", target="live", **options):
        with pytest.raises(DeployError) as caught:
            await self.promote(source, target, **options)
        return caught.value

    async def release(self, name="live"):
        return (await self.ann.api.apps.get(name)).current_release


@asynccontextmanager
async def new_project(directory):
    directory.mkdir(exist_ok=True)
    async with bound_shop(directory / "m1") as ann:
        project = Project(ann, directory / "live")
        for name in ("key", "test-key"):
            await ann.api.secrets.set(name, {"value": b"hush"})
        with (
            patch.multiple(pushing, build_app=project.build, wait_for_second_copy=AsyncMock()),
            patch.object(releasing, "run_task", project.run_task),
        ):
            yield project


@pytest.fixture(autouse=True)
def long_leases(monkeypatch):
    monkeypatch.setattr(bbs, "TTL_S", 600.0)


@pytest.fixture
async def project(tmp_path):
    async with new_project(tmp_path) as project:
        yield project


def secret(name, variable="KEY"):
    return [{"name": name, "key": "value", "environment_variable": variable}]


async def copy_with_own_settings(project):
    """Return the arguments of a push to `live`, as the other histories do."""
    first = {"routes": [{"route": "live.test"}], "services": ["two"], "volumes": ["files:/files"]}
    project.write({"manifest.yml": manifest(env={"A": "1", "B": "1", "GONE": "1"}, **first)})
    await project.push(secrets=secret("key"), environment_variables={"OWN": "live"})
    await project.env("live", B="by hand")
    await project.push("staging")
    second = first | {
        "routes": [{"route": "live.test"}, {"route": "www.test"}],
        "schedules": [{"name": "mail", "cron": "0 0 * * *", "command": "mail"}],
        "services": ["two", {"name": "three", "as": "REPORTS_URL"}],
        "instances": 2,
    }
    files = {"manifest.yml": manifest(env={"A": "2", "B": "1", "C": "2"}, **second)}
    project.write({**files, "Procfile": CHANGED, ".profile": ""})
    await project.push(
        "staging",
        databases=["one"],
        secrets=secret("test-key"),
        environment_variables={"OWN": "staging", "DEBUG": "staging", "C": "staging"},
        volumes=[{"volume": "scratch", "path": "/scratch"}],
        routes={"http": [{"hostname": "staging.test"}]},
        processes=[{"type": "web", "instances": 3, "memory_mb": 80}],
    )
    return {}


async def manifest_variables(project):
    keys = {"name": "((app))", "routes": [{"route": "((app)).test"}], "memory": "64M"}
    project.write({"manifest.yml": manifest(keys | {"env": {"A": "((app))"}})})
    await project.push(var=["app=live"])
    project.write({"manifest.yml": manifest(keys | {"env": {"A": "new ((app))"}})})
    await project.push(var=["app=staging"])
    return {"var": ["app=live"]}


async def two_entries(project):
    def write(version):
        entries = ({"name": x, "command": f"{x} {version}"} for x in ("staging", "live"))
        project.write({"manifest.yml": manifest(*entries)})

    write(1)
    await project.push("live")
    write(2)
    await project.push("staging")
    return {"name": "live"}


async def two_manifests(project):
    live = manifest(command="serve live", env={"A": "live"}, routes=[{"route": "live.test"}])
    staging = {"name": "staging", "command": "debug", "env": {"A": "staging", "B": "staging"}}
    project.write({"manifest.yml": live, "staging.yml": manifest(staging)})
    await project.push()
    project.write({"Procfile": CHANGED})
    await project.push(file="staging.yml")
    return {}


async def no_manifest(project):
    await project.push(environment_variables={"A": "live"}, databases=["two"])
    project.write({"Procfile": CHANGED})
    await project.push("staging", environment_variables={"A": "staging"}, databases=["one"])
    return {}


async def another_copy(project):
    keys = {"name": "original", "volumes": ["files:/files"], "routes": [{"route": "live.test"}]}
    project.write({"manifest.yml": manifest(keys | {"env": {"A": "1", "B": "1"}})})
    await project.push()
    await project.push("live", environment_variables={"A": "own"})
    keys["secrets"] = ["key/value=KEY"]
    project.write({"manifest.yml": manifest(keys | {"env": {"A": "2", "B": "2"}})})
    await project.push("staging")
    return {"name": "live"}


async def target_of_an_earlier_version(project):
    project.write({"manifest.yml": manifest(env={"A": "1"})})
    with patch.object(MemberHandle, "has_format", return_value=False):
        await project.push()
    project.write({"manifest.yml": manifest(env={"A": "2"})})
    await project.push("staging")
    return {}


async def images(project):
    project.write({"manifest.yml": manifest(docker={"image": "one"})})
    await project.push()
    project.write({"manifest.yml": manifest(docker={"image": "two"})})
    await project.push("staging", environment_variables={"VITE_URL": "read at the start"})
    return {}


@pytest.mark.parametrize(
    "history",
    [
        *(copy_with_own_settings, manifest_variables, two_entries, two_manifests, no_manifest),
        *(another_copy, target_of_an_earlier_version, images),
    ],
)
async def test_a_promotion_releases_what_a_push_would(tmp_path, history):
    async def state(project):
        release, api = await project.release(), project.ann.api
        rows = (await api.apps.get("live")).lrps
        lrps = [(await api.lrps.get(x.process_guid)).desired_lrp.definition for x in rows]
        return release.image, release.config, release.builder, lrps

    async with new_project(tmp_path / "pushed") as project:
        await project.push(**await history(project))
        pushed = await state(project)
    async with new_project(tmp_path / "promoted") as project:
        arguments = await history(project)
        builds = project.builds
        await project.promote()
        assert (await state(project), project.builds) == (pushed, builds)
        assert "no change" in await project.promote()
        await project.push(**arguments)
        assert await state(project) == pushed


async def test_the_differences_have_names_and_precede_any_change(project):
    await copy_with_own_settings(project)
    before, shown = await project.release(), []

    def decline(lines):
        shown.extend(lines)
        raise KeyError

    with pytest.raises(KeyError):
        await project.promote(confirm=decline)
    assert await project.release() == before
    assert shown[:8] == [
        "Only staging has DEBUG, a volume at /scratch",
        "Only live has REPORTS_URL, the schedule mail",
        "live has its own value of B, C, DATABASE_URL, KEY, OWN",
        "If the build has read B, C, DEBUG, OWN, the image has the value from staging",
        "This adds C, REPORTS_URL, the schedule mail, the worker command",
        "This removes GONE",
        "This changes A, the release command, the web command",
        "This adds the route www.test",
    ]
    output = await project.promote()
    assert ("by hand" in output, "hush" in output) == (False, False)
    task = project.tasks[-1]
    assert (task.app, task.environment_variables["OWN"]) == ("live", "live")


async def test_the_commit_is_retained_and_a_rollback_undoes_it(project):
    await project.push(commit=GitCommit(id="a" * 40))
    first = await project.release()
    project.write({"Procfile": CHANGED})
    commit = GitCommit(id="b" * 40, subject="Add a worker", author="Ann")
    await project.push("staging", commit=commit)
    await project.env("staging", DEBUG="1")
    await project.promote()
    promoted = await project.release()
    assert promoted.commit == commit
    assert promoted.description == "bbbbbbb Add a worker (Ann), promoted from staging v2"
    await changes.roll_back(project.ann, project.ann.api, "live", None)
    restored = await project.release()
    assert (restored.image, restored.commit) == (first.image, first.commit)
    assert restored.source == first.source
    await project.push("staging")
    await project.promote()
    assert not (await project.release()).HasField("commit")


def variables(**given):
    return {"environment_variables": given}


async def test_the_variables_of_the_build_count_and_not_later_ones(project):
    await project.push(**variables(VITE_URL="live"))
    await project.push("staging", **variables(VITE_URL="staging"))
    await project.env("staging", VITE_URL="live")
    error = await project.failure()
    assert (error.reason, *error.details) == (
        Reason.RESOURCE_CONFLICT,
        "VITE_URL: its value differs",
    )
    assert (await project.ann.api.apps.get("live")).app.last_release == 1
    await project.push("staging")
    await project.env("staging", VITE_URL="staging")
    await project.promote()


async def test_a_manifest_that_cannot_be_the_targets_changes_no_setting(project):
    project.write({"manifest.yml": manifest(routes=[{"route": "live.test"}])})
    await project.push()
    before = (await project.release()).config
    project.write({"manifest.yml": manifest(name="staging", env={"A": "1"}, command="debug")})
    await project.push()
    assert "retains the settings of its last manifest" in await project.promote()
    assert (await project.release()).config == before

    project.write({"manifest.yml": manifest(env={"A": "((new))"})})
    await project.push("staging", var=["new=1"])
    assert "((new)) has no value" in (await project.failure()).details[0]

    entries = ({"name": "staging", "path": "api"}, {"name": "live"})
    project.write({"manifest.yml": manifest(*entries), "api/requirements.txt": ""})
    project.write({"api/Procfile": PROCFILE})
    await project.push("staging")
    assert (await project.failure()).reason is Reason.RESOURCE_CONFLICT


async def test_apps_that_cannot_take_part(project):
    await project.push()
    await project.push("staging")
    project.task_result.return_value = Task(failed=True, outcome_unknown=True)
    for name in ("failed", "staging"):
        with pytest.raises(DeployError):
            await project.push(name)
    project.task_result.return_value = Task()
    with patch.object(MemberHandle, "has_format", return_value=False):
        await project.push("old")
    for source, target, reason in (
        ("staging", "lives", Reason.RESOURCE_NOT_FOUND),
        ("staging", "blog/live", Reason.RESOURCE_NOT_FOUND),
        ("missing", "live", Reason.RESOURCE_NOT_FOUND),
        ("live", "default/live", Reason.INVALID_REQUEST),
        ("failed", "live", Reason.RESOURCE_CONFLICT),
        ("staging", "failed", Reason.RESOURCE_CONFLICT),
        ("old", "live", Reason.RESOURCE_CONFLICT),
    ):
        assert (await project.failure(source, target)).reason is reason, (source, target)
    assert (await project.failure(from_number=7)).reason is Reason.RESOURCE_CONFLICT
    assert "the newer release 2 of staging has failed" in await project.promote()


async def test_it_waits_for_the_lock_and_can_be_interrupted(project):
    await project.push()
    project.write({"Procfile": CHANGED})
    await project.push("staging")
    started, api = asyncio.Event(), project.ann.api

    async def migrate():
        started.set()
        await asyncio.Event().wait()

    project.task_result.side_effect = migrate
    async with api.apps.locked("live", domain="default", purpose="push"):
        promoting = asyncio.create_task(project.promote())
        while not any("waiting" in each for each in project.ann.lines):
            await asyncio.sleep(0.01)
    await started.wait()
    promoting.cancel()
    await asyncio.wait([promoting])
    assert [each.state for each in await api.apps.releases("live")] == [
        Release.FAILED,
        Release.CURRENT,
    ]
    project.task_result.side_effect = None
    await project.promote()
    assert (await project.release()).number == 3


async def test_an_app_of_another_project_is_not_promoted(project):
    await project.push()
    project.directory = project.directory.rename(project.directory.with_name("blog"))
    project.write({"Procfile": CHANGED})
    await project.push()
    tasks, before = len(project.tasks), await project.release()
    assert (await project.failure("blog")).reason is Reason.RESOURCE_CONFLICT
    assert (len(project.tasks), await project.release()) == (tasks, before)
    await project.push("live")
    await project.promote("blog")


async def test_a_release_records_no_variable_of_another_app(project):
    entries = ({"name": x, "env": {"KEY": f"(({x}-key))"}} for x in ("live", "staging"))
    project.write({"manifest.yml": manifest(*entries)})
    for name in ("live", "staging"):
        await project.push(name, var=["live-key=real", "staging-key=test"])
    assert (await project.release("staging")).source.manifest.variables == {"staging-key": "test"}
    project.write({"Procfile": CHANGED})
    await project.push("staging", var=["live-key=", "staging-key=test"])
    assert "retains" not in await project.promote()
    assert (await project.release()).config.environment_variables == {"KEY": "real"}


async def test_the_record_has_no_unused_variable_and_is_hidden_from_readers(project):
    project.write({"manifest.yml": manifest(env={"A": "((a))", "B": "hush"})})
    await project.push(var=["a=hush", "b=hush"], **variables(VITE_A="hush"))
    release = await project.release()
    assert [*release.source.manifest.variables] == ["a"]
    assert not any(each in str(without_secrets(release)) for each in ("hush", "migrate"))


async def test_the_record_never_makes_a_release_too_large(project):
    size = limits.RELEASE_BYTES_MAX
    project.write({"manifest.yml": manifest() + "\n# comment" * (size // 10)})
    await project.push()
    assert not (await project.release()).source.HasField("manifest")
    await project.push(**variables(**{f"VITE_{x}": "x" * (size // 10) for x in range(6)}))
    assert not (await project.release()).HasField("source")
