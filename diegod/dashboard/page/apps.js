// The list of apps, and the page of an app with its charts, logs, processes and releases.
import { actionBar, fillActions } from "./actions.js";
import { commitSpan, gitPart } from "./git.js";
import { historyPart } from "./history.js";
import { ago, detailPage, fieldList, linkTo, urlSpan } from "./layout.js";
import { logPart } from "./logs.js";
import { noteSpan, stateSpan, worstState } from "./lrp_spans.js";
import { sparklineColumns } from "./metrics.js";
import { CHARTS_MS, polled } from "./polling.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";

const APP_MS = 2000;
const cardOf = (process) => all("lrp").get(process.lrp);
const RELEASE_LOOKS = { current: "good", pending: "odd", failed: "failed", superseded: "faint" };

export const appState = (app) => worstState(app.processes.map((each) => cardOf(each)?.state)) ?? "not deployed";
const stateSpans = (app) => [stateSpan(appState(app)), app.note !== appState(app) && app.release > 0 && app.note && { text: app.note, look: "tag odd" }];
const deploymentSpans = ({ last }) => (last ? [ago(last.created), { text: `${last.description}, by ${last.by}`, look: "detail" }] : []);

export const appColumns = [
  { title: "App", spans: (row) => [linkTo("app", row.key, row.name)] },
  { title: "State", spans: stateSpans },
  { title: "Running", spans: (row) => row.processes.map((each) => ({ text: `${each.name} ${cardOf(each)?.running ?? ""}`, look: "item" })) },
  { title: "URL", optional: true, spans: (row) => row.urls.slice(0, 1).map(urlSpan) },
  { title: "Release", number: true, text: (row) => String(row.release || "") },
  { title: "Last deployment", spans: deploymentSpans },
  { title: "Domain", text: (row) => row.domain },
];

function logSources(app) {
  const version = `${app.last?.number} ${app.note}`;
  const task = app.git?.deployments.find((each) => each.task)?.task;
  return [
    (!task || app.release > 0) && ["App", `app/${app.key}`],
    task && ["Deployment", `task/${task}`],
    app.has_build && ["Build", `build/${app.key}`, version],
    app.has_release_command && ["Release command", `release/${app.key}`, version],
  ].filter(Boolean);
}

export function appPage(key) {
  const [source, charts] = [polled(`view/apps/${key}`, APP_MS), polled("view/charts", CHARTS_MS)];
  const causes = (app) => app.processes.filter((each) => cardOf(each)?.is_failing).map((each) => [`cause (${each.name})`, noteSpan(cardOf(each))]);
  const summary = fieldList((app) => [
    ["state", stateSpans(app)],
    ...causes(app),
    ["cause", app.last?.failure && { text: `release ${app.last.number}: ${app.last.failure}`, look: "state odd" }],
    ["URL", app.urls.map(urlSpan)],
    ["databases", app.databases.map((name) => linkTo("database", `${app.domain}/${name}`, name))],
    ["release", app.release ? String(app.release) : ""],
    ["last deployment", deploymentSpans(app)],
  ]);
  const processes = liveTable("Processes", [
    { title: "Process", spans: (row) => [linkTo("lrp", row.lrp, row.name)] },
    { title: "State", spans: (row) => [cardOf(row) && stateSpan(cardOf(row).state)] },
    { title: "Running", number: true, spans: (row) => [cardOf(row)?.running] },
    ...sparklineColumns(charts, (row) => row.lrp),
  ]);
  const releases = liveTable("Releases", [
    { title: "Release", text: (row) => String(row.number) },
    { title: "State", text: (row) => row.state, look: (row) => `state ${RELEASE_LOOKS[row.state]}` },
    { title: "Created", spans: (row) => [ago(row.created)] },
    { title: "By", text: (row) => row.by },
    { title: "Commit", optional: true, spans: (row) => [commitSpan(row.commit)] },
    { title: "Description", text: (row) => row.description },
    { title: "", number: true, optional: true, draw: (cell, row) => fillActions(cell, row.actions, () => "Roll back") },
  ]);
  const details = fieldList((app) => [["variables", app.variables.join(" ")], ["domain", app.domain], ["expires", app.expiry]], "Details");
  const logs = logPart(logSources);
  summary.element.className = "summary";
  return detailPage(
    "app", key.split("/").at(-1), [source, charts], () => source.data.apps[0],
    summary, actionBar(), gitPart(), historyPart("app", key, (app) => app.processes.map((each) => [each.name, each.lrp]), logs), logs,
    { element: processes.element, update: (app) => processes.update(app.processes, (each) => each.name) },
    { element: releases.element, update: (app) => releases.update(app.releases, (each) => each.number) },
    details,
  );
}
