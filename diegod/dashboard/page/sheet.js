// The detail page of a record: its status, suggested commands, instances, story and output.
import { keep, make, say } from "./elements.js";
import { commandList, fieldList } from "./layout.js";
import * as lists from "./lists.js";
import { instanceLinks, lrpParts } from "./lrp_parts.js";
import { request } from "./polling.js";
import { plainTable } from "./table.js";

const AGAIN_MS = 10000; // texts like "in 12s" grow old
const PAUSE_MS = 1000;
const LINES_MAX = 2000;

export function sheet(kind, ref) {
  const headline = make("p", { class: "headline" }, "…");
  const standing = fieldList((told) => told.standing);
  const commands = commandList();
  const about = fieldList((told) => told.fields, "Details");
  const tables = make("div");
  const story = storyPart();
  const output = make("pre", { class: "output", tabindex: "0", role: "log", "aria-label": "Output" });
  const outputPart = make("section", { hidden: "" }, make("h2", {}, "Output"), output);
  const live = liveList(kind, ref);
  const element = make(
    "div", { class: "sheet" },
    make("p", { class: "kind" }, kind === "lrp" ? (ref.includes("/") ? "instance" : "LRP") : kind),
    make("h1", {}, ref), headline, standing.element,
    ...(live ? [live.element] : []),
    commands.element, outputPart, tables, story.element, about.element,
  );
  let source = null;
  let followed = ""; // whose output that is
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
    if (told.error) {
      say(headline, told.error);
    } else {
      fill(told);
    }
    if (!past.error) story.update(past);
  }

  function fill(told) {
    say(headline, told.headline);
    for (const part of [standing, about, commands]) part.update(told);
    keep(tables, told.tables, (each) => JSON.stringify(each), plainTable, () => {});
    if (told.output && told.output !== followed) {
      followed = told.output;
      outputPart.hidden = false;
      source?.close();
      source = follow(output, `output/${kind}/${ref}`);
    }
  }

  document.addEventListener("visibilitychange", load);
  load();
  live?.update();
  return {
    element,
    update(names) {
      live?.update();
      const isMeant = [...names].some((name) => name === `${kind}:${ref.split("/")[0]}`);
      if (!isMeant || isLoadDue) return; // a record that changes constantly must not delay it
      isLoadDue = true;
      clearTimeout(timer);
      timer = setTimeout(load, PAUSE_MS);
    },
    close() {
      isClosed = true;
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", load);
      source?.close();
      live?.close?.();
    },
  };
}

// Repeated crashes are folded into one line, and a button shows every event.
function storyPart() {
  const content = make("div", {}, make("p", { class: "nothing" }, "…"));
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
  if (kind === "cell") return lists.instances((row) => row.cell === ref);
  if (kind === "schedule") return lists.tasks((row) => row.schedule === ref);
  if (kind === "lrp" && !ref.includes("/")) return lrpParts(ref);
  return kind === "lrp" ? instanceLinks(ref) : null;
}

// Whoever reads the end goes on reading the end; whoever has scrolled up stays there.
function follow(output, path) {
  const source = new EventSource(path);
  source.addEventListener("open", () => output.replaceChildren());
  source.addEventListener("message", (event) => {
    const told = JSON.parse(event.data);
    if ("end" in told) {
      source.close();
      if (told.end || !output.childNodes.length) output.append(make("i", {}, told.end || "No output."));
      return;
    }
    const isAtEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
    output.append(told.is_error ? make("span", { class: "error" }, told.text) : told.text);
    while (output.childNodes.length > LINES_MAX) output.firstChild.remove();
    if (isAtEnd) output.scrollTop = output.scrollHeight;
  });
  return source;
}
