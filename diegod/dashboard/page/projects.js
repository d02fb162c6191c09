// The list of Compose projects, and the page of a project.
import { actionBar } from "./actions.js";
import { historyPart } from "./history.js";
import { commandList, detailPage, fieldList, linkTo } from "./layout.js";
import { logPart } from "./logs.js";
import { canarySpan, deployedSpan, failingFirst, noteSpan, stateOrder, stateSpan, worstState } from "./lrp_spans.js";
import { sparklineColumns } from "./metrics.js";
import { CHARTS_MS, polled } from "./polling.js";
import { routeSource, routeSpans, routeTable } from "./routes.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";
import { volumeSource, volumeTable } from "./volumes.js";

export const projectSource = () => polled("view/projects");
export const lrpsOf = (project) => project.services.map((service) => service.lrp).filter(Boolean);
const cardOf = (service) => (service.lrp ? all("lrp").get(service.lrp) : (all("task").get(service.job.name) ?? service.job));
const serviceSpan = (service) => linkTo(service.lrp ? "lrp" : "task", service.lrp ?? service.job.name, service.name);

function stateOf(service) {
  const card = cardOf(service);
  if (service.lrp) return card?.state ?? "stopped";
  return { succeeded: "completed", cancelled: "stopped" }[card.outcome] ?? card.outcome;
}

export const projectRows = (source) => failingFirst(source.data?.projects ?? [], (project) => worstState(project.services.map(stateOf)))
  .map((row) => ({ ...row, texts: [row.name, ...row.services.flatMap((each) => [each.name, stateOf(each)])] }));
const lastDeployment = (project) => deployedSpan(project.services.map(cardOf));

function summarySpans(project) {
  const byState = Map.groupBy(project.services, stateOf);
  const states = [...byState.keys()].sort((a, b) => stateOrder(a) - stateOrder(b));
  return states.map((state) => ({ text: `${byState.get(state).length} ${state}`, look: `item ${stateSpan(state).look}` }));
}

export const projectColumns = (routes) => [
  { title: "Project", phone: "first", spans: (row) => [{ ...linkTo("project", row.name), look: "name" }] },
  { title: "State", phone: "state", spans: summarySpans },
  { title: "Services", phone: "second", spans: (row) => row.services.map((service) => ({ ...serviceSpan(service), look: "item" })) },
  { title: "URL", optional: true, spans: (row) => routeSpans(routes, lrpsOf(row)) },
  { title: "Last deployment", spans: (row) => [lastDeployment(row)] },
];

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
  const logs = logPart((row) => [["Logs", `project/${name}`, row.services.map((each) => each.lrp ?? each.job.name).join()]]);
  const summary = fieldList((row) => [["services", summarySpans(row)], ["last deployment", lastDeployment(row)]]);
  summary.element.className = "summary";
  return detailPage(
    "project", name, [source, routes, volumes, charts], () => source.data.projects.find((row) => row.name === name),
    summary, actionBar(),
    historyPart("project", name, (row) => row.services.filter((each) => each.lrp).map((each) => [each.name, each.lrp]), logs), logs,
    { element: services.element, update: (row) => services.update(row.services, (service) => service.name) },
    routeTable(routes, (route, row) => lrpsOf(row).includes(route.lrp)),
    volumeTable(volumes, (volume, row) => row.volumes.includes(volume.name)),
    commandList(),
  );
}
