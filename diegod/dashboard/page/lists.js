// The columns of each kind of record, and the pages that list them.
import { make } from "./elements.js";
import { fillFiltered, filterBox, heading, page } from "./layout.js";
import { usageColumns } from "./metrics.js";
import { amount, moment, since, until } from "./quantities.js";
import { all, cellNote, isLarge, taskCounts } from "./store.js";
import { liveTable } from "./table.js";

const TASK_TABS = [["Tasks", "#/tasks"], ["Schedules", "#/schedules"]];
const inOrder = new Intl.Collator("en", { numeric: true }).compare;
export const byName = (a, b) => inOrder(a.name, b.name);
const latestFirst = (a, b) => b.created - a.created || byName(a, b);
const stateLook = (look) => `state ${look}`;

export const age = (title, field) => ({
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
  { title: "Note", ages: true, text: (row) => [cellNote(row), row.why].filter(Boolean).join(": ") },
];

const taskColumns = [
  { title: "Task", phone: "first", text: (row) => row.label, link: (row) => `#/task/${row.name}` },
  { title: "State", phone: "state", text: (row) => row.outcome, look: (row) => stateLook(row.outcome) },
  { title: "Cell", text: (row) => row.cell, link: (row) => row.cell && `#/cell/${row.cell}` },
  { ...age("Age", "created"), phone: "aside" },
  { title: "Result", phone: "second", text: (row) => row.result },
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

const nothing = {
  task: ["No tasks. To start one, run:", "diegod task run echo hello"],
  schedule: ["No schedules. To create one, see:", "diegod task schedule -h"],
  instance: "No instances.",
  cell: "No cell has registered yet.",
};

function list(kind, caption, columns, inTheirOrder, isMeant = () => true, isFiltered = () => false, whenEmpty = nothing[kind]) {
  const table = liveTable(caption, columns, whenEmpty);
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
export const tasks = (isMeant, whenEmpty) => list("task", "Tasks", taskColumns, latestFirst, isMeant, undefined, whenEmpty);

// A schedule records only the runs of its cron expression. Those of "Run now" are known from their tasks.
export function scheduleRows() {
  const rows = new Map(all("schedule"));
  for (const task of all("task").values()) {
    const row = task.is_dispatched && rows.get(task.schedule);
    if (row && task.domain === row.domain && task.created >= row.last) rows.set(row.name, { ...row, ...lastRun(task) });
  }
  return rows;
}

export function schedulesPage() {
  const filter = filterBox("Filter schedules");
  const [own, helpers] = [liveTable("Schedules", scheduleColumns, nothing.schedule), liveTable("diegod's helpers", scheduleColumns)];
  return page([], heading("Tasks", TASK_TABS, filter.element), {
    element: make("div", { class: "titled" }, own.element, helpers.element),
    update() {
      const rows = [...scheduleRows().values()].sort(byName);
      const lists = [[own, rows.filter((row) => !row.is_helper)], [helpers, rows.filter((row) => row.is_helper)]];
      fillFiltered(filter, lists, (row) => [row.name, row.domain, row.outcome]);
    },
  });
}

function lastRun({ name, created, ended, outcome, failed, result }) {
  return { last: created, task: name, outcome: ended ? outcome : "unfinished", failed, note: failed ? result : "" };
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

// Of many tasks only the latest are here; how many there are is known all the same.
export function tasksPage() {
  const filter = filterBox("Filter tasks");
  const table = list("task", "Tasks", taskColumns, latestFirst, (row) => filter.matches(row.label, row.domain, row.outcome, row.result, row.schedule), filter.isActive);
  const counts = make("p", { class: "counts" });
  return page([], heading("Tasks", TASK_TABS, filter.element), counts, {
    element: table.element,
    update() {
      const byState = Object.entries(taskCounts());
      const sum = byState.reduce((total, [, count]) => total + count, 0);
      const told = byState.map(([state, count]) => `${count} ${state}`).join(", ");
      const shown = all("task").size;
      counts.textContent = sum > shown ? `${told}. Showing ${shown}: the latest tasks, and the latest failures.` : told;
      table.update();
    },
  });
}
