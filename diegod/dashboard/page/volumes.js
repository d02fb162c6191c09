// The pages for volumes, their replicas and their backups.
import { actionBar } from "./actions.js";
import { commandList, detailPage, fieldList, filterBox, heading, linkTo, page } from "./layout.js";
import { lrpSpan } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { amount, bytes, moment, since, until } from "./quantities.js";
import { liveTable } from "./table.js";

export const volumeSource = () => polled("view/volumes");
const ago = (at) => ({ text: `${since(at)} ago`, about: moment(at) });
const size = (row) => (row.used_mb ? `${amount(row.used_mb)} of ${amount(row.size_mb)}` : amount(row.size_mb));
const userSpans = (row) => [...row.lrps.map(lrpSpan), ...row.tasks.map((guid) => linkTo("task", guid))];
const line = (span) => ({ ...span, look: "line" });

const directorySpans = (each) => [
  linkTo("cell", each.cell),
  each.problem && { text: each.problem, look: "tag bad" },
  each.moving_to && { text: `moving to ${each.moving_to}`, look: "tag odd" },
];

function cellSpans(row) {
  if (row.removing) return [{ text: "being removed", look: "state odd" }];
  if (row.shared) return [`any cell with ${row.driver}`];
  const distinct = new Map(row.directories.map((each) => [`${each.cell} ${each.problem} ${each.moving_to}`, each]));
  if (distinct.size) return [...distinct.values()].flatMap(directorySpans);
  return [row.cell ? linkTo("cell", row.cell) : { text: "chosen on first use", look: "faint" }];
}

function backupSpans({ failure, last_success: success, is_running: isRunning }) {
  const running = isRunning && { text: "in progress", look: "tag" };
  if (!failure) return [success ? { ...linkTo("task", success.task), ...ago(success.ended) } : { text: "none recorded", look: "faint" }, running];
  return [
    { ...linkTo("task", failure.task, `failed ${since(failure.ended)} ago`), look: "state failed" },
    running,
    { text: failure.reason, look: "detail" },
    { text: success ? `last success ${since(success.ended)} ago` : "no success recorded", look: "detail" },
  ];
}

const localSpans = (row) => row.local_backups.flatMap((each) => [
  each.count > 0 && line({ ...ago(each.newest), text: `${each.count}, ${since(each.oldest)} to ${since(each.newest)} old` }),
  each.count > 0 && { text: `${amount(each.size_mb)} on the disk of ${each.cell}`, look: "detail" },
  each.problem && { text: "failed", look: "state failed" },
  each.problem && { text: each.problem, look: "detail" },
]);

const offsiteSpans = ({ offsite_backups: backups }) => backups.flatMap((each) => [
  backups.length > 1 && { text: `directory ${each.index}`, look: "detail" },
  line(each.taken ? ago(each.taken) : { text: "none yet" }),
  each.doubt && { text: each.doubt, look: "detail state odd" },
  each.problem && { text: `failed ${since(each.attempted)} ago`, look: "state failed" },
  each.problem && { text: each.problem, look: "detail" },
]);

const withoutOffsite = ({ domain, replicated_by: database }) => (database
  ? linkTo("database", `${domain}/${database}`, "see the database's own repository")
  : { text: "none", look: "faint" });

// Backup tasks write to a repository of the user's own. Most volumes have none.
const taskSpans = (row) => (row.backups.length || row.schedules.length ? backupSpans(row) : []);

const scheduleSpans = (row) => row.schedules.flatMap((each) => [
  linkTo("schedule", each.name, each.when),
  each.paused ? { text: "paused", look: "tag odd" } : { text: `next ${until(each.next)}`, about: moment(each.next), look: "detail" },
]);

const copySpans = ({ replication: state }) => (state ? [
  { text: state.copies, look: state.problems.length ? "state failed" : "", about: state.problems.join("\n") },
  state.set_aside.length > 0 && { text: `${state.set_aside.length} set aside`, look: "tag odd" },
] : []);

function replicationFields(row) {
  const state = row.replication;
  if (!state) return [];
  const last = state.last_failover;
  return [
    ["copies", [...copySpans(row), ...state.problems.map((text) => ({ text, look: "detail" }))]],
    ["lag", state.lag],
    ["max loss", state.max_loss],
    ["last failover", last ? [ago(last.at), { text: last.text, look: "detail" }] : "none"],
  ];
}

const COPY_LOOKS = { current: "good", copying: "odd", lagging: "failed", missing: "missing" };

function replicationTables() {
  const copies = liveTable("Copies", [
    { title: "Cell", spans: (row) => [linkTo("cell", row.cell)] },
    { title: "Directory", number: true, optional: true, text: (row) => String(row.index || "") },
    { title: "Role", text: (row) => row.role },
    { title: "State", text: (row) => row.state, look: (row) => `state ${COPY_LOOKS[row.state]}` },
    { title: "Lag", number: true, optional: true, text: (row) => row.lag },
    { title: "Note", optional: true, text: (row) => row.note },
  ]);
  const aside = liveTable("Set-aside data", [
    { title: "ID", spans: (row) => [row.id, row.discarding && { text: "being deleted", look: "tag odd" }] },
    { title: "Cell", spans: (row) => [linkTo("cell", row.cell)] },
    { title: "Set aside", spans: (row) => [ago(row.since)] },
    { title: "Path", text: (row) => row.path },
  ]);
  return [
    { element: copies.element, update: (row) => copies.update(row.replication?.locations ?? [], (each) => `${each.index} ${each.cell}`) },
    { element: aside.element, update: (row) => aside.update(row.replication?.set_aside ?? [], (each) => each.id) },
  ];
}

const columns = [
  { title: "Volume", spans: (row) => [linkTo("volume", row.name)] },
  { title: "Cell", spans: cellSpans },
  { title: "Copies", optional: true, spans: copySpans },
  { title: "Lag", number: true, optional: true, text: (row) => row.replication?.lag ?? "" },
  { title: "Size", number: true, text: size },
  { title: "Used by", spans: (row) => userSpans(row).map(line) },
  { title: "Local backups", optional: true, spans: localSpans },
  { title: "Off-site backup", spans: (row) => (row.offsite_backups.length ? offsiteSpans(row) : [withoutOffsite(row)]) },
  { title: "Last backup task", optional: true, spans: taskSpans },
  { title: "Backup schedule", optional: true, spans: scheduleSpans },
];

// The volumes for which `isMeant` is true, on the page of something else. It is hidden while empty.
export function volumeTable(source, isMeant) {
  const table = liveTable("Volumes", columns);
  return {
    element: table.element,
    update: (row) => table.update((source.data?.volumes ?? []).filter((volume) => isMeant(volume, row)), (volume) => volume.name),
  };
}

export function volumesPage() {
  const source = volumeSource();
  const filter = filterBox("Filter volumes");
  const nothing = ["No volumes. To create one, run:", "diegod volume create data --size 1g"];
  const table = liveTable("Volumes", [...columns, { title: "Domain", text: (row) => row.domain }], nothing);
  const matches = (row) => filter.matches(row.name, row.domain, row.failure || [...row.offsite_backups, ...row.local_backups].some((each) => each.problem) ? "failed" : "", ...row.lrps, ...row.directories.map((each) => each.cell));
  const actions = actionBar();
  return page([source], heading("Volumes", [], actions.element, filter.element), {
    element: table.element,
    update() {
      const rows = source.data?.volumes;
      actions.update(source.data);
      if (rows) table.update(rows.filter(matches), (row) => row.name, rows.length > 0);
    },
  });
}

// The fields of the page already describe a single directory.
const hasDetails = (directories) => directories.length > 1 || directories.some((each) => each.move_problem);

export function volumePage(name) {
  const source = volumeSource();
  const about = fieldList((row) => [
    ["cell", cellSpans(row)],
    ["size", size(row)],
    ...replicationFields(row),
    ["used by", userSpans(row)],
    ["local backups", row.local_backups.length ? localSpans(row) : "none"],
    ["off-site backup", row.offsite_backups.length ? offsiteSpans(row) : withoutOffsite(row)],
    ["last backup task", taskSpans(row)],
    ["backup schedule", scheduleSpans(row)],
    ["driver", row.driver],
    ["domain", row.domain],
    ["created", ago(row.created)],
  ]);
  const backups = liveTable("Recent backups", [
    { title: "Task", spans: (row) => [linkTo("task", row.task)] },
    { title: "Result", text: (row) => row.state, look: (row) => `state ${row.state}` },
    { title: "Started", spans: (row) => [ago(row.created)] },
    { title: "Directory", number: true, optional: true, text: (row) => String(row.index || "") },
    { title: "Files", number: true, optional: true, text: (row) => String(row.files ?? "") },
    { title: "Size", number: true, optional: true, text: (row) => ("bytes" in row ? bytes(row.bytes) : "") },
    { title: "Reason", optional: true, text: (row) => row.reason },
  ]);
  const directories = liveTable("Directories", [
    { title: "Index", text: (row) => String(row.index) },
    { title: "Cell", spans: directorySpans },
    { title: "Used", number: true, optional: true, text: (row) => (row.used_mb ? amount(row.used_mb) : "") },
    { title: "First used", spans: (row) => [ago(row.since)] },
    { title: "Note", optional: true, text: (row) => row.move_problem },
  ]);
  return detailPage(
    "volume", name, [source], () => source.data.volumes.find((row) => row.name === name),
    about,
    actionBar(),
    ...replicationTables(),
    { element: backups.element, update: (row) => backups.update(row.backups, (each) => each.task) },
    { element: directories.element, update: (row) => directories.update(hasDetails(row.directories) ? row.directories : [], (each) => each.index) },
    commandList(),
  );
}
