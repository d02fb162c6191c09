// Guides a first deployment: it asks for the app, prints the command that connects it, and follows the result.
import { openDialog } from "./actions.js";
import { APP_MS } from "./app_page.js";
import { deploymentState } from "./apps.js";
import { button, command, fillSpans, make, say, set } from "./elements.js";
import { domainField, field, setChoices } from "./inputs.js";
import { encodePath, heading, inlineUrlSpan, linkTo, page } from "./layout.js";
import { logPart } from "./logs.js";
import { polled } from "./polling.js";
import { post, read, request } from "./server.js";
import { canOperate } from "./session.js";
import { redraw } from "./store.js";

const step = (title, ...content) => make("li", { class: "panel" }, make("h2", {}, title), ...content);
const hint = (...content) => make("p", { class: "hint" }, ...content);
const pathOf = ({ domain, name }) => `view/apps/${encodePath(`${domain}/${name}`)}`;

// `onValid` gets the values and the command, or nothing while they are being changed.
function appForm(databases, onValid) {
  const saved = history.state ?? {}; // not in the address, so that no link can suggest a command
  const fields = {
    name: field({ name: "name", label: "Name", hint: "Letters, digits, hyphens and underscores." }, saved.name),
    url: field({ name: "url", label: "Git repository", hint: "Such as git@github.com:team/shop.git." }, saved.url),
    branch: field({ name: "branch", label: "Branch", hint: "Empty: the default branch.", is_optional: true }, saved.branch),
    domain: domainField(saved.domain ?? databases.data.actions[0]?.domain),
    database: field({ name: "database", label: "Database", kind: "choice", is_optional: true }),
  };
  let chosen = saved.database ?? "";
  let requested = ""; // the database of the last command, which a later one can replace but not withdraw
  const values = () => ({ ...Object.fromEntries(Object.entries(fields).map(([name, each]) => [name, each.read()])), database: chosen });
  const problems = Object.fromEntries(Object.entries(fields).map(([name, each]) => [name, each.element.appendChild(make("p", { class: "hint state failed", role: "alert" }))]));

  function changed() {
    history.replaceState(null, "");
    onValid(null);
  }

  function createDatabase() {
    const [offer, { name, domain }] = [databases.data.actions[0], values()];
    openDialog({ ...offer, domain, values: { ...offer.values, database: name && `${name}-db` } }, ({ database }) => {
      chosen = database;
      changed();
    });
  }

  // After a reload, the app may exist because of this page's command.
  async function submit(isReload) {
    const given = values();
    const { apps: [existing] = [], error: lookupError } = await request(pathOf(given));
    const { command: line, error = lookupError, problems: invalid } = await read(post("new-app", { ...given, is_connected: Boolean(existing?.git) }));
    const isTaken = existing?.release && !isReload;
    const obstacle = error ?? (isTaken && `The domain ${given.domain} already has this app. Choose another name.`);
    const retained = existing?.git && !given.database && (requested || existing.databases[0]);
    const binding = retained ? { database: `The app already has the database ${retained}. Select it, and unbind it later in the app's settings.` } : {};
    const found = invalid ?? (obstacle ? { name: obstacle } : binding);
    for (const [name, each] of Object.entries(fields)) {
      say(problems[name], found[name] ? `${invalid ? `${each.input.labels[0].textContent}: ` : ""}${found[name]}` : "");
      set(each.input, "aria-invalid", name in found && "true");
    }
    if (Object.keys(found).length) return form.querySelector("[aria-invalid]").focus();
    requested = given.database;
    history.replaceState(given, "");
    onValid(given, line, isReload);
  }

  fields.database.input.after(button("New database", createDatabase, { "aria-haspopup": "dialog" }));
  fields.database.element.classList.add("with-button");
  const form = make("form", {}, ...Object.values(fields).map((each) => each.element), make("div", { class: "actions" }, make("button", { class: "primary" }, "Continue")));
  form.addEventListener("input", ({ target }) => {
    if (target.name === "database" || target.name === "domain") chosen = target.name === "domain" ? "" : target.value;
    changed();
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    submit(false);
  });
  if (saved.name) submit(true);
  return {
    element: form,
    update() {
      const names = databases.data.databases.filter((each) => each.domain === fields.domain.read() && each.lrp).map((each) => each.name);
      setChoices(fields.database.input, [["", "None"], ...[...new Set([...names, chosen])].filter(Boolean).map((name) => [name, name])]);
      if (fields.database.input.value !== chosen) fields.database.input.value = chosen;
    },
  };
}

const waiting = (text) => ({ text, look: "faint" });

function accessSpans(git, error) {
  const problem = error || git?.fields.problem;
  const detail = problem && { text: problem, look: git?.needs_key ? "detail" : "detail state failed" };
  if (git?.needs_key) return ["Add this key to the deploy keys in the repository's settings, without write access.", detail];
  if (git?.task) return [{ text: "The cluster can read the repository.", look: "state good" }, detail];
  return [waiting(git ? "Reading the repository…" : "Waiting for the command…"), detail];
}

function resultSpans(app) {
  if (!app?.last) return [waiting("It starts automatically.")];
  const { state, description, failure } = app.last;
  return [
    deploymentState(state),
    description,
    ...(app.release ? app.urls.map(inlineUrlSpan) : []),
    linkTo("app", app.key, `Open ${app.name}`),
    failure && { text: `${failure}. A new commit starts the next deployment.`, look: "detail state failed" },
  ];
}

// The steps after the form.
function progress(given, line) {
  const source = polled(pathOf(given), APP_MS);
  const [key, access, result] = [make("p"), make("p", { class: "spans", role: "status" }), make("p", { class: "spans", role: "status" })];
  const logs = logPart((app) => [["Deployment", `task/${app.git.task}`]]);
  const isHttps = given.url.startsWith("https://");
  const steps = [
    step(
      "Run this command", make("p", { class: "boxed" }, command(line)),
      hint("It needs a terminal with a user certificate, such as an admin's. A sign-in cannot connect a repository, because the connection would outlast it."),
      isHttps ? hint("For a private repository, add ", make("code", {}, "--token-stdin < FILE"), " with a token that can read it.") : "",
    ),
    step(isHttps ? "Wait for the repository" : "Add the deploy key", key, access),
    step("Follow the deployment", result, logs.element),
  ];
  return {
    steps,
    update() {
      const app = source.data?.apps[0];
      const task = app?.git?.task;
      const deployKey = app?.git?.needs_key ? app.git.fields["deploy key"] : "";
      if ((key.querySelector("code")?.textContent ?? "") !== deployKey) key.replaceChildren(deployKey && command(deployKey));
      set(key, "class", deployKey && "boxed");
      fillSpans(access, accessSpans(app?.git, source.error));
      fillSpans(result, resultSpans(app));
      logs.element.hidden = !task;
      if (task) logs.update(app);
    },
    close: () => [source, logs].forEach((each) => each.close()),
  };
}

export function newAppPage() {
  if (!canOperate()) return page([], heading("New app"), make("p", { class: "nothing" }, "Creating an app needs the role operator."));
  const databases = polled("view/databases");
  const first = step("Describe the app");
  const steps = make("ol", { class: "steps" }, first);
  const others = make("p", { class: "nothing" }, "Without Git, deploy a directory or a Compose file from a terminal:", command("diegod push"), command("diegod compose up -d"));
  let [form, rest] = [null, null];

  function showSteps(given, line, isReload) {
    rest?.close();
    rest?.steps.forEach((each) => each.remove());
    rest = given && progress(given, line);
    steps.append(...(rest?.steps ?? []));
    others.hidden = Boolean(rest);
    if (rest && !isReload) rest.steps[0].querySelector("button").focus();
    redraw();
  }

  return page([databases], heading("New app"), {
    element: make("div", { class: "guide" }, steps, others),
    update() {
      if (!form && databases.data) first.append((form = appForm(databases, showSteps)).element);
      form?.update();
      rest?.update();
    },
    close: () => rest?.close(),
  });
}
