// The list of databases, and the page of a database with its alarms and what could be restored.
import { commandList, detailPage, fieldList, linkTo } from "./layout.js";
import { lrpSpan, stateSpan } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { counted } from "./quantities.js";

// For the order of the list.
export const databaseState = (row) => (row.alarms.length ? "failing" : row.state);
const appSpans = (row) => row.apps.map((name) => linkTo("app", `${row.domain}/${name}`, name));
const alarmTag = ({ alarms }) => alarms.length > 0 && { text: counted(alarms.length, "alarm", "alarms"), look: "tag odd" };

export const databaseColumns = [
  { title: "Database", spans: (row) => [linkTo("database", row.key, row.name)] },
  { title: "State", spans: (row) => [stateSpan(row.state), alarmTag(row)] },
  { title: "Engine", text: (row) => row.engine },
  { title: "Size", number: true, text: (row) => row.size },
  { title: "Restorable", text: (row) => row.restorable },
  { title: "Apps", optional: true, spans: appSpans },
  { title: "Domain", text: (row) => row.domain },
];

export function databasePage(key) {
  const source = polled(`view/databases/${key.split("/").map(encodeURIComponent).join("/")}`);
  const summary = fieldList((row) => [
    ["state", [stateSpan(row.state), row.note && { text: row.note, look: "faint" }]],
    ...row.alarms.map((each) => ["alarm", [{ text: each.what, look: "state failed" }, { text: each.fix, look: "line" }]]),
    ...row.members,
    ["engine", row.engine],
    ["plugin", row.plugin],
    ["apps", row.apps.length ? appSpans(row) : "none"],
  ]);
  const server = fieldList((row) => [
    ...row.server,
    ["logs and metrics", row.lrp && lrpSpan(row.lrp)],
    ["cell", row.cell && linkTo("cell", row.cell)],
    ["volume", row.volume && linkTo("volume", row.volume)],
    ["domain", row.domain],
  ], "Server");
  const recovery = fieldList((row) => row.recovery, "Recovery");
  return detailPage("database", key.split("/").at(-1), [source], () => source.data.databases[0], summary, recovery, server, commandList());
}
