// The list of apps, each with its previews, and the texts that an app's page shares with it.
import { make } from "./elements.js";
import { ago, fillFiltered, filterBox, heading, linkTo, page, urlSpan } from "./layout.js";
import { failingFirst, stateSpan, worstState } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { counted } from "./quantities.js";
import { canOperate } from "./session.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";

const PREVIEWS_SHOWN = 3;
const LOOKS = { live: "good", deployed: "plain", running: "odd", waiting: "odd", held: "odd", removing: "odd", failed: "failed" };

export const cardOf = (process) => all("lrp").get(process.lrp);
export const deploymentState = (state) => ({ text: state === "running" ? "deploying" : state, look: `state dot ${LOOKS[state] ?? "faint"}` });
export const commitSpan = ({ id, subject, author, url }) => id && { text: id.slice(0, 7), link: url, about: [id, subject, author].join("\n"), look: "commit" };
export const newAppLink = () => (canOperate() ? make("a", { href: "#/new", class: "button primary" }, "New app") : "");
const appState = (app) => worstState(app.processes.map((each) => cardOf(each)?.state)) ?? "not deployed";
const isDeploying = (app) => app.last?.state === "running";

// Why the newest source or setting is not live, as [a few words, the cause, the tab that has more], or nothing.
export function problemOf(app) {
  const build = all("task").get(app.build);
  if (isDeploying(app)) return null;
  if (app.not_live) return ["release not live", app.not_live, "deployments"];
  if (app.git?.needs_key) return ["needs its deploy key", "Add the deploy key to the repository", "settings"];
  if (app.git?.fields.problem) return ["cannot deploy", app.git.fields.problem, "settings"];
  if (app.git?.failure) return ["deployment failed", app.git.failure, "deployments"];
  if (app.last?.failure) return ["deployment failed", app.last.failure, "deployments"];
  return build?.failed && build.created > (app.last?.created ?? 0) ? ["build failed", app.build_cause || build.result, "logs"] : null;
}

export function stateSpans(app) {
  const [state, problem] = [stateSpan(appState(app)), problemOf(app)];
  const tag = (text, look, about) => ({ text, look: `tag ${look}`, about });
  return [
    problem && state.text === "running" ? { ...state, look: "state dot odd" } : state,
    problem && tag(problem[0], "bad", problem[1]),
    (isDeploying(app) || app.is_busy) && tag(isDeploying(app) ? "deploying" : "changing", "odd", app.note),
    !app.is_busy && app.pending_restart.length > 0 && tag("restart pending", "odd", `Instances have an old value of ${app.pending_restart.join(", ")}`),
    app.is_removing && tag("being removed", "odd"),
  ];
}

const deploymentSpans = (last) => (last ? [{ ...ago(last.created), look: "faint" }, { text: last.description, about: `${last.description}, by ${last.by}`, look: "clipped wide" }] : []);

// A preview is an app in another domain, which the user may not be allowed to see.
function previewSpans(parent, preview, app) {
  const last = { state: preview.state.toLowerCase(), failure: preview.note };
  return {
    name: { ...linkTo("app", app?.key ?? `${parent.key}/deployments`, preview.branch), look: "clipped", about: `Preview of the branch ${preview.branch}` },
    state: app?.release ? stateSpans({ ...app, last }) : [{ ...deploymentState(last.state), about: preview.note }],
  };
}

const ofKind = (ofApp, ofPreview = () => []) => (row) => (row.is_nested ? ofPreview(row) : ofApp(row));
export const appTable = (nothing) => liveTable("Apps", [
  { title: "App", phone: "first", spans: ofKind((row) => [{ ...linkTo("app", row.key, row.name), look: "name" }], (row) => [row.spans.name]) },
  { title: "State", phone: "state", spans: ofKind(stateSpans, (row) => row.spans.state) },
  { title: "Running", spans: ofKind((row) => row.processes.map((each) => ({ text: `${each.name} ${cardOf(each)?.running ?? ""}`, look: "item" }))) },
  { title: "URL", optional: true, spans: (row) => row.urls.filter(Boolean).slice(0, 1).map((url) => ({ ...urlSpan(url), look: "clipped" })) },
  { title: "Last deployment", phone: "second", spans: ofKind((row) => deploymentSpans(row.last)) },
  { title: "Domain", phone: "aside", spans: ofKind((row) => [{ text: row.domain, look: "faint" }]) },
], nothing);

// Each app, followed by its previews. A filter finds all of them.
export function appRows(apps, filter) {
  const byKey = new Map(apps.map((app) => [app.key, app]));
  const previews = new Set(apps.flatMap((app) => app.git?.previews.map((each) => each.key) ?? []));
  const own = failingFirst(apps.filter((app) => !previews.has(app.key)), (app) => (problemOf(app) ? "failing" : appState(app)));
  return own.flatMap((app) => {
    const texts = [app.name, app.domain, ...app.urls, ...app.databases, ...stateSpans(app).map((span) => span?.text)];
    const nested = (app.git?.previews ?? []).map((each) => ({
      key: `${app.key} ${each.branch}`, is_nested: true, urls: [each.url], texts: [app.name, app.domain, each.branch], spans: previewSpans(app, each, byKey.get(each.key)),
    }));
    const hidden = filter.isActive() ? [] : nested.splice(PREVIEWS_SHOWN);
    const more = { key: `${app.key} `, is_nested: true, urls: [], texts, spans: { name: linkTo("app", `${app.key}/deployments`, counted(hidden.length, "more preview")), state: [] } };
    return [{ ...app, texts: [...texts, ...nested.flatMap((each) => each.texts)] }, ...nested, ...(hidden.length ? [more] : [])];
  });
}

export function appsPage() {
  const [source, filter, table] = [polled("view/apps"), filterBox("Filter apps"), appTable("No apps yet.")];
  return page([source], heading("Apps", [], filter.element, newAppLink()), {
    element: table.element,
    update: () => source.data && fillFiltered(filter, [[table, appRows(source.data.apps, filter)]], (row) => row.texts),
  });
}
