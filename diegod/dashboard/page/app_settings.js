// The settings of an app: its variables and secrets, databases, host names, schedules and repository.
import { actionBar, actionColumn } from "./actions.js";
import { button, make, say } from "./elements.js";
import { ago, encodePath, fieldList, group, linkTo, page, tableSection } from "./layout.js";
import { scheduleRows } from "./lists.js";
import { polled } from "./polling.js";
import { moment, until } from "./quantities.js";
import { certificateOf, certificateSpans, routeSource, siteSpan } from "./routes.js";
import { request } from "./server.js";
import { canOperate } from "./session.js";
import { redraw } from "./store.js";

const faint = (text) => ({ text, look: "faint" });
const buttons = (name, label) => actionBar((settings) => settings[name], label);

// Values are requested only when the user asks for them.
function variables(path) {
  let values = null;
  const problem = make("span", { class: "state failed", role: "status" });
  async function load() {
    const response = await request(`view/variables/${path}`);
    say(problem, response.error ?? "");
    return response.error ? null : response;
  }
  async function show(isWanted) {
    values = isWanted ? await load() : null;
    say(toggle, values ? "Hide values" : "Show values");
    redraw();
  }
  const toggle = button("Show values", () => show(!values), { hidden: !canOperate() && "" });
  const refresh = () => values && show(true);
  document.addEventListener("actiondone", refresh);
  async function prepare(offer) {
    const { variable } = offer.values;
    const { app, error } = await request(`view/variables/${path}`);
    if (error) return { ...offer, error: `The value of ${variable} could not be read: ${error}` };
    if (!Object.hasOwn(app, variable)) return { ...offer, error: `The app no longer has the variable ${variable}.` };
    return { ...offer, values: { ...offer.values, value: app[variable] } };
  }
  const rowsOf = (settings) => settings.variables.map((row) => ({
    ...row, key: `${row.is_build} ${row.name}`, is_pending: settings.pending.includes(row.name),
    actions: row.actions.map((offer) => (offer.action === "app/change" ? { ...offer, prepare: () => prepare(offer) } : offer)),
  }));
  function valueSpans(row) {
    if (row.secret) return [{ text: "secret", look: "tag" }, faint(row.secret), row.is_pending && { text: "restart pending", look: "tag odd" }];
    const value = values?.[row.is_build ? "build" : "app"][row.name];
    return [value ? { text: value, look: "code value" } : faint(value === "" ? "empty" : "hidden")];
  }
  const section = tableSection("Variables", [
    { title: "Name", spans: (row) => [{ text: row.name, look: "code" }, row.is_build && { text: "build", look: "tag" }] },
    { title: "Value", phone: "line", spans: valueSpans },
    actionColumn(),
  ], "No variables or secrets.", rowsOf, { element: toggle }, buttons("variable_actions", "Actions for variables"), { element: problem });
  return { ...section, close: () => document.removeEventListener("actiondone", refresh) };
}

const bindings = (domain) => tableSection("Databases", [
  { title: "Database", spans: (row) => [linkTo("database", `${domain}/${row.name}`, row.name)] },
  { title: "Variables", phone: "line", spans: (row) => row.variables.map((text) => ({ text, look: "code" })) },
  actionColumn(),
], "No database is bound.", (settings) => settings.bindings, buttons("binding_actions", "Actions for databases"));

function hostNames(routes) {
  function certificate(route) {
    const found = certificateOf(routes, route);
    const problems = [found?.error, ...route.problems].map((text) => text && { text, look: "detail state failed" });
    return [found?.state === "valid" && { text: "valid", look: "state dot good" }, ...(found ? certificateSpans(found) : [faint("no certificate")]), ...problems];
  }
  const rowsOf = (settings) => (routes.data?.routes ?? [])
    .filter((route) => route.lrp === settings.web && !route.is_tcp)
    .map((route) => ({ ...route, actions: route.automatic ? [] : settings.hosts[route.name.split("/")[0]] }));
  return tableSection("Host names", [
    { title: "Host name", spans: (row) => [siteSpan(row)] },
    { title: "Certificate", phone: "line", spans: certificate },
    { title: "Options", phone: "none", optional: true, spans: (row) => row.tags.map((text) => ({ text, look: "tag" })) },
    actionColumn(),
  ], "No host name leads to this app.", rowsOf, buttons("host_actions", "Actions for host names"));
}

function schedules(name, domain) {
  const rowsOf = (settings, cards = scheduleRows()) => settings.schedules.map((each) => ({ ...cards.get(each.name), ...each }));
  const outcome = (row) => row.task && { ...linkTo("task", row.task, row.outcome || "log"), look: `state ${row.failed ? "failed" : "plain"}` };
  return tableSection("Schedules", [
    { title: "Schedule", spans: (row) => [linkTo("schedule", row.name, row.title), { text: row.command, look: "detail code" }] },
    { title: "When", spans: (row) => [row.when] },
    { title: "Next run", spans: (row) => [row.paused ? "paused" : { text: until(row.next), about: moment(row.next) }] },
    { title: "Last run", spans: (row) => (row.last ? [ago(row.last), outcome(row), row.note && { text: row.note, look: "detail" }] : [row.when && faint("never")]) },
    actionColumn((offer) => offer.title),
  ], ["No schedules. To add one:", `diegod app schedule -d ${domain} ${name} NAME --cron "30 2 * * *" -- COMMAND`], rowsOf);
}

export function settingsTab(key) {
  const path = encodePath(key);
  const [domain, name] = key.split("/");
  const [source, routes] = [polled(`view/settings/${path}`), routeSource()];
  const sections = group({ hidden: "" }, variables(path), bindings(domain), hostNames(routes), schedules(name, domain));
  const looks = { problem: "state failed", "deploy key": "code" };
  const git = fieldList((app) => Object.entries(app.git?.fields ?? {}).map(([title, text]) => [title, text && { text, look: looks[title] }]), "Git");
  git.element.className = "panel";
  return page([source, routes], make("div"), {
    element: make("div", {}, sections.element, git.element),
    update(app) {
      sections.element.hidden = !source.data;
      if (source.data) sections.update({ ...source.data, pending: app.pending_restart });
      git.update(app);
    },
    close: sections.close,
  });
}
