// The list of databases, and the page of a database with its alarms, its actions and what could be restored.
import { actionBar } from "./actions.js";
import { make } from "./elements.js";
import { periodText, zonedText } from "./inputs.js";
import { commandList, detailPage, encodePath, fieldList, fillFiltered, filterBox, group, heading, linkTo, page } from "./layout.js";
import { failingFirst, lrpSpan, stateSpan } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { counted } from "./quantities.js";
import { liveTable } from "./table.js";

const appSpans = (row) => [...row.apps.map((name) => linkTo("app", `${row.domain}/${name}`, name)), ...row.workloads];
const alarmTag = ({ alarms }) => alarms.length > 0 && { text: counted(alarms.length, "alarm", "alarms"), look: "tag odd" };
const lossTag = ({ loss }) => loss && { text: loss, look: "tag odd", about: "If its machine is lost, its data may be lost too" };
const operationTag = ({ operation }) => operation && { text: operation.label, look: `tag ${["stuck", "failed"].includes(operation.state) ? "bad" : "odd"}` };
// A database that the cluster is creating, restoring or deleting has not failed.
const healthOf = (row) => (row.state === "incomplete" && row.operation?.state === "running" ? "starting" : row.state);
const stateSpans = (row) => [{ ...stateSpan(healthOf(row)), text: row.state }, operationTag(row)];

export const databaseTable = (caption, nothing) => liveTable(caption, [
  { title: "Database", phone: "first", spans: (row) => [{ ...linkTo("database", row.key, row.name), look: "name" }] },
  { title: "State", phone: "state", spans: (row) => [...stateSpans(row), alarmTag(row), lossTag(row), row.operation?.activity && { text: row.operation.activity, look: "line faint" }] },
  { title: "Engine", phone: "second", text: (row) => row.engine },
  { title: "Size", number: true, text: (row) => row.size },
  { title: "Restorable", text: (row) => row.restorable },
  { title: "Apps", optional: true, spans: appSpans },
  { title: "Domain", phone: "aside", text: (row) => row.domain, look: () => "faint" },
], nothing);

export const databaseRows = (source, isPreview) => failingFirst(
  (source.data?.databases ?? []).filter((row) => row.is_preview === isPreview),
  (row) => (row.alarms.length || row.operation?.state === "stuck" ? "failing" : healthOf(row)),
).map((row) => ({ ...row, texts: [row.name, row.domain, row.engine, row.state, row.operation?.label ?? "", row.loss, ...row.apps] }));

export function databasesPage() {
  const [source, filter, actions] = [polled("view/databases"), filterBox("Filter databases"), actionBar()];
  const [own, previews] = [databaseTable("Databases", "No databases yet."), databaseTable("Databases of previews")];
  actions.element.classList.add("leading");
  return page([source], heading("Databases", [], filter.element, actions.element), {
    element: make("div", { class: "titled" }, own.element, previews.element),
    update() {
      if (!source.data) return;
      actions.update(source.data);
      fillFiltered(filter, [[own, databaseRows(source, false)], [previews, databaseRows(source, true)]], (row) => row.texts);
    },
  });
}

export function databasePage(key) {
  const source = polled(`view/databases/${encodePath(key)}`);
  const actions = actionBar((row) => row.actions.map((offer) => ({ ...offer, periods: offer.name === row.name ? row.periods : [] })));
  const summary = fieldList((row) => [
    ["state", [...stateSpans(row), lossTag(row), row.note && { text: row.note, look: "faint" }]],
    ...(row.operation?.fields ?? []),
    ...row.alarms.map((each) => ["alarm", [{ text: each.what, look: "state failed" }, { text: each.fix, look: "line" }]]),
    ...row.members,
    ["restored from", row.restored_from && [linkTo("database", `${row.domain}/${row.restored_from}`, row.restored_from), row.restored_at && `as of ${zonedText(row.restored_at)}`]],
    ["engine", row.engine],
    ["plugin", row.plugin],
    ["used by", appSpans(row).length ? appSpans(row) : "nothing"],
  ]);
  const server = fieldList((row) => [
    ...row.server,
    ["logs and metrics", row.lrp && lrpSpan(row.lrp)],
    ["cell", row.cell && linkTo("cell", row.cell)],
    ["volume", row.volume && linkTo("volume", row.volume)],
    ["domain", row.domain],
    ["revision", row.revision],
  ], "Server");
  const restorable = (row) => (row.periods.length ? row.periods.map((each) => ({ text: periodText(each), look: "line" })) : [row.restorable, row.restore_obstacle]);
  const recovery = fieldList((row) => [["restorable", restorable(row)], ...row.recovery], "Recovery");
  for (const each of [recovery, server]) each.element.className = "panel";
  return detailPage("database", key.split("/").at(-1), [source], () => source.data.databases[0], summary, actions, group({ class: "columns" }, recovery, server), commandList());
}
