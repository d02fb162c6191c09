// Selects the page to show, and draws the alarms and the connection status above it.
import { command, keep, make, say, set } from "./elements.js";
import { heading, page as pageOf } from "./layout.js";
import * as lists from "./lists.js";
import { picture } from "./picture.js";
import { projectPage, projectsPage } from "./projects.js";
import { counted } from "./quantities.js";
import { certificatePage, certificatesPage, routePage, routersPage, routesPage } from "./routes.js";
import { sheet } from "./sheet.js";
import { cluster, focusOn, follow, redraw } from "./store.js";
import { volumePage, volumesPage } from "./volumes.js";

const REDRAW_MS = 5000; // ages go on while nothing changes
const main = document.getElementById("main");
const alarmPart = document.getElementById("alarms");
const alarmCount = alarmPart.querySelector("span");
const alarmList = alarmPart.querySelector("ul");
const narrow = matchMedia("(max-width: 40rem)");
const connection = document.getElementById("connection");
let page = null;
let title = "";
let state = "connecting";

const CLUSTER_TABS = [["Boxes", "#/"], ["Table", "#/table"]];

// By the first word of the address: [its link in the navigation, the function that creates the page].
const listPages = new Map(Object.entries({
  "": ["", () => pageOf([], heading("Cluster", CLUSTER_TABS), picture())],
  table: ["", () => pageOf([], heading("Cluster", CLUSTER_TABS), lists.cells(), lists.allInstances())],
  projects: ["projects", projectsPage],
  lrps: ["lrps", lists.lrpsPage],
  routes: ["routes", routesPage],
  certificates: ["routes", certificatesPage],
  routers: ["routes", routersPage],
  volumes: ["volumes", volumesPage],
  tasks: ["tasks", () => pageOf([], heading("Tasks"), lists.taskPage())],
  schedules: ["schedules", () => pageOf([], heading("Schedules"), lists.schedules())],
}));
const detailPages = new Map(Object.entries({
  cell: ["", (ref) => sheet("cell", ref)],
  project: ["projects", projectPage],
  lrp: ["lrps", (ref) => sheet("lrp", ref)],
  route: ["routes", routePage],
  certificate: ["routes", certificatePage],
  volume: ["volumes", volumePage],
  task: ["tasks", (ref) => sheet("task", ref)],
  schedule: ["schedules", (ref) => sheet("schedule", ref)],
}));

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function open(isFirst) {
  if (location.hash === "#main" && page) return;
  const [kind, ...rest] = location.hash.replace(/^#\/?/, "").split("?")[0].split("/").map(decoded);
  const [section, create] = (rest.length ? detailPages : listPages).get(kind) ?? listPages.get("");
  page?.close?.();
  focusOn(rest.length && ["lrp", "cell"].includes(kind) ? { [kind]: rest[0] } : {});
  page = create(rest.join("/"));
  main.replaceChildren(page.element);
  title = (main.querySelector(".choice [aria-current]:not([href='#/'], [href='#/table'])") ?? main.querySelector("h1")).textContent;
  for (const link of document.querySelectorAll("nav a")) {
    set(link, "aria-current", link.getAttribute("href") === `#/${section}` && "page");
  }
  if (narrow.matches) alarmPart.open = section === ""; // there they would be all that one sees
  if (!isFirst) {
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
  redraw();
}

function draw(names) {
  page.update(names);
  const { alarms = [], silence = "" } = cluster();
  const count = alarms.length ? counted(alarms.length, "item needs", "items need") : "Nothing needs";
  say(alarmCount, "leader" in cluster() ? `${count} attention` : "…");
  document.title = `${alarms.length ? `(${alarms.length}) ` : ""}${title} · diegod`;
  const alike = Map.groupBy(alarms, (each) => `${each.about} ${each.command}`);
  const keys = new Map([...alike].flatMap(([key, group]) => group.map((each, place) => [each, `${place} ${key}`])));
  keep(alarmList, alarms, (each) => keys.get(each), newAlarm, fillAlarm);
  set(connection, "class", state === "live" && !silence ? "live" : "broken");
  say(connection, { live: silence ? `not live: ${silence}` : "live", connecting: "connecting", ended: "disconnected: run diegod dashboard again" }[state]);
}

function newAlarm(alarm) {
  const line = make("li", {}, make("strong", {}, alarm.about), make("span"));
  if (alarm.command) line.append(command(alarm.command));
  return line;
}

function fillAlarm(line, alarm) {
  set(line, "class", alarm.serious && "serious");
  say(line.children[1], alarm.text);
}

// The token has done its work, and is no use to whoever reads the address.
history.replaceState(null, "", location.pathname + location.hash);
addEventListener("hashchange", () => open(false));
open(true);
follow(draw, (now) => {
  state = now;
  redraw();
});
setInterval(redraw, REDRAW_MS);
