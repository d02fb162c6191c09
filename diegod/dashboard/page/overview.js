// The first page: the user's apps, databases, projects and other services, with those that fail first.
import { appColumns, appState } from "./apps.js";
import { databaseColumns, databaseState } from "./databases.js";
import { command, make } from "./elements.js";
import { heading, page } from "./layout.js";
import { canarySpan, deployedSpan, lrpSpan, stateOrder, stateSpan } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { lrpsOf, projectColumns, projectSource, projectState } from "./projects.js";
import { routeSource, routeSpans } from "./routes.js";
import { isOwn } from "./session.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";

const failingFirst = (rows, stateOf) => rows.toSorted((a, b) => Math.min(stateOrder(stateOf(a)), 1) - Math.min(stateOrder(stateOf(b)), 1) || a.name.localeCompare(b.name));

export function overviewPage() {
  const [apps, databases, projects, routes] = [polled("view/apps"), polled("view/databases"), projectSource(), routeSource()];
  const tables = [
    liveTable("Apps", appColumns),
    liveTable("Databases", databaseColumns),
    liveTable("Compose projects", projectColumns(routes)),
    liveTable("Services", [
      { title: "Service", spans: (row) => [lrpSpan(row.name)] },
      { title: "State", spans: (row) => [stateSpan(row.state), canarySpan(row)] },
      { title: "Running", text: (row) => row.running },
      { title: "URL", optional: true, spans: (row) => routeSpans(routes, [row.name]) },
      { title: "Version", number: true, text: (row) => String(row.version || "") },
      { title: "Last deployment", spans: (row) => [deployedSpan([row])] },
      { title: "Domain", text: (row) => row.domain },
    ]),
  ];
  const examples = ["diegod push", "diegod compose up -d", "diegod run -d IMAGE"].map(command);
  const nothing = make("p", { class: "nothing", hidden: "" }, "Nothing is deployed yet. Start with one of these:", ...examples);
  return page([apps, databases, projects, routes], heading("Overview"), nothing, {
    element: make("div", {}, ...tables.map((each) => each.element)),
    update() {
      if (!apps.data || !projects.data || !(databases.data || databases.error)) return;
      const stored = databases.data?.databases ?? [];
      const listed = new Set([...projects.data.projects.flatMap(lrpsOf), ...stored.map((each) => each.lrp)]);
      const services = [...all("lrp").values()].filter((card) => isOwn(card.domain) && !card.app && !listed.has(card.name));
      const rows = [failingFirst(apps.data.apps, appState), failingFirst(stored, databaseState), failingFirst(projects.data.projects, projectState), failingFirst(services, (card) => card.state)];
      tables.forEach((table, place) => table.update(rows[place], (row) => row.key ?? row.name));
      nothing.hidden = rows.some((each) => each.length);
    },
  });
}
