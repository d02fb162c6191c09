// The page of an app: its state and buttons, and the tabs for its overview, deployments, logs and settings.
import { actionBar, actionColumn, fillActions } from "./actions.js";
import { settingsTab } from "./app_settings.js";
import { cardOf, commitSpan, deploymentState, problemOf, stateSpans } from "./apps.js";
import { fillSpans, make, set } from "./elements.js";
import { historyPart } from "./history.js";
import { address, ago, detailPage, encodePath, fieldList, group, inlineUrlSpan, linkTo, urlSpan } from "./layout.js";
import { logPart } from "./logs.js";
import { noteSpan, stateSpan } from "./lrp_spans.js";
import { sparklineColumns } from "./metrics.js";
import { CHARTS_MS, polled } from "./polling.js";
import { isOwn } from "./session.js";
import { liveTable } from "./table.js";

export const APP_MS = 2000;
const DEPLOYMENTS_SHOWN = 15;
const TABS = new Map([["", ["Overview", overviewTab]], ["deployments", ["Deployments", deploymentsTab]], ["logs", ["Logs", logsTab]], ["settings", ["Settings", settingsTab]]]);
const IN_HEADER = ["app/deploy", "app/promote", "app/start", "app/restart", "app/stop"];
const offersOf = (app, ...keys) => app.actions.filter((offer) => keys.includes(offer.action));
const rowsOf = (table, rows) => ({ element: table.element, update: (app) => table.update(rows(app), (row) => row.key ?? row.name) });
const logColumn = { title: "Log", optional: true, spans: (row) => [row.task && linkTo("task", row.task, "Log")] };
const failureSpan = (text) => text && { text, look: "detail state failed" };

function overviewTab(key) {
  const charts = polled("view/charts", CHARTS_MS);
  const summary = fieldList((app) => [
    ["live", app.live && [commitSpan(app.live.commit), app.live.commit.subject || app.live.description, { ...ago(app.live.created), look: "faint" }]],
    ["release", app.release && !app.not_live ? String(app.release) : ""],
    ["databases", app.databases.map((name) => linkTo("database", `${app.domain}/${name}`, name))],
    ["domain", app.domain],
    ["expires", app.expiry],
  ]);
  summary.element.className = "summary facts";
  const processes = liveTable("Processes", [
    { title: "Process", spans: (row) => [linkTo("lrp", row.lrp, row.name)] },
    { title: "State", spans: (row) => [cardOf(row) && stateSpan(cardOf(row).state)] },
    { title: "Running", number: true, spans: (row) => [cardOf(row)?.running] },
    ...sparklineColumns(charts, (row) => row.lrp),
    actionColumn(),
  ]);
  const scalable = (app) => app.processes.map((each) => ({ ...each, actions: offersOf(app, "app/scale").filter((offer) => offer.values.process === each.name) }));
  const logs = periodLogs(key);
  const history = historyPart("app", key, (app) => app.processes.map((each) => [each.name, each.lrp]), logs);
  return group({}, summary, rowsOf(processes, scalable), history, logs, { element: "", close: charts.close });
}

// The logs of the period that is selected in a chart.
function periodLogs(key) {
  const logs = logPart(() => [["App", `app/${key}`]]);
  logs.element.hidden = true;
  logs.element.addEventListener("periodcleared", () => document.querySelector(`.tabs [href$="/logs"]`).click());
  return {
    element: logs.element,
    close: logs.close,
    showPeriod(period) {
      logs.element.hidden = !period;
      logs.showPeriod(period);
      if (!period) return;
      logs.update();
      logs.element.scrollIntoView({ block: "nearest" });
    },
  };
}

function deploymentsTab() {
  const deployments = liveTable("Deployments", [
    { title: "State", spans: (row) => [deploymentState(row.state), row.has_live_commit && row.state !== "live" && { text: "live commit", look: "tag good" }] },
    { title: "Commit", optional: true, spans: (row) => [commitSpan(row.commit)] },
    { title: "Change", phone: "line", spans: (row) => [row.description, row.commit.subject !== row.description && row.commit.subject && { text: row.commit.subject, look: "detail" }, failureSpan(row.failure)] },
    { title: "By", phone: "none", text: (row) => row.by },
    { title: "Started", spans: (row) => [{ ...ago(row.created), look: "faint" }] },
    { title: "Release", phone: "none", number: true, text: (row) => String(row.release || "") },
    logColumn,
    actionColumn(() => "Roll back"),
  ], "No deployment has started yet.", DEPLOYMENTS_SHOWN);
  const previews = liveTable("Previews", [
    { title: "Branch", spans: (row) => [row.url && isOwn(row.key.split("/")[0]) ? linkTo("app", row.key, row.branch) : row.branch] },
    { title: "State", spans: (row) => [deploymentState(row.state.toLowerCase()), failureSpan(row.note)] },
    { title: "URL", phone: "line", optional: true, spans: (row) => [row.url && urlSpan(row.url)] },
    { title: "Expires", phone: "none", text: (row) => row.expires },
    logColumn,
  ]);
  return group({}, rowsOf(deployments, (app) => app.deployments), rowsOf(previews, (app) => app.git?.previews ?? []));
}

function logsTab() {
  return group({ class: "tall" }, logPart((app) => {
    const [version, task] = [`${app.last?.key} ${app.note}`, app.git?.task];
    return [
      (!task || app.release > 0) && ["App", `app/${app.key}`],
      task && ["Deployment", `task/${task}`],
      app.build && ["Build", `build/${app.key}`, version],
      app.has_release_command && ["Release command", `release/${app.key}`, version],
    ].filter(Boolean);
  }));
}

// A line above the tabs, which is hidden while `spansOf(app)` is empty. It can offer an action.
function notice(look, spansOf, action = "") {
  const [text, buttons] = [make("span", { class: "spans" }), make("span", { class: "actions" })];
  const element = make("p", { class: `error-note notice ${look}`, role: "status", hidden: "" }, text, buttons);
  return {
    element,
    update(app) {
      const spans = spansOf(app);
      element.hidden = !spans.length;
      fillSpans(text, spans);
      fillActions(buttons, spans.length ? offersOf(app, action) : []);
    },
  };
}

function crashSpans(app) {
  const failing = app.processes.filter((each) => cardOf(each)?.is_failing);
  return failing.map((each) => ({ text: `${each.name}: ${noteSpan(cardOf(each)).text ?? cardOf(each).state}`, look: "line" }));
}

function problemSpans(app) {
  const [what, why, tab] = problemOf(app) ?? [];
  if (!what) return [];
  return [{ text: `${what[0].toUpperCase()}${what.slice(1)}:`, look: "name" }, why, linkTo("app", `${app.key}/${tab}`, `See the ${tab}`)];
}

function restartSpans({ is_busy: isBusy, pending_restart: names }) {
  if (isBusy || !names.length) return [];
  return [{ text: "Restart pending:", look: "name" }, `instances have an old value of ${names.join(", ")}.`];
}

export function appPage(ref) {
  const [domain, name = "", first = ""] = ref.split("/");
  const key = `${domain}/${name}`;
  const source = polled(`view/apps/${encodePath(key)}`, APP_MS);
  const state = make("p", { class: "spans" });
  const headline = { element: state, update: (app) => fillSpans(state, [stateSpans(app)[0], ...app.urls.map(inlineUrlSpan)]) };
  const links = [...TABS].map(([tab, [title]]) => make("a", { href: address("app", tab ? `${key}/${tab}` : key) }, title));
  const content = make("div");
  let shown = null;

  function select(tab) {
    const chosen = TABS.has(tab) ? tab : "";
    shown?.close();
    shown = TABS.get(chosen)[1](key);
    content.replaceChildren(shown.element);
    [...TABS.keys()].forEach((each, place) => set(links[place], "aria-current", each === chosen && "page"));
  }

  select(first);
  const whole = detailPage(
    "app", name, [source], () => source.data.apps[0],
    group({ class: "heading lead" }, headline, actionBar((app) => offersOf(app, ...IN_HEADER))),
    notice("serious", crashSpans, "app/rollback"),
    notice("serious", problemSpans),
    notice("", restartSpans, "app/restart"),
    notice("", (app) => (app.is_busy || (app.is_interrupted && !app.is_removing) ? [app.note] : [])),
    { element: make("nav", { class: "choice tabs", "aria-label": "Tabs of the app" }, ...links) },
    { element: content, update: (app) => shown.update(app), close: () => shown.close() },
  );
  // A tab of the same app retains the page and the focus.
  const showTab = (kind, rest) => kind === "app" && rest.slice(0, 2).join("/") === key && (select(rest[2] ?? ""), true);
  return { ...whole, showTab };
}
