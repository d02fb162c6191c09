// The pages for Compose projects.
import { commandList, detailPage, fieldList, heading, linkTo, page } from "./layout.js";
import { canarySpan, noteSpan } from "./lrp_spans.js";
import { sparklineColumns } from "./metrics.js";
import { CHARTS_MS, polled } from "./polling.js";
import { moment, since } from "./quantities.js";
import { routeSource, routeSpans, routeTable } from "./routes.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";
import { volumeSource, volumeTable } from "./volumes.js";

export const projectSource = () => polled("view/projects");
const lrpsOf = (project) => project.services.map((service) => service.lrp).filter(Boolean);
const cardOf = (service) => (service.lrp ? all("lrp").get(service.lrp) : (all("task").get(service.job.name) ?? service.job));
const serviceSpan = (service) => linkTo(service.lrp ? "lrp" : "task", service.lrp ?? service.job.name, service.name);
const looks = { running: "good", completed: "faint", exited: "faint", stopped: "faint", pending: "odd", starting: "odd" };
const ORDER = ["odd", "good", "faint"]; // failures come before these

function stateOf(service) {
  const card = cardOf(service);
  if (service.lrp) return card?.state ?? "stopped";
  return card.failed ? "failed" : ({ PENDING: "pending", RUNNING: "running" }[card.state] ?? "completed");
}

const stateSpan = (state) => ({ text: state, look: `state ${looks[state] ?? "failed"}` });

function summarySpans(project) {
  const byState = Map.groupBy(project.services, stateOf);
  const states = [...byState.keys()].sort((a, b) => ORDER.indexOf(looks[a]) - ORDER.indexOf(looks[b]));
  return states.map((state) => ({ text: `${byState.get(state).length} ${state}`, look: `item ${stateSpan(state).look}` }));
}

export function projectsPage() {
  const [source, routes] = [projectSource(), routeSource()];
  const columns = [
    { title: "Project", spans: (row) => [linkTo("project", row.name)] },
    { title: "State", spans: summarySpans },
    { title: "Services", spans: (row) => row.services.map((service) => ({ ...serviceSpan(service), look: "item" })) },
    { title: "Routes", optional: true, spans: (row) => routeSpans(routes, lrpsOf(row)) },
    { title: "Volumes", optional: true, spans: (row) => row.volumes.map((name) => ({ ...linkTo("volume", name), look: "line" })) },
    { title: "Age", number: true, spans: (row) => [{ text: since(row.created), about: moment(row.created) }] },
  ];
  const nothing = ["No Compose projects. To deploy one, run this next to its compose.yaml:", "diegod compose up -d"];
  const table = liveTable("Projects", columns, nothing);
  return page([source, routes], heading("Projects"), {
    element: table.element,
    update: () => source.data && table.update(source.data.projects, (row) => row.name),
  });
}

export function projectPage(name) {
  const [source, routes, volumes, charts] = [projectSource(), routeSource(), volumeSource(), polled("view/charts", CHARTS_MS)];
  const services = liveTable("Services", [
    { title: "Service", spans: (row) => [serviceSpan(row)] },
    { title: "State", spans: (row) => [stateSpan(stateOf(row)), canarySpan(cardOf(row))] },
    { title: "Running", number: true, spans: (row) => [cardOf(row)?.running] },
    ...sparklineColumns(charts, (row) => row.lrp),
    { title: "Image", optional: true, text: (row) => row.image },
    { title: "Note", optional: true, spans: (row) => [row.lrp ? noteSpan(cardOf(row)) : cardOf(row).result] },
  ]);
  return detailPage(
    "project", name, [source, routes, volumes, charts], () => source.data.projects.find((row) => row.name === name),
    fieldList((row) => [["services", summarySpans(row)], ["created", `${since(row.created)} ago`]]),
    { element: services.element, update: (row) => services.update(row.services, (service) => service.name) },
    routeTable(routes, (route, row) => lrpsOf(row).includes(route.lrp)),
    volumeTable(volumes, (volume, row) => row.volumes.includes(volume.name)),
    commandList(),
  );
}
