"""The dashboard that the cluster serves: with a real router, identity provider and Chromium."""

import asyncio
import json
import os
import signal
import time
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from subprocess import PIPE

import pytest

from diegod.cli.terminal.errors import REFUSED
from diegod.models import limits
from diegod.process.ports import free_ports
from tests.cluster.browser import chromium
from tests.cluster.many_tabs import scale_with_ten_tabs
from tests.cluster.terminal import ended, new_terminal
from tests.cluster.waiting import until
from tests.ingress.site import IMAGE
from tests.ingress.team import CLIENT_SECRET, COOKIE, HOST, WAIT_S, ZONE, running_team

pytestmark = pytest.mark.timeout(400)

SERVE = "echo started with $SECRET; mkdir /tmp/www; echo $SECRET >/tmp/www/index.html; exec httpd -f -p 8080 -h /tmp/www"  # noqa: E501


@pytest.fixture(scope="module")
def shared_team(tmp_path_factory):
    with running_team(tmp_path_factory.mktemp("team")) as team:
        yield team


@pytest.fixture
def team(shared_team):
    shared_team.new_address()
    yield shared_team
    shared_team.site.remove_started()


@pytest.fixture
async def tab(tmp_path):
    async with chromium(tmp_path / "profile") as tab:
        yield tab


def run_service(team, name, domain, *flags, secret="plain"):
    team.site.started.append(name)
    team.site.run(
        *("lrp", "run", name, "-d", domain, "--image", IMAGE, "-e", f"SECRET={secret}", "-m", "32"),
        *("--port", "8080", "--check", "tcp:8080", "--min-healthy", "100ms", *flags),
        *("--", "sh", "-c", SERVE),
    )


def records(team, *words):
    return team.site.run(*words, "-o", "json").records


def lrp_of(team, name):
    return next(each for each in records(team, "lrp", "ls") if each["process_guid"] == name)


def rejection(response, status=401):
    assert response.status == status, response.body
    assert "Set-Cookie" not in response.headers
    return json.loads(response.body)["error"]


@pytest.mark.ci
async def test_a_user_signs_in_finds_a_crashing_release_and_rolls_it_back(team, tab, tmp_path):
    host = f"store.{ZONE}"
    team.push(tmp_path / "store", "--route", host).succeeded()
    team.push(tmp_path / "store", has_bug=True).succeeded()

    async def visit_cart():
        while True:
            await asyncio.to_thread(team.site.request, host, "/cart", tls=True)
            await asyncio.sleep(0.2)

    async with asyncio.TaskGroup() as group:
        customers = group.create_task(visit_cart())
        await team.sign_in(tab, "ann")
        await tab.shows("#account", "ann")
        await tab.shows("#alarms", "crashes", "in price_of", "KeyError: '/cart'", within_s=WAIT_S)
        await tab.shows("[aria-label=Apps]", "store", "crashing", host)
        await tab.click("store", "#alarms")
        await tab.click("Logs")
        customers.cancel()
    await tab.shows(".logs", "Traceback (most recent call last)", "serving <b>prices</b>")
    await tab.type("[role=search] input", "keyerror")
    await tab.enter()
    await tab.shows("main", "lines match")
    found = (await tab.shows(".logs", "KeyError")).splitlines()
    assert len(found) > 1
    assert all(line.endswith("KeyError: '/cart'") for line in found)
    await tab.type("[role=search] input", "compiling")
    await tab.enter()
    await tab.click("Build")
    await tab.shows(".logs", "compiling shop.py")

    await tab.click("Deployments")
    await tab.shows("[aria-label=Deployments] tbody tr", "live", "dev")
    await tab.click("Roll back to release 1", "[aria-label=Deployments]")
    await tab.shows("dialog", "diegod app rollback -d shop store --to 1")
    assert len(records(team, "app", "releases", "store", "-d", "shop")) == 2
    await tab.click("Roll back to release 1", "dialog")
    await tab.shows("dialog", "Release 3 of store is deployed", "Done.", within_s=WAIT_S)
    await tab.click("Close")
    await tab.click("Overview", "header")
    await tab.shows("#alarms", "Nothing needs attention", within_s=WAIT_S)
    assert team.site.request(host, "/cart", tls=True).body == b"0"
    entries = [e for e in records(team, "audit") if e["cause"] == "diegod app rollback"]
    assert {(each["by"], each["person"]) for each in entries} == {("user/ann", "ann@example.com")}
    assert [each for each in tab.complaints if "status of 401" not in each] == []

    team.site.run("user", "rm", "ann")
    await tab.shows("main", "Sign in with", within_s=WAIT_S)
    team.site.run(
        "user", "add", "ann", "--role", "operator", "-d", "shop", "--email", "ann@example.com"
    )
    team.site.run("app", "rm", "store", "-d", "shop", "--yes")


@pytest.mark.ci
async def test_a_read_only_user_cannot_run_actions(team, tab):
    run_service(team, "shown", "shop")
    await team.sign_in(tab, "rita", "lrp/shown")
    await tab.shows("main", "Live.", within_s=WAIT_S)  # the sign-in and the page take most time
    await tab.shows(".logs", "started with")
    assert await tab.value("document.querySelectorAll('[aria-label=Actions] button').length") == 0
    cookie = team.cookie(team.proof_of("rita"))
    for action, name, values in (
        ("lrp/stop", "shown", {}),
        ("lrp/scale", "shown", {"instances": "0"}),
        ("lrp/env", "shown", {"variable": "A", "value": "b"}),
        ("cell/drain", "cell-1", {}),
        ("cluster/backup", "", {}),
    ):
        result = team.act(cookie, action, name, "shop", **values)[-1]
        assert "rita (reader) is not allowed" in result["error"]
    assert {each["command"] for each in records(team, "audit", "--user", "rita")} == {"sign_in"}


@pytest.mark.ci
@pytest.mark.parametrize(
    ("forgery", "cause"),
    [
        ({"claims": {"exp": int(time.time()) - 600}}, "expired"),
        ({"claims": {"aud": "another-client"}}, "aud"),
        ({"claims": {"iss": "https://example.com"}}, "iss"),
        ({"claims": {"nonce": "of another sign-in"}}, "nonce"),
        ({"isForeign": True}, "signature"),
    ],
    ids=["expired", "audience", "issuer", "nonce", "signature"],
)
def test_an_invalid_id_token_is_rejected(team, forgery, cause):
    proof = team.proof_of("ann")
    team.forge(**forgery)
    assert cause in rejection(team.request("/sign-in", form=proof))


@pytest.mark.ci
def test_a_code_a_token_and_a_link_work_only_once(team):
    proof = team.proof_of("ann")
    team.forge(claims={})  # so the other forgeries are rejected for their changes alone
    team.cookie(proof)
    team.forge(isReplay=True)
    assert "already used" in rejection(team.request("/sign-in", form=proof))
    other = team.proof_of("rita")
    team.forge(isReplay=True)
    assert "nonce" in rejection(team.request("/sign-in", form=other))
    assert "invalid_grant" in rejection(team.request("/sign-in", form=proof))
    stolen = other | {"verifier": proof["verifier"]}
    assert "invalid_grant" in rejection(team.request("/sign-in", form=stolen))
    link = {"link": team.link_token("rita")}
    assert team.request("/session", team.cookie(link)).json["user"] == "rita"
    assert "already used" in rejection(team.request("/sign-in", form=link))


def test_only_a_verified_address_or_a_mapped_group_can_sign_in(team):
    for account, cause in (("stranger", "has no access"), ("impostor", "has not verified")):
        assert cause in rejection(team.request("/sign-in", form=team.proof_of(account)), 403)
    session = team.request("/session", team.cookie(team.proof_of("bob"))).json
    assert session == {"user": "blog-team", "role": "operator", "domains": ["blog"]}
    assert "blog-team (bob@example.com, " in team.site.run("audit").out
    assert CLIENT_SECRET not in team.site.run("audit").out + team.site.run("config", "get").out


@pytest.mark.ci
def test_a_user_of_one_domain_sees_no_more_of_another_than_the_cli_shows(team, tmp_path):
    run_service(team, "private", "shop", secret="hush-value")
    team.site.run("lrp", "update", "private", "--annotation", "hush-note")
    team.site.run(
        "task", "run", "--name", "report", "-d", "shop", "--image", IMAGE, "echo", "hush-output"
    )
    cookie, terminal = (
        team.cookie(team.proof_of("bob")),
        log_in_with_link(team, "blog-team", tmp_path),
    )
    for path, words in (("lrps", ("lrp", "ls")), ("tasks", ("task", "ls"))):
        listed = terminal.run(*words, "-d", "shop", "-o", "json").succeeded().records
        assert listed
        assert [*map(json.loads, team.request(f"/v1/{path}", cookie).body.splitlines())] == listed
    records_ = ("lrp/private", "lrp/private/0", "task/report")
    denied = [f"/{page}/{each}" for page in ("sheet", "story") for each in records_]
    for path in (*denied, "/v1/lrps/private", "/v1/tasks/report"):
        assert b"is not allowed" in team.request(path, cookie).body, path
    for path in (*records_, "project/shop", "app/shop/any"):
        [event] = team.logs(f"{path}?q=hush", cookie)
        assert "is not allowed" in event["end"], path
    for view in ("apps", "projects", "routes", "volumes", "charts"):
        assert b"private" not in team.request(f"/view/{view}", cookie).body
    assert "is not allowed" in team.act(cookie, "lrp/stop", "private", "shop")[-1]["error"]
    owner = team.cookie(team.proof_of("ann"))
    assert "hush-value" in json.dumps(team.logs("lrp/private?q=hush", owner))
    with team.socket("/board", cookie) as socket:
        board = json.dumps(next(socket.events()))
    assert '"private"' in board
    assert "hush" not in board


@pytest.mark.ci
async def test_an_app_on_a_sibling_host_name_cannot_use_the_session(team, tab):
    sibling = f"sibling.{ZONE}"
    run_service(team, "sibling", "shop", "--route", sibling)
    until("the app responds", lambda: team.site.request(sibling, tls=True).status == 200)
    await team.sign_in(tab, "ann")
    await tab.shows("#account", "ann")
    await tab.open(f"https://{sibling}:{team.site.https_port}/")
    await tab.shows("body", "plain")
    assert await tab.value("document.cookie") == ""
    stop = json.dumps({"action": "lrp/stop", "name": "sibling", "domain": "shop"})
    outcomes = await tab.value(f"""(async () => {{
      document.cookie = "{COOKIE}=x; domain={ZONE}; path=/; secure";
      document.cookie = 'broken="; domain={ZONE}; path=/';
      const send = (path, more) => fetch("{team.url}" + path, {{ credentials: "include", ...more }})
        .then((response) => response.text(), () => "");
      const post = {{ method: "POST", body: {json.dumps(stop)} }};
      const connect = (path) => new Promise((done) => {{
        const socket = new WebSocket("{team.url.replace("https", "wss")}" + path);
        socket.onopen = () => (socket.send(post.body), done("open"));
        socket.onclose = () => done("");
      }});
      return Promise.all([
        send("/session"), send("/sign-out", {{ ...post, mode: "no-cors" }}),
        connect("/action"), connect("/board"),
      ]);
    }})()""")
    assert outcomes == [""] * 4
    await team.open(tab, "lrp/sibling")
    await tab.shows("main", "1 of 1 running")

    response = team.request("/sign-in", form=team.proof_of("ann"))
    cookie, *attributes = response.headers["Set-Cookie"].split("; ")
    assert set(attributes) == {"HttpOnly", "Max-Age=43200", "Path=/", "SameSite=Strict", "Secure"}
    for origin in (
        f"https://{sibling}",
        f"https://{HOST}:1",
        team.url.replace("https", "http"),
        "",
    ):
        for path in ("/new-app", "/sign-in", "/sign-in/begin", "/sign-out"):
            assert team.request(path, cookie, json.loads(stop), Origin=origin).status == 403
        for path in ("/action", "/board", "/logs/lrp/sibling"):
            with team.socket(path, cookie, Origin=origin) as socket:
                assert socket.status == 403
    assert team.request("/v1/lrps", cookie, **{"Sec-Fetch-Site": "same-site"}).status == 403
    assert not lrp_of(team, "sibling")["stopped"]


def test_no_workload_gets_the_requests_for_the_dashboard(team):
    for route in (HOST, f"{HOST.upper()}/sign-in"):
        done = team.site.dev.run(
            "lrp", "run", "thief", "--port", "80", "--route", route, "--", "true"
        )
        assert (done.status, "the dashboard has that host name" in done.err) == (REFUSED, True), (
            done.err
        )
    run_service(team, "wildcard", "shop", "--route", f"*.{ZONE}", "--route", f"own.{ZONE}")
    until(
        "the wildcard is served", lambda: team.site.request(f"any.{ZONE}", tls=True).status == 200
    )
    assert team.request("/session").status == 401
    assert team.request("/index.html").headers["Strict-Transport-Security"]
    assert team.site.request(HOST).headers["Location"] == f"{team.url}/"
    done = team.site.dev.run("config", "set", "dashboard.host", f"own.{ZONE}")
    assert "LRP wildcard has a route" in done.err


async def test_ten_tabs_follow_logs_and_run_an_action(team, tab):
    run_service(team, "shown", "shop")
    await team.sign_in_with_link(tab, "ann")
    await scale_with_ten_tabs(tab, lambda: team.open(tab, "lrp/shown"), "shown", "started with")


def test_one_session_cannot_occupy_all_connections(team):
    cookie, other = team.cookie(team.proof_of("rita")), team.cookie(team.proof_of("ann"))
    with ExitStack() as stack:
        for _ in range(limits.DASHBOARD_SESSION_REQUESTS_MAX):
            assert stack.enter_context(team.socket("/board", cookie)).status == 101
        assert "too many open requests" in rejection(team.request("/session", cookie), 502)
        assert team.request("/session", other).status == 200


def test_sign_ins_are_rate_limited_for_each_client(team):
    allowed = limits.SIGN_IN_REQUESTS_PER_MINUTE_MAX
    statuses = [
        team.request("/sign-in", form={"link": "0" * 64}).status for _ in range(allowed + 1)
    ]
    assert statuses == [401] * allowed + [429]
    for path in ("/sign%2Din", "//sign-in", "/x/../sign-in"):
        assert team.request(path, form={"link": "0" * 64}).status in (400, 403, 404, 429), path
    assert team.request("/index.html").status == 200
    team.cookie({"link": team.link_token("rita")})


def test_signing_out_or_losing_the_mapping_ends_a_session(team):
    first, second = (team.cookie(team.proof_of("bob")) for _ in range(2))
    assert "Max-Age=0" in team.request("/sign-out", first, {}).headers["Set-Cookie"]
    for path in ("/session", "/board", "/view/apps"):
        assert [team.request(path, each).status for each in (first, first[:-9], "")] == [401] * 3
    with team.socket("/board", second) as socket:
        events = socket.events()
        assert next(events)["cards"]
        user = ("user", "add", "blog-team", "--role", "operator", "-d", "blog")
        assert "signed out: blog-writers" in team.site.run(*user).err
        revoked_at = time.monotonic()
        assert all("cards" in each for each in events)  # until the stream ends
        assert time.monotonic() < revoked_at + WAIT_S
    team.site.run(*user, "--group", "blog-writers")
    assert team.request("/session", second).status == 401


def test_dashboard_actions_work_on_a_service_a_task_and_a_cell(team, tmp_path):
    run_service(team, "acted", "shop", "--canaries", "1")
    cookie = team.cookie({"link": team.link_token("dev")})

    def act(action, name="acted", domain="shop", **values):
        events = team.act(cookie, action, name, domain, **values)
        assert events[-1] == {"result": "done"}, events
        return lrp_of(team, "acted")

    assert act("lrp/scale", instances="2")["counts"]["running"] == 2
    assert act("lrp/env", variable="SECRET", value="it's new")["rollout"]["state"] == "CANARIES"
    assert (
        "is now at version 2"
        in team.act(cookie, "lrp/promote", "acted", "shop", version="1")[-1]["error"]
    )
    assert act("lrp/abort", version="2", target="1")["rollout"]["state"] == "DONE"
    version = act("lrp/env", variable="SECRET", value="second")["version"]
    assert act("lrp/promote", version=str(version))["rollout"]["state"] == "DONE"
    lines = team.logs("lrp/acted?q=started+with", cookie)[0]["lines"]
    assert [line[0] for line in lines] == sorted(line[0] for line in lines)
    assert {line[1] for line in lines if line[2].endswith("second")} == {"acted/0", "acted/1"}
    assert {line[2].removeprefix("started with ") for line in lines} == {
        "plain",
        "it's new",
        "second",
    }
    assert act("lrp/scale", instances="0")["instances"] == 0
    until("the instances are gone", lambda: not records(team, "ps"))
    assert "acted/1 (previous)" in json.dumps(team.logs("lrp/acted?q=second", cookie))
    act("lrp/scale", instances="2")
    assert act("lrp/stop")["stopped"]
    assert act("lrp/start")["counts"]["running"] == 2
    restarted = act("lrp/restart")["version"]
    assert restarted > version
    assert act("lrp/rollback", version=str(restarted), target="3")["version"] == restarted + 1
    act("cell/drain", "cell-1", "")
    assert {each["cell_id"] for each in records(team, "ps")} == {"cell-2"}
    act("cell/uncordon", "cell-1", "")
    spec = {"kind": "task", "task_guid": "long", "domain": "shop", "rootfs": f"docker://{IMAGE}"}
    spec["action"] = {"run": {"path": "sleep", "args": ["600"]}}
    team.site.run("apply", "-", given=json.dumps(spec).encode())
    act("task/cancel", "long")
    assert records(team, "task", "show", "long")[0]["failure"] == "CANCELLED"
    spec |= {"task_guid": "", "action": {"run": {"path": "true"}}}
    team.site.run(
        "task", "schedule", "nightly", "--cron", "0 3 1 1 *", "-", given=json.dumps(spec).encode()
    )
    act("schedule/run", "nightly")
    act("schedule/backup", "nightly")
    *notes, last = team.act(cookie, "cluster/backup", "")  # without set-up, the backups are local
    assert ("diegod backup setup" in str(notes), last) == (True, {"result": "done"})
    team.site.run("backup", "setup", str(tmp_path), "--recovery-file", "recovery")
    before = len(records(team, "backup", "ls"))
    act("cluster/backup", "", "")
    assert len(records(team, "backup", "ls")) > before
    assert "run backup" in team.site.run("audit", "--user", "dev").out
    team.site.run("backup", "off")


async def test_an_operator_of_one_domain_sets_a_key_runs_a_job_and_opens_a_cell(team, tab):
    key = "-----BEGIN KEY-----\nit's <b>\n\n-----END KEY-----\n"
    run_service(team, "keyed", "shop")
    await team.sign_in(tab, "ann", "lrp/keyed")
    await tab.click("Set a variable", "main")
    await tab.type("dialog [name=variable]", "KEY")
    await tab.type("dialog [name=value]", key)
    await tab.click("Set a variable", "dialog")
    await tab.shows("dialog", "Done.", within_s=WAIT_S)
    await tab.click("Close")
    printed = team.site.run("exec", "-d", "shop", "keyed", "--", "sh", "-c", 'printf %s "$KEY"')
    assert printed.out == key

    def task(script):
        action = {"run": {"path": "sh", "args": ["-c", script]}}
        return {"rootfs": f"docker://{IMAGE}", "action": action}

    failing = task("seq 200; echo '<b>no table</b>'; exit 3")
    mail = task("true") | {"depends_on": [{"task": "dump"}]}
    steps = [{"name": "dump", "task": failing}, {"name": "mail", "task": mail}]
    for name, fields in (("report", {"task": failing}), ("export", {"steps": steps})):
        spec = {"kind": "task_schedule", "name": name, "domain": "shop", **fields}
        team.site.run("apply", "-", given=json.dumps(spec).encode())
        await team.open(tab, f"schedule/{name}")
        await tab.shows("h1", name)
        await tab.click("Run now", "main")
        await tab.shows("dialog", "Failed", "last 100 lines", "<b>no table</b>", within_s=WAIT_S)
        await tab.click("Close")
        await team.open(tab, "schedules")
        row = f'tr:has([href="#/schedule/{name}"])'
        await tab.shows(row, " ago", "failed", f"{name}-dispatched-")

    run_service(team, "neighbour", "blog")
    [cell] = [e["cell_id"] for e in records(team, "ps") if e.get("process_guid") == "neighbour"]
    await team.open(tab, f"cell/{cell}")
    assert "not allowed" not in await tab.shows("main", "Details", "Story")


def test_dashboard_actions_work_on_an_app_and_a_project(team, tmp_path):
    cookie = team.cookie(team.proof_of("ann"))

    def act(action, name, **values):
        events = team.act(cookie, action, name, "shop", **values)
        assert events[-1] == {"result": "done"}, events
        return {(each["process_guid"], each["instance_guid"]) for each in records(team, "ps")}

    team.push(tmp_path / "kiosk").succeeded()
    first = act("app/scale", "kiosk", process="web", instances="2")
    assert len(first) == 2
    assert first.isdisjoint(act("app/restart", "kiosk"))
    act("app/env", "kiosk", variable="GREETING", value="hello")
    assert "<b>hello</b>" in json.dumps(team.logs("app/shop/kiosk?q=serving", cookie))
    bad = team.act(cookie, "app/env", "kiosk", "shop", variable="A B", value="")[-1]
    assert bad["result"] == "failed"
    assert not act("app/stop", "kiosk")
    assert len(act("app/start", "kiosk")) == 2
    team.site.run("app", "rm", "kiosk", "-d", "shop", "--yes")

    service = {"image": IMAGE, "command": ["sh", "-c", "echo cooking; sleep 600"], "init": True}
    file = tmp_path / "compose.yaml"
    file.write_text(json.dumps({"name": "shop", "services": {"cook": service}}))
    team.site.run("compose", "-f", str(file), "up", "-d")
    [project] = team.request("/view/projects", cookie).json["projects"]
    assert [each["title"] for each in project["actions"]] == ["Restart", "Stop"]
    assert '"cook/0", "cooking"' in json.dumps(team.logs("project/shop?q=cook", cookie))
    assert not act("project/stop", "shop")
    started = act("project/start", "shop")
    assert started
    assert started.isdisjoint(act("project/restart", "shop"))
    team.site.run("compose", "-f", str(file), "down")


def log_in_with_link(team, user, directory: Path):
    """Log the CLI in. It uses the system's resolver, so the dashboard is served at localhost."""
    terminal = cli_of(team, directory)
    with team.served_at("localhost"):
        terminal.run("login", team.site.run("user", "link", user).out.strip()).succeeded()
    return terminal


def cli_of(team, directory: Path):
    return new_terminal(directory / "home").with_environ(
        SSL_CERT_FILE=str(team.site.trusted_pem), PYTHONUTF8="1", DISPLAY="", WAYLAND_DISPLAY=""
    )


@pytest.mark.ci
async def test_login_gives_the_cli_a_context_that_cannot_create_further_access(team, tab, tmp_path):
    terminal = cli_of(team, tmp_path)
    with team.served_at("localhost"):
        untrusting = new_terminal(tmp_path / "other").run(
            "login", f"localhost:{team.site.https_port}"
        )
        assert "self-signed certificate" in untrusting.err
        for arguments in ([f"https://localhost:{team.site.https_port}/"], []):
            process = terminal.start("login", *arguments)
            try:
                await team.trust(tab)
                await tab.tell("Network.clearBrowserCookies")
                await tab.open(process.stdout.readline().decode())
                await tab.click("ann")
                await tab.shows("body", "return to the terminal")
            finally:
                done = ended(process, 20)
            assert "signed in as ann until" in done.succeeded().err
    terminal.run("secret", "set", "db", "A=-", given=b"b").succeeded()
    assert records(team, "secret", "ls", "-d", "shop")[0]["name"] == "db"
    for line in ("user link", "user credentials ann", "context renew"):
        assert terminal.run(*line.split()).status == REFUSED, line
    terminal.run(*done.err.rpartition("To sign out: diegod ")[2].split()).succeeded()
    assert "diegod login" in terminal.run("ps").err


def test_login_accepts_a_pasted_address_if_the_browser_is_on_another_machine(team, tmp_path):
    terminal = cli_of(team, tmp_path)
    with team.served_at("localhost"):
        process = terminal.start("login", f"localhost:{team.site.https_port}", stdin=PIPE)
        try:
            callback = team.callback_of(process.stdout.readline().decode(), "ann")
            process.stdin.write(f"something else\n {callback}\r\n".encode())
        finally:
            done = ended(process, 20)
    assert "signed in as ann until" in done.succeeded().err


def test_the_router_of_a_cell_serves_the_dashboard(team):
    dev, (http_port, https_port) = team.site.dev, free_ports(2)
    config = dev.directory / "parts" / "cell-2" / "diegod.toml"
    original = config.read_text()
    of_router = f"""
        [router]
        certificates = {json.dumps(str(team.site.certificates))}
        emitters.haproxy = {{ address = "127.0.0.1", http_port = {http_port}, https_port = {https_port} }}
    """  # noqa: E501

    def restart_with(settings):
        dev.run("dev", "kill", "cell-2").succeeded()
        config.write_text(settings)
        dev.run("dev", "start", "cell-2").succeeded()

    def responds():
        with suppress(OSError):
            return through_cell.request("/view/apps", cookie).status == 200

    cookie = team.cookie(team.proof_of("ann"))
    through_cell = replace(team, site=replace(team.site, https_port=https_port))
    try:
        restart_with(original.replace("[cell]", "[cell]\nrouter = true") + of_router)
        until("the cell's router responds", responds, WAIT_S)
    finally:
        restart_with(original)


def test_a_session_survives_the_loss_of_each_member(team):
    cookie, dev = team.cookie(team.proof_of("ann")), team.site.dev

    def is_served():
        return team.request("/view/apps", cookie).status == 200

    for member, fault in (("bbs-1", "kill"), ("bbs-2", "pause"), ("bbs-3", "kill")):
        dev.run("dev", fault, member).succeeded()
        until(f"the dashboard without {member}", is_served, WAIT_S)
        team.cookie(team.proof_of("rita"))
        dev.run("dev", "start", member).succeeded()
        until("all members are connected", lambda: dev.run("status", "--check").status == 0, WAIT_S)


def test_the_dashboard_runs_without_root_and_only_while_it_is_enabled(team):
    members = [each["pid"] for name, each in team.site.dev.parts().items() if "bbs" in name]

    def children():
        files = (each for pid in members for each in Path(f"/proc/{pid}/task").glob("*/children"))
        return [int(pid) for each in files for pid in each.read_text().split()]

    team.site.run("config", "unset", "dashboard.host")  # unused processes have been stopped
    until("they exit", lambda: not children())
    team.site.run("config", "set", "dashboard.host", HOST)
    until("each member has one", lambda: len(children()) == 3, WAIT_S)
    team.await_dashboard()
    first = children()
    for pid in first:
        until(
            "it is nobody",
            lambda pid=pid: "Uid:\t65534\t65534" in Path(f"/proc/{pid}/status").read_text(),
        )
        os.kill(pid, signal.SIGKILL)
    until("they are restarted", lambda: len({*children()} - {*first}) == 3, WAIT_S)
    team.await_dashboard()
    team.site.run("config", "unset", "dashboard.host")
    until("it is off", lambda: not children() and team.request("/").status == 404)
    assert "does not serve the dashboard" in team.site.dev.run("user", "link").err
    team.site.run("config", "set", "dashboard.host", HOST)
    team.await_dashboard()
