// Stores the cards that the server sends, by kind and key, and triggers a redraw when they change.
import { setClock } from "./quantities.js";
import { events } from "./server.js";

const HIDDEN_REDRAW_MS = 1000;
const kinds = ["cell", "instance", "lrp", "task", "schedule", "cluster", "load"];
const cards = Object.fromEntries(kinds.map((kind) => [kind, new Map()]));
const changed = new Set();
let isDrawing = false;
let draw = () => {};
let onConnection = () => {};
let source = null;
let isFilled = false;
let wantedPath = "board";
let connectedPath = "";

export const all = (kind) => cards[kind];
export const hasCards = () => isFilled;
export const cluster = () => cards.cluster.get("") ?? {};
export const taskCounts = () => cards.cluster.get("tasks") ?? {};
// In a large cluster, the server sends the totals of each cell, and only the instances in focus.
export const isLarge = () => cards.load.size > 0;
export const tasksOn = (cell) => [...cards.task.values()].filter((task) => task.cell === cell && !task.ended);

// A cell is "draining" until it is empty, and then "drained".
export function cellNote(cell) {
  if (cell.note === cell.note_if_empty) return cell.note;
  const hasInstances = isLarge() ? Object.keys(cards.load.get(cell.name) ?? {}).length : [...cards.instance.values()].some((row) => row.cell === cell.name);
  return hasInstances || tasksOn(cell.name).length ? cell.note : cell.note_if_empty;
}

// `query` names the LRP or the cell that the page shows: { lrp }, { cell } or {}.
export function focusOn(query) {
  wantedPath = `board?${new URLSearchParams(query)}`.replace(/\?$/, "");
  refocus();
}

function refocus() {
  if (isLarge() && wantedPath !== "board" && wantedPath !== connectedPath) connect();
}

// `onChange` gets the names of what changed, at most once a frame of the screen.
export function follow(onChange, onState) {
  [draw, onConnection] = [onChange, onState];
  connect();
}

function connect() {
  source?.close();
  connectedPath = wantedPath;
  source = events(wantedPath, receive, onConnection);
}

function receive(message, isFirst) {
  isFilled = true;
  setClock(message.now);
  if (isFirst) forgetAll();
  for (const [kind, rows] of Object.entries(message.cards)) {
    for (const [key, card] of Object.entries(rows)) {
      if (card) cards[kind].set(key, card);
      else cards[kind].delete(key);
      changed.add(`${kind}:${key}`);
    }
  }
  redraw();
  refocus();
}

// A connection begins with everything: what it does not name is gone.
function forgetAll() {
  for (const kind of kinds) {
    for (const key of cards[kind].keys()) changed.add(`${kind}:${key}`);
    cards[kind].clear();
  }
}

// A hidden tab gets no frames, but its title must still count the problems.
export function redraw() {
  if (isDrawing) return;
  isDrawing = true;
  const [frame, timer] = [requestAnimationFrame(drawNow), setTimeout(drawNow, HIDDEN_REDRAW_MS)];

  function drawNow() {
    cancelAnimationFrame(frame);
    clearTimeout(timer);
    isDrawing = false;
    const names = new Set(changed);
    changed.clear();
    draw(names);
  }
}
