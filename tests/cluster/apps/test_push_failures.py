"""Each way in which a push fails has a clear message, and the previous release keeps serving."""

import os
import shutil
import signal

import pytest

from diegod.models import limits
from tests.cluster.pushed_app import GATE, SERVE, WAIT_S, PushedApp, push_cluster
from tests.cluster.waiting import until

pytestmark = [pytest.mark.long, pytest.mark.root, pytest.mark.timeout(400)]

STILL_SERVING = "of site continues to serve"
AT_GATE = "at the 1st gate"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The directory of every version, because a push from another one is rejected."""
    return tmp_path_factory.mktemp("source") / "site"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, site):
    with push_cluster(tmp_path_factory.mktemp("push")) as cluster:
        PushedApp(cluster, site).push().succeeded()
        yield cluster


@pytest.fixture
def app(cluster, site):
    """The source of version two. Version one must answer every request of the test."""
    shutil.rmtree(site)
    app = PushedApp(cluster, site)
    app.set_version("two")
    with app.under_requests() as responses:
        yield app
    assert set(responses) == {"one"}
    assert set(app.lrps()) == {"site"}


@pytest.fixture
def other(cluster, tmp_path):
    app = PushedApp(cluster, tmp_path / "other")
    yield app
    app.remove()
    until("its LRPs are removed", lambda: len(app.records("lrp", "ls")) == 1, WAIT_S)


def assert_failed(done, status, *texts):
    assert (done.status, done.out) == (status, ""), done.shown
    for text in texts:
        assert text in done.err, done.shown


def test_a_failing_build_fails_the_push(app):
    app.set_version("two", before="echo no such library; exit 3")
    assert_failed(
        app.push(), 1, "no such library", "build failed with exit status 3", STILL_SERVING
    )


def test_a_build_timeout_fails_the_push(app):
    app.set_version("two", before=GATE)
    assert_failed(app.push("--build-timeout", "1s"), 1, "--build-timeout", STILL_SERVING)


def test_a_failing_release_command_fails_the_push(app):
    app.write("Procfile", "release: echo table $((6 * 7)) exists; exit 2")
    done = app.push("-e", "GREETING=!")
    cause = "release command failed with exit status 2: table 42 exists"
    assert_failed(done, 1, "table 42", cause, STILL_SERVING)
    states = app.release_states()
    assert states[-1] == "FAILED"
    assert app.records("app", "env", "site") == []
    assert_failed(app.run("app", "rollback", "site", "--to", str(len(states))), 4, "failed")


def test_a_crashing_web_process_rolls_back_all_process_types(app):
    web = "echo KeyError: $((6 * 7)); echo shutting down; exit 1"
    app.write("Procfile", f"web: {web}\nworker: sleep 1000")
    cause = "exited with status 1. Its log has: KeyError: 42"
    assert_failed(app.push("-n", "2"), 1, "| shutting down", "did not start", cause, STILL_SERVING)
    assert app.lrps()["site"]["instances"] == 1


def test_an_instance_that_fits_on_no_cell_fails_the_push(app):
    assert_failed(app.push("-m", "900g"), 6, "cannot be placed", STILL_SERVING)


def test_a_directory_of_an_unknown_app_type_creates_no_app(app):
    (app.directory / "build.sh").unlink()
    assert_failed(app.push("--name", "new"), 2, "no builder detects", "requirements.txt")
    assert [each["name"] for each in app.records("app", "ls")] == ["site"]


def test_a_directory_over_the_size_limit_is_rejected(app):
    os.truncate(app.write("dump.sql", ""), (limits.SOURCE_MIB_MAX << 20) + 1)
    assert_failed(app.push(), 2, "dump.sql", ".cfignore")


def test_a_missing_secret_and_a_taken_route_are_reported_before_the_build(app, other):
    missing, taken = app.push("--secret", "db/url=URL"), other.push("--route", app.host)
    assert_failed(missing, 2, "secret db/url does not exist")
    assert_failed(taken, 4, "belongs to the LRP site")
    assert "compiling" not in missing.err + taken.err


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interruption_cancels_the_build(app, number):
    app.set_version("two", before=GATE)
    with app.pushing() as push:
        push.await_output(AT_GATE)
        push.process.send_signal(number)
        assert STILL_SERVING in push.await_exit(128 + number)
    assert app.running_tasks() == []


def test_an_interrupted_release_command_finishes_before_the_next_push(app):
    app.write("Procfile", f"release: {GATE}")
    with app.pushing() as push:
        push.await_output(AT_GATE)
        push.process.send_signal(signal.SIGINT)
        assert "the release command continues" in push.await_exit(130)
    app.set_version("three", before="exit 3")
    with app.pushing() as push:
        push.await_output("is still running")
        app.open_gate()
        assert "exit status 3" in push.await_exit(1)


def test_an_interrupted_rollout_is_rolled_back(app):
    [before] = app.records("lrp", "ps", "site")
    app.write("Procfile", "web: sleep 1000")
    with app.pushing() as push:
        until("a new instance", lambda: len(app.records("lrp", "ps", "site")) == 2, WAIT_S)
        push.process.send_signal(signal.SIGINT)
        assert STILL_SERVING in push.await_exit(130)
    serving = [each for each in app.records("lrp", "ps", "site") if each["routable"]]
    assert [each["instance_guid"] for each in serving] == [before["instance_guid"]]
    assert app.release_states()[-1] == "FAILED"


@pytest.mark.parametrize("step", ["build", "release command"])
def test_a_push_fails_if_its_build_or_release_cell_is_lost(app, step):
    dev = app.cluster.dev
    [serving] = {each["cell_id"] for each in app.records("lrp", "ps", "site") if each["routable"]}
    [killed] = {"cell-1", "cell-2"} - {serving}
    app.set_version("two", before=GATE if step == "build" else "true")
    app.write("Procfile", f"release: {GATE}")
    dev.run("cell", "cordon", serving).succeeded()
    try:
        with app.pushing() as push:
            push.await_output(AT_GATE)
            dev.run("dev", "kill", killed, "--machine").succeeded()
            output = push.await_exit(1)
    finally:
        dev.run("dev", "start", killed)
        dev.run("cell", "uncordon", serving).succeeded()
    assert f"the {step} was running on cell {killed}, which was lost" in output
    assert ("outcome is unknown" in output) == (step != "build")
    assert STILL_SERVING in output


def test_a_failed_first_push_retains_its_flags_its_logs_and_its_image(other):
    other.set_version("one", before="exit 3")
    assert_failed(other.push("-e", "GREETING=!", "-e", "CRASH=1"), 1, "build failed")
    other.set_version("one")
    other.write("Procfile", 'web: [ "$CRASH" ] && echo missing setting $((6 * 7)) || ./serve')
    assert_failed(other.push("-m", "48"), 1, "other/0 | missing setting 42", "app run other")
    until("no instance is left", lambda: not other.records("lrp", "ps", "other"), WAIT_S)
    assert "missing setting 42" in other.run("app", "logs", "other").succeeded().out
    assert other.run("app", "run", "other", "--", "echo $(cat built)$GREETING").out == "one!\n"

    other.run("app", "env", "other", "--unset", "CRASH").succeeded()
    assert other.response() == "one!"
    assert other.lrps()["other"]["needs"]["resources"]["memory_mb"] == 48
    assert other.release_states() == ["FAILED", "CURRENT"]


def test_two_pushes_run_one_after_the_other(other):
    other.set_version("one", before=GATE)
    with other.pushing("-e", "GREETING=!") as first:
        first.await_output(AT_GATE)
        other.set_version("two")
        with other.pushing() as second:
            second.await_output("locked by user/ann")
            other.open_gate()
            assert "Release 1 of other" in first.await_exit(0)
            assert "Release 2 of other" in second.await_exit(0)
    assert other.response() == "two!"


def test_the_cluster_completes_the_rollout_of_a_killed_client(other):
    other.write("Procfile", "web: ./serve\nworker: sleep 1000")
    other.push().succeeded()
    other.set_version("two")
    other.write("Procfile", "web: sleep 5; ./serve")
    with other.pushing() as push:
        push.await_output("other is updating")
    until("it is recorded", lambda: other.release_states() == ["SUPERSEDED", "CURRENT"], WAIT_S)
    assert (other.response(), set(other.lrps())) == ("two", {"other"})
    other.run("app", "rollback", "other").succeeded()
    assert other.response() == "one"


def test_the_next_command_awaits_the_rollout_of_a_killed_client(other):
    other.push().succeeded()
    other.set_version("two")
    other.write("serve", f'#!/bin/sh\n[ "$GREETING" ] || sleep 30; {SERVE}')
    with other.pushing() as push:
        push.await_output("other is updating")
    assert "Resuming release 2" in other.run("app", "env", "other", "GREETING=!").succeeded().err
    assert other.response() == "two!"
    assert other.release_states() == ["SUPERSEDED", "SUPERSEDED", "CURRENT"]


@pytest.mark.parametrize("is_settled", [True, False])
def test_a_rollback_after_a_killed_client_reverts_exactly_one_release(other, is_settled):
    other.write("Procfile", "web: ./serve\nworker: sleep 1000")
    other.push("-e", "GREETING=1").succeeded()
    other.run("app", "env", "other", "GREETING=2").succeeded()
    crashing, slow = "web: ./serve\nworker: sleep 3; exit 1", "web: sleep 999\nworker: sleep 999"
    other.write("Procfile", crashing if is_settled else slow)
    with other.pushing("-e", "GREETING=3") as push:
        push.await_output("other-worker is updating")
    states = ["SUPERSEDED", "CURRENT", "FAILED"]
    if is_settled:
        until("it is undone", lambda: other.release_states() == states, WAIT_S)
    assert "release 3 was undone" in other.run("app", "rollback", "other").succeeded().err
    assert (other.response(), other.release_states()) == ("one2", states)
    assert other.run("exec", "other-worker", "--", "sh", "-c", "echo $GREETING").out == "2\n"
    assert {each["version"] for each in other.lrps().values()} == {4}
    other.run("app", "rollback", "other").succeeded()
    assert other.response() == "one1"


#: Like Django, it rejects an unknown host name, and its start page only redirects. A browser gets
#: its error page with status 200.
SITE = """#!/bin/sh
if [ "$HTTP_HOST" != other.shop.localhost ]; then status=400
elif [ "$REDIRECT" ] && [ -z "$QUERY_STRING" ]; then status='302 Found\\r\\nLocation: /?login'
elif [ -e /tmp/up ] && [ ! -e /flags/down ]; then status=200
elif [ "$HTTP_ACCEPT" != '*/*' ]; then status=200
else status=502; echo no database $((6 * 7)) >&2; fi
printf "HTTP/1.0 $status\\r\\n\\r\\n$GREETING"
"""


def write_site(app, *, timeout_s):
    (app.directory / "cgi-bin").mkdir()
    app.write("cgi-bin/index.cgi", SITE).chmod(0o755)
    app.write("serve", "#!/bin/sh\n(sleep ${BOOT_S:-0}; touch /tmp/up) & exec httpd -f -p $PORT")
    app.write("manifest.yml", f"applications: [{{name: other, timeout: {timeout_s}}}]")


def test_a_release_gets_no_requests_while_it_responds_with_5xx(other):
    write_site(other, timeout_s=12)
    other.push("-e", "GREETING=1").succeeded()
    with other.under_requests() as responses:
        other.run("app", "env", "other", "GREETING=2", "BOOT_S=5").succeeded()
        broken = other.run("app", "env", "other", "GREETING=3", "BOOT_S=999")
    assert_failed(broken, 1, "502", "| no database 42", "--check-path", "--allow-5xx")
    assert set(responses) == {"1", "2"}

    allowed = other.run("app", "env", "other", "BOOT_S=999", "--allow-5xx", "-o", "json")
    assert allowed.succeeded().record["http_status"] == 502
    assert f"{allowed.record['urls'][0]} responds with 502" in allowed.err
    assert "any status" in other.run("app", "env", "other", "BOOT_S=0").succeeded().err
    assert "responds with 502" in other.run("app", "rollback", "other").succeeded().err


def test_a_failing_redirect_target_blocks_a_release_but_not_a_restart(other):
    write_site(other, timeout_s=8)
    other.push("-e", "REDIRECT=1", "-v", "flags:/flags").succeeded()
    assert_failed(other.run("app", "env", "other", "BOOT_S=999"), 1, "502", "/?login")
    other.run("app", "env", "other", "GREETING=2").succeeded()
    other.run("app", "run", "other", "--", "touch /flags/down").succeeded()
    assert "responds with 502 at /?login" in other.run("app", "restart", "other").succeeded().err
