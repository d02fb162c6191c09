// Draws the cluster: zones, cells, and one box per instance in the colour of its LRP.
// In a large cluster, each cell shows the number of instances in each state instead.
import { fillSpans, keep, make, say, set } from "./elements.js";
import { canarySpan } from "./lrp_spans.js";
import { amount, counted } from "./quantities.js";
import { all, cellNote, isLarge } from "./store.js";

const looks = ["running", "starting", "unclaimed", "crashed", "unreachable", "exited", "suspect", "evacuating", "task"];
const inOrder = new Intl.Collator("en", { numeric: true }).compare;
const nowhere = { name: "", zone: "", note: "", state: "", memory_mb: 0 };

export function picture() {
  const zones = make("div", { class: "zones" });
  const homeless = make("section", { class: "nowhere" }, make("h2", {}, "Not placed"), cellElement(nowhere));
  const empty = make("p", { class: "nothing" }, "No cell has registered yet.");
  const legend = make("ul", { class: "legend", "aria-label": "Legend of states" });
  for (const look of looks) legend.append(make("li", {}, make("span", { class: `box ${look}` }), look));
  const canaryKey = make("li", {}, make("span", { class: "box canary" }), "canary");
  legend.append(canaryKey);
  const processes = make("ul", { class: "legend processes", "aria-label": "Legend of LRP colours" });
  const element = make("div", { class: "picture" }, processes, legend, zones, empty, homeless);
  element.addEventListener("keydown", walk);
  return {
    element,
    update() {
      const on = byCell();
      const cells = [...all("cell").values()].sort((a, b) => inOrder(a.name, b.name));
      const inZones = [...Map.groupBy(cells, (cell) => cell.zone)].sort(([a], [b]) => inOrder(a, b));
      keep(zones, inZones, ([zone]) => zone, newZone, (section, [zone, there]) => {
        say(section.firstChild.firstChild, zone || "no zone");
        say(section.firstChild.lastChild, counted(there.length, "cell"));
        keep(section.lastChild, there, (cell) => cell.name, cellElement, (part, cell) => {
          fillCell(part, cell, on.get(cell.name) ?? []);
        });
      });
      const lrps = isLarge() ? [] : [...all("lrp").values()].sort((a, b) => inOrder(a.name, b.name));
      keep(processes, lrps, (lrp) => lrp.name, newProcess, (item, lrp) => fillSpans(item.lastChild, [lrp.running, canarySpan(lrp)]));
      canaryKey.hidden = !lrps.some((lrp) => lrp.canaries);
      const lost = on.get("") ?? [];
      homeless.hidden = lost.length === 0 && !totals(all("load").get(""));
      fillCell(homeless.lastChild, nowhere, lost);
      empty.hidden = cells.length > 0;
      legend.hidden = cells.length === 0 || isLarge();
      processes.hidden = isLarge();
    },
  };
}

const totals = (load) => looks.filter((look) => load?.[look]).map((look) => `${load[look]} ${look}`).join(", ");

// Instances first, each process together; then tasks that have not ended.
function byCell() {
  const on = new Map();
  const put = (where, box) => (on.get(where) ?? on.set(where, []).get(where)).push(box);
  for (const [key, card] of isLarge() ? [] : all("instance")) {
    put(card.cell, (card.box ??= { key, card, look: card.look, color: card.color, link: `#/lrp/${card.name}` }));
  }
  for (const [key, card] of all("task")) {
    if (card.state !== "RUNNING" && card.state !== "PENDING") continue;
    if (card.state === "RUNNING" && !card.cell) continue; // a task array: only its elements have containers
    put(card.cell, (card.box ??= { key: `task ${key}`, card, look: "task", color: "", link: `#/task/${key}` }));
  }
  for (const boxes of on.values()) boxes.sort(order);
  return on;
}

function order(a, b) {
  if (!a.card.lrp !== !b.card.lrp) return a.card.lrp ? -1 : 1;
  if (a.card.lrp !== b.card.lrp) return a.card.lrp < b.card.lrp ? -1 : 1;
  return a.card.index - b.card.index || (a.key < b.key ? -1 : 1);
}

function newProcess(lrp) {
  const name = make("a", { href: `#/lrp/${lrp.name}`, class: `process c${lrp.color}` }, lrp.name);
  return make("li", {}, name, make("span", { class: "spans" }));
}

function newZone() {
  return make("section", { class: "zone" }, make("h2", {}, make("span"), make("small")), make("div", { class: "cells" }));
}

function cellElement(cell) {
  const name = cell.name ? make("a", { href: `#/cell/${cell.name}` }, cell.name) : make("span", {}, "");
  const bar = make("meter", { min: 0, max: 1, "aria-hidden": "true" });
  const head = make("header", {}, make("h3", {}, name), make("span", { class: "note" }), bar, make("span", { class: "share" }));
  return make("article", { class: "cell" }, head, make("small", { class: "totals", hidden: "" }), make("div", { class: "boxes", role: "group" }));
}

function fillCell(part, cell, boxes) {
  const before = part.shown;
  const load = all("load").get(cell.name);
  if (before?.cell === cell && before.load === load && before.boxes.length === boxes.length && boxes.every((box, n) => box === before.boxes[n])) return;
  part.shown = { cell, boxes, load };
  const [head, summary, group] = part.children;
  summary.hidden = !load;
  group.hidden = Boolean(load) && boxes.length === 0;
  say(summary, totals(load));
  const [, note, bar, share] = head.children;
  if (cell.name) {
    const used = boxes.reduce((sum, box) => sum + box.card.memory_mb, load?.memory_mb ?? 0);
    const used_share = cell.memory_mb ? Math.min(used / cell.memory_mb, 9.99) : 0;
    say(note, cellNote(cell));
    set(note, "title", cell.why || null);
    if (bar.value !== Math.min(used_share, 1)) bar.value = used_share;
    say(share, `${Math.round(used_share * 100)} % of memory reserved`);
    set(share, "title", `${amount(used)} of ${amount(cell.memory_mb)} of memory reserved`);
  }
  head.hidden = !cell.name;
  set(part, "class", cell.state === "MISSING" ? "cell missing" : "cell");
  set(group, "aria-label", `${cell.name || "not placed"}: ${counted(boxes.length, "container")}`);
  keep(group, boxes, (box) => box.key, () => make("a"), fillBox);
  const first = group.firstElementChild;
  if (first && !group.querySelector("[tabindex='0']")) first.tabIndex = 0;
}

function fillBox(element, { card, look, color, link }) {
  if (element.card === card) return;
  element.card = card;
  set(element, "class", `box ${look}${card.canary ? " canary" : ""}${color === "" ? "" : ` c${color}`}`);
  set(element, "href", link);
  const text = [card.name, look === "task" ? card.state : look, card.canary && "canary", card.note].filter(Boolean).join(", ");
  set(element, "title", text);
  set(element, "aria-label", text);
  if (!element.hasAttribute("tabindex")) element.tabIndex = -1;
}

// Tab goes from cell to cell; arrows go from box to box.
function walk(event) {
  const steps = { ArrowRight: "nextElementSibling", ArrowLeft: "previousElementSibling" };
  const ends = { Home: "firstElementChild", End: "lastElementChild" };
  const box = event.target.closest?.(".boxes .box");
  if (!box) return;
  const next = event.key in steps ? box[steps[event.key]] : event.key in ends ? box.parentElement[ends[event.key]] : beside(box, event.key);
  if (!next) return;
  event.preventDefault();
  box.tabIndex = -1;
  next.tabIndex = 0;
  next.focus();
}

function beside(box, key) {
  if (key !== "ArrowDown" && key !== "ArrowUp") return null;
  const here = box.getBoundingClientRect();
  const step = key === "ArrowDown" ? "nextElementSibling" : "previousElementSibling";
  for (let other = box[step]; other; other = other[step]) {
    const there = other.getBoundingClientRect();
    if (there.top !== here.top && Math.abs(there.left - here.left) < here.width / 2) return other;
  }
  return null;
}
