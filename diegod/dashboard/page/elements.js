// Creates and updates DOM elements. Strings are always inserted as text, never parsed as markup.
import { withLocalTimes } from "./local_times.js";

export function make(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) set(element, name, value);
  element.append(...children);
  return element;
}

export function draw(tag, attributes = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) set(element, name, value);
  element.append(...children);
  return element;
}

export function set(element, name, value) {
  if (value === null || value === undefined || value === false) {
    if (element.hasAttribute(name)) element.removeAttribute(name);
  } else if (element.getAttribute(name) !== String(value)) {
    element.setAttribute(name, value);
  }
}

// What is the same already is not touched: no layout, no lost selection.
export function say(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

// As many children as there are items, in their order: `make` makes one, `fill` brings it up to date.
export function keep(parent, items, keyOf, makeOne, fill) {
  const known = parent.kept ?? (parent.kept = new Map());
  const wanted = new Set(items.map(keyOf));
  for (const [key, child] of known) { // first, so that what stays need not move
    if (wanted.has(key)) continue;
    child.remove();
    known.delete(key);
  }
  let next = parent.firstElementChild;
  for (const item of items) {
    const key = keyOf(item);
    let child = known.get(key);
    if (!child) known.set(key, (child = makeOne(item)));
    if (child === next) next = next.nextElementSibling;
    else parent.insertBefore(child, next);
    fill(child, item);
  }
}

export function button(text, onClick, attributes = {}) {
  const element = make("button", { type: "button", ...attributes }, text);
  element.addEventListener("click", onClick);
  return element;
}

// A command to copy into a terminal.
export function command(text) {
  const code = make("code", {}, text);
  const button = make("button", { type: "button", "aria-label": `Copy: ${text}` }, "Copy");
  button.addEventListener("click", async () => {
    try {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = "Copied";
      setTimeout(() => (button.textContent = "Copy"), 1500);
    } catch {
      getSelection().selectAllChildren(code);
    }
  });
  return make("span", { class: "command" }, code, button);
}

const UNBROKEN_MAX = 26; // in a table, a shorter text stays on one line

// A span is a string, or { text, link, look, about }: `link` is a page of the dashboard or a site's URL.
export function fillSpans(parent, spans) {
  const items = spans.filter(Boolean).map((span, place) => ({ ...(typeof span === "string" ? { text: span } : span), place }));
  keep(parent, items, (span) => `${span.place} ${Boolean(span.link)}`, (span) => make(span.link ? "a" : "span"), fillSpan);
}

function fillSpan(element, { text, link, look, about }) {
  const isSite = /^https?:\/\//.test(link);
  say(element, /\b(code|verbatim)\b/.test(look) ? text : withLocalTimes(text));
  set(element, "href", (isSite || link?.startsWith("#/")) && link);
  set(element, "target", isSite && "_blank");
  set(element, "rel", isSite && "noopener noreferrer");
  set(element, "class", look || null);
  set(element, "data-long", text.length > UNBROKEN_MAX && "");
  set(element, "title", about || null);
}
