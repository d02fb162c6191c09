"""The dashboard's pages for projects, routes, volumes and charts, in a real Chromium."""

import json
from collections.abc import AsyncIterator

import pytest
from aiohttp import web

from diegod.dashboard.log_lines import LINES_MAX
from diegod.dashboard.problem_rows import problem_row
from diegod.dashboard.server import application
from diegod.models.errors import DomainError, Reason
from diegod.specs.compose.project import PROJECT_TAG, SERVICE_TAG
from diegod.v1.container_pb2 import GetUsageReply
from diegod.v1.event_pb2 import StoryReply, WatchReply
from diegod.v1.ingress_pb2 import GetIngressReply, IngressCertificate
from diegod.v1.problem_pb2 import ClusterProblem
from diegod.v1.record_pb2 import ActualLrp, Rollout, TaskSchedule, Transition
from diegod.v1.stream_pb2 import ListLogsReply, LogChunk, ReadLogsReply
from diegod.v1.volume_pb2 import ListVolumesReply
from tests.cluster.browser import Tab
from tests.cluster.monitoring.test_dashboard import MARKUP
from tests.unit.cli import records
from tests.unit.dashboard.site import (
    Site,
    a_backup,
    a_history,
    a_site,
    add_app,
    add_database,
    connect_app,
)

pytestmark = pytest.mark.long

LONG_HOST = ".".join(["a-very-long-label-of-a-host-name"] * 5)
#: The text of the page. A hidden part is omitted.
TEXT = "document.querySelector('main').innerText"
#: Each text whose contrast with its background is below 4.5:1, as WCAG defines it.
LOW_CONTRAST = """(() => {
  const luminance = (color) => color.match(/[\\d.]+/g).slice(0, 3).map((value) => value / 255)
    .map((value) => value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4)
    .reduce((sum, value, n) => sum + value * [0.2126, 0.7152, 0.0722][n], 0.05);
  const behind = (element) => {
    const color = getComputedStyle(element).backgroundColor;
    return color == "rgba(0, 0, 0, 0)" ? behind(element.parentElement) : color;
  };
  return [...document.querySelectorAll("body *")].filter((each) => {
    const style = getComputedStyle(each);
    const color = each instanceof SVGElement ? style.fill : style.color;
    if (each.children.length || !each.textContent) return false;
    return Math.abs(Math.log(luminance(color) / luminance(behind(each)))) < Math.log(4.5);
  }).map((each) => each.textContent);
})()"""


@pytest.fixture
async def site(tab: Tab) -> AsyncIterator[Site]:
    async with a_site() as site:
        await tab.open(f"{site.url}/?token={site.admission.new_token()}#/cluster")
        await tab.until("document.getElementById('connection')?.textContent == 'live'")
        yield site
        assert tab.complaints == []
        await tab.open("about:blank")


async def show(tab: Tab, page: str, *texts: str) -> None:
    """Open a page, and wait until it contains all texts."""
    await tab.value(
        "new Promise((done) => { addEventListener('hashchange', done, { once: true });"
        f"location.hash = {json.dumps(f'#/{page}')} }}).then(() => true)"
    )
    await tab.until(f"{json.dumps(texts)}.every((text) => {TEXT}.includes(text))")


def deploy(site: Site, text: str = "timed out", crash: str = "out of memory") -> None:
    """Add a project with a canary, two crashes, routes, a certificate and a failed backup."""
    calls = site.cluster.calls
    lrp = calls["LrpService/Get"].desired_lrp
    lrp.definition.metric_tags.update({PROJECT_TAG: lrp.domain, SERVICE_TAG: text})
    lrp.needs.volumes.add(volume="data")
    lrp.needs.resources.cpu_percent = 50
    lrp.version, lrp.rollout.state = 2, Rollout.CANARIES
    lrp.update.canaries, lrp.update.canary_percent = 1, 10
    route = lrp.routes.http[0]
    route.request_headers["X-Key"], route.response_headers["X-Note"] = "s3cr3t", text
    for hostname in ("*.example.com", LONG_HOST):
        lrp.routes.http.add(hostname=hostname, path="/", port=8080)
    site.add(cell=records.a_cell().cell)
    site.add(desired_lrp=lrp)
    site.add(actual_lrp=records.an_instance(0))
    site.add(actual_lrp=records.an_instance(1, definition_revision=9))
    crashed = {"state": ActualLrp.CRASHED, "routable": False, "crash_reason": crash}
    for index in (2, 3):
        row = records.an_instance(index, definition_revision=9, crash_count=6, **crashed)
        site.add(actual_lrp=row)
    site.add(task=a_backup("backup-data", failed=True, failure_reason=text))
    volumes = calls["VolumeService/List"] = ListVolumesReply()
    volume = volumes.volumes.add(lrps=["web"], volume={"name": "data", "domain": lrp.domain}).volume
    volume.folders.add(cell_id="cell-1", moving_to="cell-2", move_problem=text)
    volume.local_backups.add(cell_id="cell-1", count=2, size_mb=5, problem=text)
    ingress = calls["IngressService/Get"] = GetIngressReply()
    router = ingress.routers.add(node_id="r1", is_reporting=True, http_port=80, https_port=8443)
    router.problems.add(hostname="web.example.com", message=text)
    ingress.certificates.add(
        name="site",
        state=IngressCertificate.EXPIRING,
        hostnames=["*.example.com"],
        issuer=text,
        last_error=text,
        router_ids=["r1"],
    )
    add_app(site, text)
    connect_app(site, text)
    calls["HistoryService/Read"] = a_history(text)
    site.cluster.streams["LogService/Read"] = [ReadLogsReply(chunks=[LogChunk(data=text.encode())])]
    usage = calls["ContainerService/GetUsage"] = GetUsageReply()
    memory = {"memory_bytes": 48 << 20, "memory_bytes_max": 128 << 20}
    cell = usage.cells.add(cell_id="cell-1")
    cell.containers.add(instance_guid="i0", process_guid="web", usage=memory)


@pytest.mark.parametrize("file", ["chart.js", "style.css"])
async def test_the_page_reloads_if_a_file_fails_to_load(tab: Tab, monkeypatch, file: str) -> None:
    serve, failing = application._file, {file}

    async def fail_once(request):
        if request.match_info["file"] in failing:
            failing.clear()
            raise web.HTTPServiceUnavailable
        return await serve(request)

    monkeypatch.setattr(application, "_file", fail_once)
    async with a_site() as site:
        await tab.open(f"{site.url}/?token={site.admission.new_token()}#/volumes")
        is_styled = "getComputedStyle(document.body).marginTop == '0px'"
        await tab.until(f"{is_styled} && {TEXT}.includes('No volumes')")
    assert not failing


async def show_logs(tab: Tab) -> None:
    """Replace the page with the logs of one instance, as the variable `part`."""
    await tab.value("""import(new URL("logs.js", document.querySelector("script[src]").src))
    .then(({ logPart }) => {
      window.part = logPart(() => [["Logs", "lrp/web/0"], ["Build", "task/nightly-report"]]);
      part.element.addEventListener("periodcleared", () => (window.isCleared = true));
      document.querySelector("main").replaceChildren(part.element);
      window.added = 0;
      new MutationObserver((all) => all.forEach((each) => (added += each.addedNodes.length)))
        .observe(document.querySelector(".logs"), { childList: true });
      part.update({});
    })""")


async def test_the_logs_of_a_period_are_searchable_and_show_all_notices(
    tab: Tab, site: Site
) -> None:
    texts = {200: b"first\n", 300: b"second\n"}
    chunks = [LogChunk(data=data, at={"seconds": at}) for at, data in texts.items()]
    log = {"owner": {"process_guid": "web"}, "instance_guid": "former"}
    site.cluster.streams["LogService/Read"] = [ReadLogsReply(chunks=chunks, has_gap=True)]
    site.cluster.streams["LogService/List"] = [
        ListLogsReply(cell_id="cell-1", logs=[log]),
        ListLogsReply(cell_id=MARKUP, coverage=ListLogsReply.UNREACHABLE),
    ]
    await show_logs(tab)
    await tab.click("Build")
    await tab.value("part.showPeriod({ since: 150, until: 350.5 })")
    await tab.shows("main", "first", "2 lines in this period", MARKUP, "has been deleted")
    # The cell applies the period. The request of the tab "Build" can arrive later.
    request = next(each for each in site.cluster.asked("LogService/Read") if each.HasField("until"))
    assert (request.since.ToMilliseconds(), request.until.ToMilliseconds()) == (150_000, 350_500)
    await tab.type("input[type=search]", "E")
    await tab.enter()
    await tab.shows("main", "second", "1 line matches")
    await tab.click("Back to live logs")
    await tab.until(f"window.isCleared && !/Back to live|deleted|matches/.test({TEXT})")


async def test_a_burst_of_lines_is_trimmed_and_progress_is_replaced(tab: Tab, site: Site) -> None:
    def reply(data: bytes) -> ReadLogsReply:
        return ReadLogsReply(chunks=[LogChunk(data=data)])

    burst = reply(b"".join(b"line %d\n" % number for number in range(20_000)))
    site.cluster.streams["LogService/Read"] = [burst, reply(b"10%\r"), 0.3, reply(b"20%\r"), 600.0]
    rows = [{"desired_lrp": records.an_lrp_row()}, {"actual_lrp": records.an_instance()}]
    site.cluster.watched = [WatchReply(rows=rows, rows_end=True)]
    await show_logs(tab)
    await tab.shows("main", "line 19999", "20%", "earlier lines not shown")
    assert "10%" not in await tab.value(TEXT)
    assert await tab.value("added") <= LINES_MAX + 2


async def test_an_empty_page_names_the_command_to_run(tab: Tab, site: Site) -> None:
    await show(tab, "", "Nothing is deployed", "diegod push", "diegod compose up")
    await tab.tell("Page.reload")
    await tab.shows("h1", "New app")
    await show(tab, "routes", "--route web.example.com")
    await show(tab, "certificates", "[router.acme]")
    await show(tab, "routers", "diegod --role=router")
    await show(tab, "volumes", "diegod volume create")
    await show(tab, "volume/%zz", "does not exist")


@pytest.mark.ci
async def test_every_page_is_accessible_and_escapes_markup(tab: Tab, site: Site) -> None:
    deploy(site, MARKUP, MARKUP)
    add_database(site, MARKUP)
    tabs = (f"app/default/shop{each}" for each in ("", "/deployments", "/logs", "/settings"))
    pages = dict.fromkeys(
        (
            *("", "apps", *tabs, "database/default/shop-db", "project/default", "lrps", "lrp/web"),
            *("routes", "route/web.example.com", "certificates", "certificate/site", "routers"),
            *("volumes", "volume/data", "tasks"),
        ),
        MARKUP,
    ) | {"databases": "shop-db", "new": "Continue", "cluster": "cell-1", "table": "cell-1"}
    await tab.resize(360, 700)
    for page, text in pages.items():
        await show(tab, page, text)
        assert await tab.value("document.querySelectorAll('img, main script').length") == 0
        assert "s3cr3t" not in await tab.value("document.body.textContent")
        assert await tab.value("document.documentElement.scrollWidth") <= 360, page
        assert await tab.violations() == [], page
        for scheme in ("dark", "light"):
            await tab.color_scheme(scheme)
            assert await tab.value(LOW_CONTRAST) == [], (page, scheme)
    for page in ("", "app/default/shop"):
        await show(tab, page, "shop-db")
        await tab.value(
            """document.querySelector('a[href="#/database/default/shop-db"]').click()"""
        )
        await tab.shows(
            "main", "PostgreSQL 17", "no trial restore yet", "cell-1: primary", "not ready"
        )
        assert await tab.value("""!!document.querySelector('main a[href="#/app/default/shop"]')""")


async def test_routes_are_links_and_a_filter_can_be_bookmarked(tab: Tab, site: Site) -> None:
    deploy(site)
    await show(tab, "routes", "3 routes")
    links = "[...document.querySelectorAll('main a[target]')].map((each) => each.href)"
    assert await tab.value(links) == ["https://web.example.com:8443/", f"http://{LONG_HOST}/"]
    await tab.value("document.querySelector('.filter').focus()")
    await tab.tell("Input.insertText", text="request-header")
    await tab.until(f"{TEXT}.includes('1 of 3 routes')")
    assert await tab.value("location.hash") == "#/routes?q=request-header"
    await show(tab, "volumes", "data")
    await show(tab, "routes?q=request-header", "1 of 3 routes")
    await tab.value("document.querySelector('a[href^=\"#/route/\"]').focus()")
    await tab.press("Enter")
    await tab.until(f"{TEXT}.includes('X-Key: (hidden)')")


async def test_canaries_are_marked_and_a_crash_is_shown_once(tab: Tab, site: Site) -> None:
    deploy(site)
    reply = site.cluster.calls["LrpService/Get"]
    paused = Rollout(state=Rollout.PAUSED, reason="web/2 crashed 6 times: out of memory")
    reply.desired_lrp.rollout.CopyFrom(paused)
    del reply.instances[:]
    reply.instances.extend(site.board.instances_of("web"))
    await tab.until("document.querySelector('.boxes .canary')?.title == 'web/0, running, canary'")
    await show(tab, "lrp/web", "1 canary with 10% of the requests", "12 crashes", "web/3")
    await tab.until(f"{TEXT}.includes('web/2 crashed 6 times')")
    assert (await tab.value(TEXT)).count("out of memory") == 1
    crashes = [Transition(revision=n + 1, state="CRASHED", detail="status 3") for n in range(6)]
    site.cluster.calls["EventService/Story"] = StoryReply(transitions=crashes)
    await show(tab, "lrp/web/0", "CRASHED 6 times")
    story = "document.querySelectorAll('[aria-label=Story] tbody tr').length"
    assert await tab.value(story) == 1
    await tab.value("document.querySelector('.unfold').click()")
    assert await tab.value(story) == 6


async def test_alarms_about_the_same_thing_are_all_listed(tab: Tab, site: Site) -> None:
    alarms = [problem_row(ClusterProblem(subject="cluster", cause=x), {}, None) for x in "ab"]
    site.board.set_cluster({"leader": "bbs-1", "alarms": alarms})
    await tab.until("document.querySelectorAll('#alarms li').length == 2")
    await tab.value("window.requestAnimationFrame = () => 0")  # as in a hidden tab
    site.board.set_cluster({"leader": "bbs-1", "alarms": alarms[:1]})
    await tab.until("document.title.startsWith('(1)')")


async def test_a_problem_has_the_time_zone_of_the_browser(tab: Tab, site: Site) -> None:
    await tab.tell("Emulation.setTimezoneOverride", timezoneId="Asia/Kathmandu")
    problem = {"page": "", "about": "web", "text": "since 2026-12-24 08:00 UTC", "lines": []}
    shown = await tab.value(f"""import("./problems.js").then(({{ fillProblems }}) => {{
      const list = document.createElement("ul");
      fillProblems(list, [{json.dumps(problem)}]);
      return list.textContent;
    }})""")
    assert shown.endswith("since 2026-12-24 13:45")


async def test_the_charts_of_an_lrp_have_units_and_limits(tab: Tab, site: Site) -> None:
    deploy(site)
    await show(tab, "volumes", "data")
    assert not site.cluster.asked("ContainerService/GetUsage")
    await show(tab, "lrp/web", "total 48 MB", "limit 128 MB", "limit 50%")
    axis = "document.querySelectorAll('.chart')[4].querySelectorAll('.grid text')"
    labels = await tab.value(f"[...{axis}].map((each) => each.textContent)")
    assert labels == ["0", "32 MB", "64 MB", "96 MB", "128 MB"]


async def test_a_chart_has_gaps_and_arrow_keys_select_its_values(tab: Tab, site: Site) -> None:
    deploy(site)
    await show(tab, "lrp/web", "mean 3/s", "router r1 has no samples for 10s")
    await tab.value("document.querySelector('.chart svg').focus()")
    path = await tab.value("document.querySelector('.chart path').getAttribute('d')")
    assert [letter for letter in path if letter in "ML"] == ["M", "L", "M", "L"]
    for key, value in (("Home", "1/s"), ("ArrowRight", "2/s"), ("ArrowRight", "\u2013")):
        await tab.press(key)
        assert await tab.value("document.querySelector('.keys b').textContent") == value
    await tab.enter()
    await tab.until("!document.querySelector('.history[aria-busy]')")
    request = site.cluster.asked("HistoryService/Read")[-1]
    assert (request.since.seconds, request.until.seconds) == (1020, 1030)
    await tab.click("Back to live logs")
    await tab.until("document.querySelector('.history [aria-pressed=true]') != null")


async def test_a_chart_is_accessible_before_it_has_data(tab: Tab, site: Site) -> None:
    deploy(site)
    await tab.value("""{
      const send = fetch;
      window.fetch = (path) => (path.includes("history") ? new Promise(() => {}) : send(path));
    }""")
    await show(tab, "lrp/web", "Response time")
    assert await tab.value("!!document.querySelector('.history[aria-busy]')")
    assert await tab.violations() == []


async def test_a_hidden_or_closed_page_stops_polling(tab: Tab, site: Site) -> None:
    """The test runs the page's timers itself, so it does not wait for them."""
    counts = await tab.value("""(async () => {
      const { polled } = await import("./polling.js");
      let [requests, isHidden, timerSet] = [0, false, () => {}];
      window.fetch = async () => (requests++, Response.json({}));
      window.setTimeout = (callback) => timerSet(callback);
      Object.defineProperty(document, "hidden", { get: () => isHidden });
      const nextTimer = () => new Promise((done) => (timerSet = done));
      const setHidden = (value) => {
        isHidden = value;
        document.dispatchEvent(new Event("visibilitychange"));
      };
      const source = polled("view/volumes");
      (await nextTimer())();
      const timer = await nextTimer();
      const counts = [requests];
      setHidden(true);
      timer();
      counts.push(requests);
      setHidden(false);
      await nextTimer();
      counts.push(requests);
      source.close();
      setHidden(false);
      return [...counts, requests];
    })()""")
    assert counts == [2, 2, 3, 3]


async def test_only_crashed_and_unreachable_instances_are_red(tab: Tab, site: Site) -> None:
    site.add(cell=records.a_cell().cell)
    for number in range(12):
        site.add(
            actual_lrp=records.an_instance(process_guid=f"w{number}", instance_guid=f"w{number}")
        )
    site.add(desired_lrp=records.an_lrp_row())
    site.add(actual_lrp=records.an_instance(0, listening={"closed_ports": [8080]}))
    site.add(actual_lrp=records.an_instance(1, state=ActualLrp.CRASHED, routable=False))
    await tab.shows("main", "% of memory")
    red = """[...document.querySelectorAll(".boxes .box")].filter((box) => {
      const style = getComputedStyle(box);
      const color = box.matches(".crashed") ? style.color : style.backgroundColor;
      const [red, green, blue] = color.match(/\\d+/g).map(Number);
      return red > 1.3 * green && red > blue;
    }).map((box) => box.title.split(",").slice(0, 2).join()).sort()"""
    await tab.until("document.querySelectorAll('.boxes .box').length == 14")
    for scheme in ("light", "dark"):
        await tab.color_scheme(scheme)
        assert await tab.value(red) == ["web/0, unreachable", "web/1, crashed"]


async def test_an_action_requires_confirmation_and_reports_its_failure(
    tab: Tab, site: Site
) -> None:
    site.cluster.calls["LrpService/Control"] = DomainError(Reason.RESOURCE_CONFLICT, MARKUP)
    site.add(desired_lrp=records.an_lrp_row())
    await tab.resize(360, 700)
    await show(tab, "lrp/web")
    await tab.click("Stop", "main")
    await tab.shows("dialog", "web is unavailable until", "diegod --context prod lrp stop web")
    await tab.enter()  # the focus is on Back
    await tab.until(
        "!document.querySelector('dialog') && document.activeElement.textContent == 'Stop'"
    )
    assert not site.cluster.asked("LrpService/Control")
    await tab.click("Stop", "main")
    await tab.click("Stop", "dialog")
    await tab.shows("dialog", f"Failed: {MARKUP}")
    assert len(site.cluster.asked("LrpService/Control")) == 1
    assert await tab.value("document.querySelector('dialog').scrollWidth") <= 360
    for scheme in ("light", "dark"):
        await tab.color_scheme(scheme)
        assert await tab.value(LOW_CONTRAST) == []
    assert await tab.violations() == []


async def test_an_app_has_two_lines_on_a_phone_and_its_previews_are_below_it(tab, site) -> None:
    deploy(site, "a-long-text " * 20)
    apps = site.cluster.calls["AppService/List"].apps
    apps.add(name="cart-1a", domain="previews")
    preview = site.cluster.calls["GitService/Get"].connection.preview_branches[0]
    preview.name, preview.domain, preview.app = "feature/cart", "previews", "cart-1a"
    for number in range(13):
        apps.add(name=f"app-with-a-very-long-name-{number}", domain="default")
    await tab.resize(360, 700, is_phone=True)
    await show(tab, "apps", "feature/cart", "cannot deploy")
    rows = "[...document.querySelectorAll('tbody tr')]"
    assert len(heights := await tab.value(f"{rows}.map((each) => each.offsetHeight)")) == 15
    assert max(heights) < 64
    await tab.type(".filter", "CART")
    await tab.until(f"{rows}.map((each) => each.cells[0].textContent) == 'shop,feature/cart'")


@pytest.mark.parametrize(
    ("local", "sent"),
    [
        ("2026-07-01T12:00", "2026-07-01T12:00:00+02:00"),
        ("2026-10-25T02:30:05", "2026-10-25T02:30:05+01:00"),  # it occurs twice
        ("2026-03-29T02:30", "does not exist"),
        ("2025-01-01T00:00", "not in a restorable period"),
    ],
)
async def test_a_restore_has_the_time_zone_of_the_browser(tab, site, local, sent) -> None:
    await tab.tell("Emulation.setTimezoneOverride", timezoneId="Europe/Berlin")
    assert sent in await tab.value(f"""import("./inputs.js").then(({{ field }}) => {{
      const {{ element, input, read }} = field({{ kind: "moment", periods: [[1767e6, 1768e6]] }});
      input.value = "{local}";
      input.dispatchEvent(new Event("input"));
      const which = element.querySelector("select");
      which.selectedIndex = which.length - 1;
      return input.validationMessage || read();
    }})""")


async def test_the_settings_reveal_a_variable_on_request_and_run_a_schedule(tab, site) -> None:
    add_app(site)
    calls, schedule = site.cluster.calls, {"name": "shop-mail", "domain": "default"}
    calls["AppService/Get"].schedules.add(**schedule, app_schedule={"name": "mail"})
    last_run = {"fired": 1, "last_slot": records.ago(60), "last_outcome": "FAILED"}
    site.board.set_schedules([TaskSchedule(**schedule, **last_run, last_task_guid="run-1")], 0)
    calls["TaskScheduleService/Get"] = DomainError(Reason.RESOURCE_CONFLICT, "it is busy")
    await show(tab, "app/default/shop/settings", "TOKEN")
    await tab.shows("[aria-label=Schedules]", "mail", " ago", "failed")
    assert "s3cr3t" not in await tab.value(TEXT)
    await tab.click("Show values")
    await tab.shows("[aria-label=Variables]", "s3cr3t")
    await tab.click("Change TOKEN")
    await tab.until("document.querySelector('dialog textarea')?.value == 's3cr3t'")
    await tab.click("Back")
    await tab.click("Run now")
    await tab.shows("dialog", "task dispatch shop-mail", "Failed: it is busy")
