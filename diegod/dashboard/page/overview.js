// The first page: the user's apps, databases, projects and other services, with those that fail first.
import { appRows, appTable, newAppLink } from "./apps.js";
import { databaseRows, databaseTable } from "./databases.js";
import { command, make } from "./elements.js";
import { fillFiltered, filterBox, heading, page } from "./layout.js";
import { canarySpan, deployedSpan, failingFirst, lrpSpan, stateSpan } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { lrpsOf, projectColumns, projectRows, projectSource } from "./projects.js";
import { routeSource, routeSpans } from "./routes.js";
import { canOperate, isOwn } from "./session.js";
import { all, hasCards } from "./store.js";
import { liveTable } from "./table.js";

// If it is the first page that is opened, an empty cluster starts with "New app" instead.
export function overviewPage(_, isFirst) {
  const [apps, databases, projects, routes] = [polled("view/apps"), polled("view/databases"), projectSource(), routeSource()];
  const filter = filterBox("Filter");
  const tables = [
    appTable(),
    databaseTable("Databases"),
    liveTable("Compose projects", projectColumns(routes)),
    liveTable("Services", [
      { title: "Service", phone: "first", spans: (row) => [{ ...lrpSpan(row.name), look: "name" }] },
      { title: "State", phone: "state", spans: (row) => [stateSpan(row.state), canarySpan(row)] },
      { title: "Running", phone: "second", text: (row) => row.running },
      { title: "URL", optional: true, spans: (row) => routeSpans(routes, [row.name]) },
      { title: "Version", number: true, text: (row) => String(row.version || "") },
      { title: "Last deployment", spans: (row) => [deployedSpan([row])] },
      { title: "Domain", phone: "aside", text: (row) => row.domain, look: () => "faint" },
    ]),
  ];
  const examples = ["diegod push", "diegod compose up -d", "diegod run -d IMAGE"].map(command);
  const nothing = make("p", { class: "nothing", hidden: "" }, "Nothing is deployed yet. In a terminal, start with one of these:", ...examples);
  let isStart = isFirst && canOperate();
  return page([apps, databases, projects, routes], heading("Overview", [], filter.element, newAppLink()), nothing, {
    element: make("div", {}, ...tables.map((each) => each.element)),
    update() {
      if (!hasCards() || !apps.data || !projects.data || !(databases.data || databases.error)) return;
      const listed = new Set(projects.data.projects.flatMap(lrpsOf));
      const services = [...all("lrp").values()].filter((card) => isOwn(card.domain) && !card.owner && !listed.has(card.name));
      const rows = [appRows(apps.data.apps, filter), databaseRows(databases, false), projectRows(projects), failingFirst(services, (card) => card.state)];
      fillFiltered(filter, tables.map((table, place) => [table, rows[place]]), (row) => row.texts ?? [row.label, row.domain, row.state]);
      nothing.hidden = rows.some((each) => each.length);
      if (isStart && !nothing.hidden) location.replace("#/new");
      isStart = false;
    },
  });
}
