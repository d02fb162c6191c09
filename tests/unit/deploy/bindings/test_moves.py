"""No interruption of a move or a replacement lets a workload return to its old database."""

import asyncio
from itertools import count

import pytest

from diegod.deploy.apps import changes
from diegod.deploy.bindings.targets import unbind_database
from diegod.deploy.databases import leases
from diegod.models.errors import DomainError, Reason
from diegod.raftbbs.controllers.databases import controller
from diegod.specs.databases.named_bindings import bound_variables
from diegod.status.database_notes import finishing_command
from diegod.v1.database_pb2 import DatabaseOperation, LeaseDatabaseRequest, RemoveDatabaseRequest
from diegod.v1.lrp_pb2 import ControlLrpRequest
from tests.unit.deploy.bindings.bound_shop import WORKLOADS, bound_shop
from tests.unit.raftbbs import bbs
from tests.unit.raftbbs.bbs import an_lrp, refused

pytestmark = pytest.mark.integration
ROLLBACK = ControlLrpRequest.ROLLBACK


@pytest.fixture
async def ann(tmp_path, monkeypatch):
    monkeypatch.setattr(bbs, "TTL_S", 600.0)  # nothing renews the brain's lock or the cell's lease
    async with bound_shop(tmp_path / "m1") as ann:
        yield ann


def nth(number, name=None):
    """Select a write by its number among those with a name, or among all but the renewals."""
    seen = count(1)
    return lambda x: (x == name if name else not x.endswith("Lease")) and next(seen) == number


async def finishing(ann, name):
    return finishing_command(await ann.api.databases.get(name))


async def is_bound(ann, name, database):
    return bound_variables(await ann.api.secrets.list(), name)["DATABASE_URL"].database == database


async def until(read):
    async with asyncio.timeout(10):
        while not await read():
            await asyncio.sleep(0.05)


async def check_moved(ann, old, new):
    assert await ann.databases() == [new] * len(WORKLOADS)
    assert await ann.remains_of(old) == set()
    assert ann.teams.roles[new] == {"app_shop", "write_web", "write_nightly", "write_report"}
    assert [await finishing(ann, each) for each in (old, new)] == ["", ""]


async def interrupt_after_the_app(ann):
    assert await ann.stopped_at(nth(2, "LrpService/Desire"), ann.move("one", "two"))
    assert await ann.databases() == ["two", "one", "one", "two"]


@pytest.mark.long
@pytest.mark.parametrize("is_killed", [True, False])
async def test_deployments_follow_a_move_after_any_interruption(ann, is_killed):
    old, new = "one", "two"
    for number in count(1):
        if not await ann.stopped_at(nth(number), ann.move(old, new), is_killed=is_killed):
            break
        assert await finishing(ann, old) == f"diegod db bind {new} --from {old} -d default"
        await ann.change_passwords(old)
        before = await ann.databases()
        if await is_bound(ann, "web", new):  # the last name that the move binds
            await ann.apply()
            assert (await ann.databases())[1:3] == [new] * 2
        else:  # a name has no new role, so nothing was restarted yet
            assert f"db bind {new} --from {old}" in (await refused(ann.apply())).message
            assert before[:3] == [old] * 3
        await ann.push()
        assert (await ann.databases())[0] == new
        await ann.move(old, new)
        await check_moved(ann, old, new)
        old, new = new, old
    assert number > 30
    await check_moved(ann, old, new)


@pytest.mark.long
async def test_a_move_is_reversed_after_any_interruption(ann):
    for number in count(1):
        if not await ann.stopped_at(nth(number), ann.move("one", "two")):
            break
        await ann.move("two", "one")
        await ann.apply()
        await check_moved(ann, "two", "one")


@pytest.mark.long
async def test_a_replacement_lasts_from_before_its_rollout(ann):
    old, new = "one", "two"
    for number in count(1):
        if not await ann.stopped_at(nth(number), ann.bind(new, "web", replace=True)):
            break
        before = (await ann.databases())[1]
        await ann.change_passwords(old)
        await ann.apply()
        assert (before, (await ann.databases())[1]) != (new, old)
        await ann.bind(new, "web", replace=True)
        assert (await ann.databases())[1] == new
        assert not any("web" in each for each in await ann.remains_of(old))
        old, new = new, old
    assert number > 8


async def test_a_failed_replacement_binds_nothing(ann):
    ann.failing = {("web", "two")}
    await refused(ann.bind("two", "web", replace=True))
    await ann.apply()
    assert ((await ann.databases())[1], await ann.remains_of("two")) == ("one", set())


async def test_an_unfinished_replacement_is_not_undone_by_other_bindings(ann):
    await ann.bind("one", "web", variable="OTHER_URL")
    await ann.stopped_at(nth(1, "rollout"), ann.bind("two", "web", replace=True))
    await ann.stopped_at(nth(1, "rollout"), ann.bind("three", "web", variable="THIRD_URL"))
    await ann.stopped_at(
        nth(1, "rollout"), ann.bind("one", "web", variable="THIRD_URL", replace=True)
    )
    await ann.apply()
    assert (await ann.databases())[1] == "two"

    await ann.stopped_at(nth(1, "rollout"), ann.bind("three", "web", replace=True))
    await unbind_database(ann, ann.api, "three", "web")
    await ann.apply()
    assert (await ann.databases())[1] == ""


async def test_a_service_whose_rollout_has_failed_follows_with_its_next_deployment(ann):
    ann.failing = {("web", "two")}
    error = await refused(ann.move("one", "two"))
    assert "diegod db bind two --from one" in error.details[-1]
    assert (await ann.api.databases.get("one")).operation.problem == "it crashes"
    assert await ann.databases() == ["two", "one", "two", "two"]
    ann.failing = set()
    await ann.apply()
    assert await ann.databases() == ["two"] * 4


async def test_a_repeated_move_awaits_the_rollout_before_it_disables_the_role(ann):
    await ann.stopped_at(nth(2, "rollout"), ann.move("one", "two"))
    ann.failing = {("web", "two")}
    await refused(ann.move("one", "two"))
    assert "write_web" in ann.teams.roles["one"]


@pytest.mark.parametrize("command", ["git", "rollback"])
async def test_a_deployment_that_creates_no_role_follows_once_there_is_one(ann, command):
    async def deploy():
        await ann.push(manages_roles=False) if command == "git" else await roll_back(ann)
        return (await ann.databases())[0]

    await ann.push()
    await ann.stopped_at(nth(1, "add role"), ann.move("one", "two"))
    assert await deploy() == "one"
    assert any("shop still uses one" in each for each in ann.lines)
    ann.failing = {("shop", "two")}
    await refused(ann.move("one", "two"))
    ann.failing = set()
    assert await deploy() == "two"


async def roll_back(ann):
    await changes.roll_back(ann, ann.api, "shop", None)


@pytest.mark.parametrize("is_killed", [True, False])
async def test_an_apps_interrupted_switch_is_not_undone(ann, is_killed):
    replace = ann.bind("two", "shop", replace=True)
    await ann.stopped_at(nth(1, "rollout"), replace, is_killed=is_killed)
    assert (await ann.databases())[0] == "two"
    await roll_back(ann)
    assert (await ann.databases())[0] == "two"


@pytest.mark.long  # the lock of the app must expire
async def test_a_move_whose_user_signs_out_is_reported_and_finished(ann, monkeypatch):
    monkeypatch.setattr(controller, "LEASE_S", 0.5)
    monkeypatch.setattr(leases, "RENEW_EVERY_S", 0.05)
    bob = ann.colleague()

    async def sign_out(write):
        if write == "rollout":
            await ann.teams.call(ann.user, "UserService/Remove", name=bob.user.id)

    bob.before = sign_out
    await refused(bob.move("one", "two"))
    await until(lambda: finishing(ann, "one"))
    assert "app_shop" in ann.teams.roles["one"]
    assert await ann.move("one", "two") == sorted(WORKLOADS)
    await check_moved(ann, "one", "two")


async def test_roles_that_the_old_server_cannot_disable_are_reported(ann):
    async def fail(write):
        if write == "remove role":
            raise DomainError(Reason.CELL_MISSING, "its cell is missing")

    before, ann.before = ann.before, fail
    assert await ann.move("one", "two") == sorted(WORKLOADS)
    assert "its cell is missing" in (await ann.api.databases.get("one")).operation.problem
    ann.before = before
    await ann.move("one", "two")
    await check_moved(ann, "one", "two")


@pytest.mark.parametrize("write", ["add role", "AppService/Lock", "rollout"])
async def test_a_suspended_client_does_not_resume_a_reversed_move(ann, monkeypatch, write):
    """It renews nothing in the background, so only the checks between its steps can stop it."""
    monkeypatch.setattr(leases, "RENEW_EVERY_S", 60)
    bob, is_stop = ann.colleague(), nth(2, write)

    async def suspend(name):
        if is_stop(name):
            (
                await bob.api.databases.start(expire("one")),
                await bob.api.databases.start(expire("two")),
            )
            await ann.move("two", "one")

    def expire(name):
        return LeaseDatabaseRequest(name=name, operation_id=held[name], ends=True, problem="lost")

    async def before(name):
        for each in await ann.api.databases.list():
            held[each.name] = each.operation.id
        await suspend(name)

    held, bob.before = {}, before
    error = await refused(bob.move("one", "two"))
    assert (error.reason, error.details) == (Reason.LOCK_COLLISION, ())
    await ann.apply()
    assert await ann.databases() == ["one"] * 4
    assert len(ann.teams.roles["one"]) == 4


async def test_a_lost_lease_cancels_its_block(ann, monkeypatch):
    monkeypatch.setattr(controller, "LEASE_S", 0.1)
    monkeypatch.setattr(leases, "RENEW_EVERY_S", 0.5)

    async def hold():
        request = LeaseDatabaseRequest(name="one", kind=DatabaseOperation.IMPORT)
        async with leases.leased(ann, ann.api, request):
            await asyncio.sleep(30)

    assert (await refused(hold())).reason is Reason.LOCK_COLLISION


@pytest.mark.parametrize("busy", ["one", "two"])
async def test_a_move_that_waits_for_its_turn_affects_no_deployment(ann, monkeypatch, busy):
    monkeypatch.setattr(leases, "RENEW_EVERY_S", 0.05)
    bob = ann.colleague()

    async def is_waiting():
        return any(each.startswith("waiting: ") for each in bob.lines)

    async def has_progress():
        return (await ann.api.databases.get(busy)).operation.progress == "1 MB sent"

    request = LeaseDatabaseRequest(name=busy, kind=DatabaseOperation.IMPORT)
    async with leases.leased(ann, ann.api, request) as lease:
        move, lease.progress = asyncio.create_task(bob.move("one", "two")), "1 MB sent"
        await until(is_waiting)
        await until(has_progress)
        await ann.push()
        await ann.apply()
        assert await ann.databases() == ["one"] * 4
    await move
    await check_moved(ann, "one", "two")


async def test_opposite_moves_run_one_after_the_other(ann):
    await asyncio.gather(ann.move("one", "two"), ann.colleague().move("two", "one"))
    (last,) = {*await ann.databases()}
    await check_moved(ann, "one" if last == "two" else "two", last)


async def test_the_source_of_an_unfinished_move_gets_no_binding(ann):
    await interrupt_after_the_app(ann)
    reference = {"name": "db_one_binding_write_web", "key": "url", "environment_variable": "URL"}
    for request in (
        ann.bind("one", "lrp:other"),
        ann.bind("one", "shop", replace=True),
        ann.move("three", "one"),
        ann.api.lrps.desire(an_lrp("other", secrets=[reference])),
    ):
        assert "diegod db bind two --from one" in (await refused(request)).message
    await ann.move("one", "two")
    await ann.bind("one", "web", replace=True)
    await ann.apply()
    assert await ann.databases() == ["two", "one", "two", "two"]


async def test_an_unfinished_move_gets_another_target(ann):
    await interrupt_after_the_app(ann)
    assert "db bind three --from two" in (await refused(ann.move("one", "three"))).message
    await ann.move("two", "three")
    assert "db bind three --from one" in ann.lines[-1]
    await ann.move("one", "three")
    await check_moved(ann, "one", "three")
    assert await ann.remains_of("two") == set()


async def test_the_target_of_an_unfinished_move_is_not_removed(ann):
    await ann.stopped_at(nth(1), ann.move("one", "two"))
    for name in ("one", "two"):
        error = await refused(ann.api.databases.start(RemoveDatabaseRequest(name=name)))
        assert error.reason is Reason.RESOURCE_CONFLICT
    assert "db bind one --from two" in error.message
    await ann.move("two", "one")
    await ann.api.databases.start(RemoveDatabaseRequest(name="two"))


async def test_an_lrp_is_not_rolled_back_to_its_old_database(ann):
    await ann.stopped_at(nth(2, "rollout"), ann.move("one", "two"))
    error = await refused(ann.api.lrps.control("web", ROLLBACK))
    assert "diegod db bind one --from two" in error.message
    await ann.move("one", "two")
    for name, fix in (("web", "db bind one web --as DATABASE_URL --replace"), ("shop", "app roll")):
        error = await refused(ann.api.lrps.control(name, ROLLBACK))
        assert (error.reason, f"diegod {fix}" in error.message) == (Reason.RESOURCE_CONFLICT, True)
    await ann.apply()
    await ann.api.lrps.control("web", ROLLBACK)
    assert await ann.databases() == ["two"] * 4

    await unbind_database(ann, ann.api, "two", "web")
    assert "two was removed" in (await refused(ann.api.lrps.control("web", ROLLBACK))).message


@pytest.mark.parametrize(
    "use",
    [
        {"secrets": [{"name": "mail", "key": "ann", "environment_variable": "MAIL"}]},
        {"routes": {"http": [{"hostname": "job.test", "basic_auth_secret": "mail"}]}},
    ],
)
async def test_an_lrp_is_not_rolled_back_to_a_missing_secret(ann, use):
    await ann.api.secrets.set("mail", {"ann": b"password"})
    for fields in (use, {"memory_mb": 64}):
        await ann.api.lrps.desire(an_lrp("job", ports=[{"container_port": 80}], **fields))
    await ann.api.secrets.remove("mail")
    error = await refused(ann.api.lrps.control("job", ROLLBACK, to_version=1))
    assert "diegod secret set mail" in error.message
    await ann.api.secrets.set("mail", {"ann": b"password"})
    await ann.api.lrps.control("job", ROLLBACK, to_version=1)
