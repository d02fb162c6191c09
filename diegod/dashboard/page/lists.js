// The columns of each kind of record, and the pages that list them.
import { make } from "./elements.js";
import { filterBox, heading, page } from "./layout.js";
import { canarySpan, noteSpan } from "./lrp_spans.js";
import { sparklineColumns, usageColumns } from "./metrics.js";
import { CHARTS_MS, polled } from "./polling.js";
import { amount, moment, since, until } from "./quantities.js";
import { routeSource, routeSpans } from "./routes.js";
import { all, cluster, isLarge } from "./store.js";
import { liveTable } from "./table.js";

const inOrder = new Intl.Collator("en", { numeric: true }).compare;
const byName = (a, b) => inOrder(a.name, b.name);
const latestFirst = (a, b) => b.created - a.created || byName(a, b);
const stateLook = (look) => `state ${look}`;

const age = (title, field) => ({
  title, number: true, ages: true, text: (row) => since(row[field]), about: (row) => moment(row[field]),
});

const instanceColumns = (usage, noteOf) => [
  { title: "Instance", text: (row) => row.name, link: (row) => `#/lrp/${row.name}` },
  { title: "State", spans: (row) => [{ text: row.look, look: stateLook(row.look) }, row.canary && { text: "canary", look: "tag canary" }] },
  { title: "Cell", text: (row) => row.cell, link: (row) => row.cell && `#/cell/${row.cell}` },
  ...usage,
  { title: "Ports", optional: true, text: (row) => row.ports },
  { title: "Routable", text: (row) => (row.routable ? "yes" : "no") },
  age("Since", "since"),
  { title: "Crashes", number: true, text: (row) => String(row.crashes) },
  { title: "Note", optional: true, text: noteOf },
];

const cellColumns = [
  { title: "Cell", text: (row) => row.name, link: (row) => `#/cell/${row.name}` },
  { title: "Zone", text: (row) => row.zone },
  { title: "State", text: (row) => row.state.toLowerCase(), look: (row) => stateLook(row.state.toLowerCase()) },
  { title: "Memory", number: true, text: (row) => amount(row.memory_mb) },
  { title: "Backend", text: (row) => row.backend },
  age("Since", "since"),
  { title: "Note", text: (row) => [row.note, row.why].filter(Boolean).join(": ") },
];

const lrpColumns = (charts, routes) => [
  { title: "LRP", text: (row) => row.label, link: (row) => `#/lrp/${row.name}`, look: (row) => `process c${row.color}` },
  { title: "Running", spans: (row) => [{ text: row.running, look: row.is_failing && "state failed" }, canarySpan(row)] },
  ...sparklineColumns(charts, (row) => row.name),
  { title: "Address", spans: (row) => addressSpans(routes, row) },
  { title: "Domain", text: (row) => row.domain },
  { title: "Version", number: true, minor: true, text: (row) => String(row.version || "") },
  { ...age("Age", "created"), minor: true },
  { title: "Note", optional: true, spans: (row) => [noteSpan(row)] },
];

function addressSpans(routes, row) {
  const spans = routeSpans(routes, [row.name]);
  return spans.length ? spans : [row.address && { text: row.address, look: "clipped faint", about: `From containers: ${row.address}` }];
}

const taskColumns = [
  { title: "Task", text: (row) => row.label, link: (row) => `#/task/${row.name}` },
  { title: "State", text: (row) => taskState(row), look: (row) => stateLook(taskState(row)) },
  { title: "Cell", text: (row) => row.cell, link: (row) => row.cell && `#/cell/${row.cell}` },
  age("Age", "created"),
  { title: "Result", text: (row) => row.result },
  { title: "Schedule", text: (row) => row.schedule, link: (row) => row.schedule && `#/schedule/${row.schedule}` },
];

const scheduleColumns = [
  { title: "Schedule", text: (row) => row.name, link: (row) => `#/schedule/${row.name}` },
  { title: "When", text: (row) => row.when },
  { title: "Next run", ages: true, text: (row) => (row.paused ? "paused" : until(row.next)), about: (row) => moment(row.next) },
  { title: "Last run", number: true, ages: true, text: (row) => (row.last ? `${since(row.last)} ago` : ""), about: (row) => moment(row.last) },
  { title: "Outcome", text: (row) => row.outcome, look: (row) => (row.failed ? stateLook("failed") : null) },
  { title: "Last task", text: (row) => row.task, link: (row) => row.task && `#/task/${row.task}` },
  { title: "Skipped", number: true, text: (row) => String(row.skipped || "") },
  { title: "Missed", number: true, text: (row) => String(row.missed || "") },
  { title: "Note", text: (row) => row.note },
];

const taskState = (row) => (row.failed ? "failed" : row.state.toLowerCase());

const nothing = {
  lrp: ["No LRPs. To start one, run:", "diegod lrp run web -- COMMAND"],
  task: ["No tasks. To start one, run:", "diegod task run echo hello"],
  schedule: ["No schedules. To create one, see:", "diegod task schedule -h"],
  instance: "No instances.",
  cell: "No cell has registered yet.",
};

function list(kind, caption, columns, inTheirOrder, isMeant = () => true, isFiltered = () => false) {
  const table = liveTable(caption, columns, nothing[kind]);
  return {
    element: table.element,
    update() {
      const rows = [...all(kind)].filter(([, row]) => isMeant(row)).sort(([, a], [, b]) => inTheirOrder(a, b));
      table.update(rows.map(([key, row]) => Object.assign(row, { key })), (row) => row.key, isFiltered());
    },
  };
}

export const instances = (isMeant) => list("instance", "Instances", instanceColumns([], (row) => row.note), byName, isMeant);
export const cells = () => list("cell", "Cells", cellColumns, byName);
export const tasks = (isMeant) => list("task", "Tasks", taskColumns, latestFirst, isMeant);

// A schedule records only the runs of its cron expression. Those of "Run now" are known from their tasks.
export function schedules() {
  const table = liveTable("Schedules", scheduleColumns, nothing.schedule);
  return {
    element: table.element,
    update() {
      const rows = new Map(all("schedule"));
      for (const task of all("task").values()) {
        const row = task.is_dispatched && rows.get(task.schedule);
        if (row && task.domain === row.domain && task.created >= row.last) rows.set(row.name, { ...row, ...lastRun(task) });
      }
      table.update([...rows.values()].sort(byName), (row) => row.name);
    },
  };
}

function lastRun({ name, created, ended, failed, result }) {
  const outcome = failed ? "failed" : ended ? "succeeded" : "unfinished";
  return { last: created, task: name, outcome, failed, note: failed ? result : "" };
}

export function allInstances() {
  const table = instances();
  const hint = make("p", { class: "nothing", hidden: "" }, "This cluster has too many instances to list. Open a cell or an LRP to see its instances.");
  return {
    element: make("div", {}, hint, table.element),
    update() {
      table.update();
      [hint.hidden, table.element.hidden] = [!isLarge(), isLarge()];
    },
  };
}

// The page lists each reason of a crash once, so this table omits it.
export function instancesOfLrp(guid, charts) {
  const columns = instanceColumns(usageColumns(charts), (row) => (row.look === "crashed" ? "" : row.note));
  return list("instance", "Instances", columns, byName, (row) => row.lrp === guid);
}

export function lrpsPage() {
  const [charts, routes, filter] = [polled("view/charts", CHARTS_MS), routeSource(), filterBox("Filter LRPs")];
  const matches = (row) => filter.matches(row.label, row.domain, row.state, row.note);
  const table = list("lrp", "LRPs", lrpColumns(charts, routes), byName, matches, filter.isActive);
  return page([charts, routes], heading("LRPs", [], filter.element), table);
}

// Of many tasks only the latest are here; how many there are is known all the same.
export function taskPage() {
  const table = tasks();
  const counts = make("p", { class: "counts" });
  return {
    element: make("div", {}, counts, table.element),
    update() {
      const byState = Object.entries(cluster().tasks ?? {});
      const sum = byState.reduce((total, [, count]) => total + count, 0);
      const told = byState.map(([state, count]) => `${count} ${state.toLowerCase()}`).join(", ");
      const shown = all("task").size;
      counts.textContent = sum > shown ? `${told}. Showing the latest ${shown}.` : told;
      table.update();
    },
  };
}
