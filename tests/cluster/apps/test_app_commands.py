"""`diegod app ls|show|releases|logs|run|rm` on a real cluster. The releases need no build."""

import asyncio

import pytest

from diegod.specs.apps.definitions import lrp_definitions, one_off_task, release_task
from diegod.v1.app_pb2 import Release
from tests.cluster.dev import ONLY_EXEC
from tests.cluster.interactive import on_a_terminal
from tests.cluster.terminal import ended
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, ONLY_EXEC]
DOMAIN = "app-commands"


async def deploy(dev, name, version, **commands):
    config = {
        "environment_variables": {"VERSION": version},
        "release_command": "echo migrated",
        "processes": [
            {"type": each, "command": f"{command}; sleep 600", "memory_mb": 32}
            for each, command in commands.items()
        ],
    }
    draft = Release(app=name, domain=DOMAIN, image="preloaded:busybox", config=config)
    async with dev.client() as client, client.apps.locked(name, domain=DOMAIN, create=True) as lock:

        async def run(task):
            await client.tasks.desire(task, app_lock_token=lock.token)
            assert not (await client.tasks.wait(task.task_guid)).failed

        await run(one_off_task(draft, ["echo", "built"], guid=f"{name}-build-{version}"))
        release = await lock.add_release(draft)
        await run(release_task(release, guid=f"{name}-release-{version}"))
        for lrp in lrp_definitions(release).values():
            lrp.update.min_healthy_ms = 0
            await client.lrps.desire(lrp, by_name=True, app_lock_token=lock.token)
        await lock.finish_release(release.number)


@pytest.fixture(scope="module")
def user(dev):
    """A terminal in the domain of the app `home`, which is named after the current directory."""
    terminal = dev.terminal.with_environ(DIEGOD_DOMAIN=DOMAIN)
    try:
        ticks = "echo 1; sleep 0.3; echo 2; sleep 0.3; echo 3"
        asyncio.run(deploy(dev, "home", "hush", worker=ticks, clock=ticks))
        until("both have logged", lambda: terminal.run("app", "logs").out.count("| 3") == 2)
        yield terminal
    finally:
        for name in terminal.run("app", "ls", "-o", "name").out.split():
            terminal.run("app", "rm", "--force", name).succeeded()


def test_ls_show_and_releases_print_no_values(user):
    for command, expected in (("ls", "clock 1/1"), ("show", "VERSION"), ("releases", "CURRENT")):
        table = user.run("app", command).succeeded().out
        record = user.run("app", command, "-o", "json").succeeded().record
        assert expected in table
        assert record["domain"] == DOMAIN
        assert "hush" not in (table + str(record)).replace("-hush", "")  # except in task names


def test_an_exported_lrp_can_be_applied_again(user):
    spec = user.run("lrp", "show", "home-worker", "-o", "yaml").succeeded().stdout
    assert b"app: home" in spec
    user.run("apply", "-", given=spec).succeeded()
    assert user.run("lrp", "history", "home-worker", "-o", "json").record["version"] == 1


def test_logs_are_merged_by_time(user):
    times = [line.split()[2] for line in user.run("app", "logs", "-t").out.splitlines()]
    assert (len(times), times) == (6, sorted(times))
    assert user.run("app", "logs", "--process", "clock", "--tail", "1").out == "clock/0  | 3\n"
    assert user.run("app", "logs", "--build", "-f").out == "built\n"
    assert user.run("app", "logs", "--release").out == "migrated\n"


def test_each_command_prints_logs_as_json(user):
    for command in ("app logs --process clock", "logs home-clock", "logs home-clock/0 -t"):
        records = user.run(*command.split(), "-o", "json").succeeded().records
        assert [(x["stream"], x["text"]) for x in records] == [("stdout", each) for each in "123"]
        assert records[0]["container"].endswith("clock/0")
        assert records[0]["at"] < records[2]["at"]
    for command in ("app logs --build", "logs home-build-hush"):
        assert user.run(*command.split(), "-o", "json").succeeded().record["text"] == "built"


def test_logs_follow_a_rollout_and_new_process_types_until_removal(dev, user):
    asyncio.run(deploy(dev, "blog", "one", worker="echo $VERSION"))
    with on_a_terminal(user, "app", "logs", "blog", "-f") as (process, _, expect):
        expect("worker/0  | one")
        asyncio.run(deploy(dev, "blog", "two", worker="echo $VERSION", mailer="echo new >&2"))
        expect("worker/0  | two")
        expect("mailer/0  | new")
        user.run("app", "rm", "blog").succeeded()
        assert process.wait(30) == 0
    assert "blog" not in user.run("lrp", "ls").out + user.run("task", "ls").out


def test_logs_exit_quietly_when_the_reader_exits(user):
    process = user.start("app", "logs", "-f")
    process.stdout.close()
    process.stdout = None
    done = ended(process)
    assert (done.status, done.err) == (141, "")


def test_run_passes_input_variables_arguments_and_the_exit_status(user):
    done = user.run("app", "run", "-e", "A=b", "--", "cat; echo $VERSION $A; exit 7", given=b"in\n")
    assert (done.status, done.out) == (7, "in\nhush b\n")
    done = user.run("app", "run", "home", "--rm", "--", "echo", "a  $b", "--", "--help")
    assert done.succeeded().out == "a  $b -- --help\n"


def test_run_allocates_a_terminal(user):
    script = "test -t 0 && echo ready; read n; exit $n"
    with on_a_terminal(user, "app", "run", "--", script) as (process, press, expect):
        expect("ready")
        press(b"9\r")
        assert process.wait(30) == 9


def test_rm_asks_for_confirmation(user):
    with on_a_terminal(user, "app", "rm") as (process, press, expect):
        expect("Remove app home")
        press(b"n\n")
        assert process.wait(30) == 1
    user.run("app", "show").succeeded()


async def test_app_commands_handle_an_unfinished_first_push(dev, user):
    def run(*arguments):
        return asyncio.to_thread(user.run, "app", *arguments)

    async with dev.client() as client:
        async with client.apps.locked("new", domain=DOMAIN, create=True, purpose="push"):
            assert "push in progress" in (await run("show", "new")).out
            assert (await run("rm", "new")).status == 4
        assert (await run("logs", "new", "--build")).status == 3
        assert (await run("run", "new", "--", "true")).status == 125
        (await run("rm", "new")).succeeded()


@pytest.mark.parametrize(
    ("line", "status", "hint"),
    [
        ("show hone", 3, '"home"'),
        ("rm home -d other", 3, f"-d {DOMAIN}"),
        ("releases a/b", 2, "app name"),
        ("logs --process web", 3, "clock, worker"),
        ("logs --build --release", 2, "only one"),
        ("run ls -l", 125, "after --"),
        ("run home npm test -- x", 125, "after --"),
    ],
)
def test_usage_errors_include_a_hint(user, line, status, hint):
    done = user.run("app", *line.split())
    assert (done.status, hint in done.err) == (status, True), done.shown
