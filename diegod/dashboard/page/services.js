// The list of Compose projects and LRPs. Those that belong to apps, databases or diegod are apart from the user's own.
import { make } from "./elements.js";
import { fillFiltered, filterBox, heading, page } from "./layout.js";
import { age, byName } from "./lists.js";
import { canarySpan, noteSpan } from "./lrp_spans.js";
import { sparklineColumns } from "./metrics.js";
import { CHARTS_MS, polled } from "./polling.js";
import { projectColumns, projectRows, projectSource } from "./projects.js";
import { routeSource, routeSpans } from "./routes.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";

const GROUPS = [["Your services", [""]], ["Processes of apps and databases", ["app", "database"]], ["diegod's helpers", ["diegod"]]];
const NOTHING = ["No services of your own. To start one, run:", "diegod lrp run web -- COMMAND"];

const lrpColumns = (charts, routes) => [
  { title: "LRP", phone: "first", text: (row) => row.label, link: (row) => `#/lrp/${row.name}`, look: (row) => `process c${row.color}` },
  { title: "Running", phone: "state", spans: (row) => [{ text: row.running, look: row.is_failing && "state failed" }, canarySpan(row)] },
  ...sparklineColumns(charts, (row) => row.name),
  { title: "Address", phone: "second", spans: (row) => addressSpans(routes, row) },
  { title: "Domain", phone: "aside", text: (row) => row.domain },
  { title: "Version", number: true, minor: true, text: (row) => String(row.version || "") },
  { ...age("Age", "created"), minor: true },
  { title: "Note", optional: true, spans: (row) => [noteSpan(row)] },
];

function addressSpans(routes, row) {
  const spans = routeSpans(routes, [row.name]);
  return spans.length ? spans : [row.address && { text: row.address, look: "clipped faint", about: `From containers: ${row.address}` }];
}

export function servicesPage() {
  const [charts, routes, projects, filter] = [polled("view/charts", CHARTS_MS), routeSource(), projectSource(), filterBox("Filter services")];
  const tables = GROUPS.map(([caption], place) => liveTable(caption, lrpColumns(charts, routes), place ? null : NOTHING));
  const ofProjects = liveTable("Compose projects", projectColumns(routes));
  return page([charts, routes, projects], heading("Services", [], filter.element), {
    element: make("div", {}, ofProjects.element, ...tables.map((each) => each.element)),
    update() {
      const cards = [...all("lrp").values()].sort(byName);
      const lists = GROUPS.map(([, owners], place) => [tables[place], cards.filter((card) => owners.includes(card.owner))]);
      fillFiltered(filter, [[ofProjects, projectRows(projects)], ...lists], (row) => row.texts ?? [row.label, row.domain, row.state, row.note]);
    },
  });
}
