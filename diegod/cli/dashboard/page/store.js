// Stores the cards that the server sends, by kind and key, and triggers a redraw when they change.
import { setClock } from "./quantities.js";

const kinds = ["cell", "instance", "lrp", "task", "schedule", "cluster"];
const cards = Object.fromEntries(kinds.map((kind) => [kind, new Map()]));
const changed = new Set();
let isDrawing = false;
let draw = () => {};

export const all = (kind) => cards[kind];
export const cluster = () => cards.cluster.get("") ?? {};

// `onChange` gets the names of what changed, at most once a frame of the screen.
export function follow(onChange, onConnection) {
  draw = onChange;
  const source = new EventSource("board");
  let isFirst = true;
  source.addEventListener("open", () => {
    isFirst = true;
    onConnection("live");
  });
  source.addEventListener("error", () => {
    onConnection(source.readyState === EventSource.CLOSED ? "ended" : "connecting");
  });
  source.addEventListener("message", (event) => {
    const told = JSON.parse(event.data);
    setClock(told.now);
    if (isFirst) forgetAll();
    isFirst = false;
    for (const [kind, rows] of Object.entries(told.cards)) {
      for (const [key, card] of Object.entries(rows)) {
        if (card) cards[kind].set(key, card);
        else cards[kind].delete(key);
        changed.add(`${kind}:${key}`);
      }
    }
    redraw();
  });
}

// A connection begins with everything: what it does not name is gone.
function forgetAll() {
  for (const kind of kinds) {
    for (const key of cards[kind].keys()) changed.add(`${kind}:${key}`);
    cards[kind].clear();
  }
}

export function redraw() {
  if (isDrawing) return;
  isDrawing = true;
  requestAnimationFrame(() => {
    isDrawing = false;
    const names = new Set(changed);
    changed.clear();
    draw(names);
  });
}
