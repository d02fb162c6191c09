// Selects the page to show, and draws the problems and the connection status above it.
import { appPage } from "./app_page.js";
import { appsPage } from "./apps.js";
import { databasePage, databasesPage } from "./databases.js";
import { say, set } from "./elements.js";
import { heading, page as pageOf } from "./layout.js";
import * as lists from "./lists.js";
import { newAppPage } from "./new_app.js";
import { overviewPage } from "./overview.js";
import { picture } from "./picture.js";
import { fillProblems, problemsOf } from "./problems.js";
import { projectPage } from "./projects.js";
import { counted } from "./quantities.js";
import { certificatePage, certificatesPage, routePage, routersPage, routesPage } from "./routes.js";
import { DISCONNECTED } from "./server.js";
import { servicesPage } from "./services.js";
import { openSession } from "./session.js";
import { sheet } from "./sheet.js";
import { cluster, focusOn, follow, redraw } from "./store.js";
import { volumePage, volumesPage } from "./volumes.js";

const REDRAW_MS = 5000; // ages go on while nothing changes
const main = document.getElementById("main");
const alarmPart = document.getElementById("alarms");
const alarmCount = alarmPart.querySelector("span");
const alarmList = alarmPart.querySelector("ul");
const ownList = document.getElementById("own-problems");
const connection = document.getElementById("connection");
let page = null;
let address = "";
let title = "";
let state = "connecting";

const CLUSTER_TABS = [["Boxes", "#/cluster"], ["Table", "#/table"]];

// By the first word of the address: [its link in the navigation, the function that creates the page].
const listPages = new Map(Object.entries({
  "": ["", overviewPage],
  apps: ["apps", appsPage],
  new: ["apps", newAppPage],
  databases: ["databases", databasesPage],
  cluster: ["cluster", () => pageOf([], heading("Cluster", CLUSTER_TABS), picture())],
  table: ["cluster", () => pageOf([], heading("Cluster", CLUSTER_TABS), lists.cells(), lists.allInstances())],
  lrps: ["lrps", servicesPage],
  routes: ["routes", routesPage],
  certificates: ["routes", certificatesPage],
  routers: ["routes", routersPage],
  volumes: ["volumes", volumesPage],
  tasks: ["tasks", lists.tasksPage],
  schedules: ["tasks", lists.schedulesPage],
}));
const detailPages = new Map(Object.entries({
  app: ["apps", appPage],
  cell: ["cluster", (ref) => sheet("cell", ref)],
  database: ["databases", databasePage],
  project: ["lrps", projectPage],
  lrp: ["lrps", (ref) => sheet("lrp", ref)],
  route: ["routes", routePage],
  certificate: ["routes", certificatePage],
  volume: ["volumes", volumePage],
  task: ["tasks", (ref) => sheet("task", ref)],
  schedule: ["tasks", (ref) => sheet("schedule", ref)],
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
  if (location.hash.startsWith("#/sign-in/") && !isFirst) return location.reload();
  const [kind, ...rest] = location.hash.replace(/^#\/?/, "").split("?")[0].split("/").map(decoded);
  const [section, create] = (rest.length ? detailPages : listPages).get(kind) ?? listPages.get("");
  if (page?.showTab?.(kind, rest)) return redraw();
  address = rest.length ? [kind, ...rest].join("/") : "";
  page?.close?.();
  focusOn(rest.length && ["lrp", "cell"].includes(kind) ? { [kind]: rest[0] } : {});
  page = create(rest.join("/"), isFirst);
  main.replaceChildren(page.element);
  title = (main.querySelector(".heading .choice [aria-current]:not([href='#/cluster'], [href='#/table'])") ?? main.querySelector("h1")).textContent;
  for (const link of document.querySelectorAll(".top nav a")) {
    set(link, "aria-current", link.getAttribute("href") === `#/${section}` && "page");
  }
  alarmPart.open = create === overviewPage; // another page shows the problems of its own record
  if (!isFirst) {
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
  redraw();
}

function draw(names) {
  page.update(names);
  const { alarms = [], omitted = 0, silence = "" } = cluster();
  const total = alarms.length + omitted;
  const isKnown = "leader" in cluster() && state === "live" && !silence;
  const count = total ? counted(total, "item needs", "items need") : "Nothing needs";
  say(alarmCount, total || isKnown ? `${count} attention` : "leader" in cluster() ? "Problems are unknown" : "…");
  document.title = `${total ? `(${total}) ` : ""}${title} · diegod`;
  fillProblems(alarmList, alarms);
  fillProblems(ownList, alarmPart.open ? [] : problemsOf(alarms, address));
  set(connection, "class", state === "live" && !silence ? "live" : "broken");
  say(connection, { live: silence ? `not live: ${silence}` : "live", connecting: "connecting", ended: DISCONNECTED }[state]);
}

if (await openSession(main)) {
  addEventListener("hashchange", () => open(false));
  alarmPart.addEventListener("toggle", redraw);
  open(true);
  follow(draw, (now) => {
    state = now;
    redraw();
  });
  setInterval(redraw, REDRAW_MS);
}
