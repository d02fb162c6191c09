// The detail page of a record: its status, actions, logs, instances, commands and story.
import { actionBar } from "./actions.js";
import { keep, make, say, set } from "./elements.js";
import { historyPart } from "./history.js";
import { commandList, fieldList, group } from "./layout.js";
import * as lists from "./lists.js";
import { logPart } from "./logs.js";
import { crashList, instanceLinks, lrpParts } from "./lrp_parts.js";
import { EVENTS } from "./polling.js";
import { request } from "./server.js";
import { isOwn } from "./session.js";
import { all, tasksOn } from "./store.js";
import { plainTable } from "./table.js";

const AGAIN_MS = 10000; // texts like "in 12s" grow old
const PAUSE_MS = 1000;

export function sheet(kind, ref) {
  const headline = make("p", { class: "headline" }, "…");
  const standing = fieldList((told) => told.standing);
  const commands = commandList();
  const about = fieldList((told) => told.fields, "Details");
  const tables = make("div");
  const story = storyPart();
  const actions = actionBar((told) => told.actions.map((offer) => (offer.action === "cell/drain" ? { ...offer, prepare: () => withTasks(offer) } : offer)));
  const crashes = crashList(kind === "lrp" ? ref : "");
  const logs = ["lrp", "task"].includes(kind) ? logPart(() => [["Logs", `${kind}/${ref}`]]) : null;
  const hasHistory = kind === "cell" || (kind === "lrp" && !ref.includes("/"));
  const charts = hasHistory ? historyPart(kind, ref, () => (kind === "lrp" && isOwn(all("lrp").get(ref)?.domain) ? [[ref, ref]] : []), logs) : null;
  const logPlace = make("div");
  const live = liveList(kind, ref);
  const noun = kind === "lrp" ? (ref.includes("/") ? "instance" : "LRP") : kind;
  const current = make("div", {}, crashes.element, actions.element, charts?.element ?? "", logPlace, standing.element, live?.element ?? "", tables, commands.element);
  const element = make("div", { class: "sheet" }, make("p", { class: "kind" }, noun), make("h1", {}, ref), headline, current, story.element, about.element);
  let isClosed = false;
  let timer = 0;
  let isLoadDue = false;

  async function load() {
    clearTimeout(timer);
    isLoadDue = false;
    if (document.hidden) return;
    const [told, past] = await Promise.all([request(`sheet/${kind}/${ref}`), request(`story/${kind}/${ref}`)]);
    if (isClosed) return;
    if (!isLoadDue) timer = setTimeout(load, AGAIN_MS);
    current.hidden = Boolean(told.isAbsent); // only the story outlasts a record
    if (told.isAbsent) {
      say(headline, `This ${noun} does not exist, or is not in your domains.`);
      about.update({ fields: [] });
    } else if (told.error) {
      say(headline, told.error);
    } else {
      fill(told);
    }
    if (!past.error) story.update(past);
  }

  function fill(told) {
    say(headline, told.headline);
    for (const part of [standing, about, commands, actions, logs]) part?.update(told);
    keep(tables, told.tables, (each) => JSON.stringify(each), plainTable, () => {});
    if (logs && !logPlace.firstChild) logPlace.append(logs.element);
  }

  for (const name of EVENTS) document.addEventListener(name, load);
  load();
  live?.update();
  return {
    element,
    update(names) {
      live?.update();
      charts?.update();
      crashes.update();
      set(headline, "class", kind === "lrp" && all("lrp").get(ref)?.is_failing ? "headline state failed" : "headline");
      const isMeant = [...names].some((name) => name === `${kind}:${ref.split("/")[0]}`);
      if (!isMeant || isLoadDue) return; // a record that changes constantly must not delay it
      isLoadDue = true;
      clearTimeout(timer);
      timer = setTimeout(load, PAUSE_MS);
    },
    close() {
      isClosed = true;
      clearTimeout(timer);
      for (const name of EVENTS) document.removeEventListener(name, load);
      logs?.close();
      charts?.close();
      live?.close?.();
    },
  };
}

// The names are those at the time of the click.
function withTasks(offer) {
  const names = tasksOn(offer.name).map((task) => task.label).join(", ");
  return names ? { ...offer, warning: `Tasks do not move, and these are running on it: ${names}. ${offer.warning}` } : offer;
}

// Repeated crashes are folded into one line, and a button shows every event.
function storyPart() {
  const content = make("div");
  const toggle = make("button", { type: "button", class: "unfold", hidden: "" });
  let isUnfolded = false;
  let story = null;
  let shown = "";
  function update(latest) {
    story = latest;
    const table = (isUnfolded && story.unfolded) || story.table;
    const text = JSON.stringify([table, story.problems]);
    if (text !== shown) content.replaceChildren(plainTable(table), ...story.problems.map((each) => make("p", {}, each)));
    shown = text;
    toggle.hidden = !story.unfolded;
    say(toggle, isUnfolded ? "Fold repeated crashes" : `Show all ${story.unfolded?.rows.length} events`);
  }
  toggle.addEventListener("click", () => {
    isUnfolded = !isUnfolded;
    update(story);
  });
  return { element: make("div", {}, content, toggle), update };
}

// The parts that are updated from the cards.
function liveList(kind, ref) {
  if (kind === "cell") return group({}, lists.tasks((row) => row.cell === ref && !row.ended, null), lists.instances((row) => row.cell === ref));
  if (kind === "schedule") return lists.tasks((row) => row.schedule === ref);
  if (kind === "lrp" && !ref.includes("/")) return lrpParts(ref);
  return kind === "lrp" ? instanceLinks(ref) : null;
}
