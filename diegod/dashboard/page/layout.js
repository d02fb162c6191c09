// The parts that pages are made of. A part has an `element`, and may have `update` and `close`.
import { command, fillSpans, keep, make, say } from "./elements.js";
import { moment, since } from "./quantities.js";
import { redraw } from "./store.js";
import { liveTable } from "./table.js";

// `sources` come from `polled`. They are closed with the page, which also shows their errors.
export function page(sources, ...parts) {
  const error = make("p", { class: "error-note", role: "status", hidden: "" });
  const [first, ...others] = parts.map((part) => part.element ?? part);
  return {
    element: make("div", {}, first, error, ...others),
    update(names) {
      const failed = sources.find((source) => source.error);
      error.hidden = !failed;
      say(error, failed ? `Some data could not be updated: ${failed.error}` : "");
      for (const part of parts) part.update?.(names);
    },
    close: () => [...sources, ...parts].forEach((each) => each.close?.()),
  };
}

// `tabs`: [title, address] of the pages that share this heading.
export function heading(title, tabs = [], ...controls) {
  const current = location.hash.split("?")[0] || "#/";
  const links = tabs.map(([text, href]) => make("a", { href, "aria-current": href === current && "true" }, text));
  const choice = links.length ? [make("p", { class: "choice" }, ...links)] : [];
  return make("div", { class: "heading" }, make("h1", {}, title), ...choice, ...controls);
}

// The text is stored in the address, so that a filtered list can be bookmarked.
export function filterBox(label) {
  const [address, query = ""] = location.hash.split("?");
  const input = make("input", { type: "search", class: "filter", placeholder: label, "aria-label": label });
  input.value = new URLSearchParams(query).get("q") ?? "";
  input.addEventListener("input", () => {
    history.replaceState(null, "", input.value ? `${address}?${new URLSearchParams({ q: input.value })}` : address);
    redraw();
  });
  const words = () => input.value.toLowerCase().split(/\s+/).filter(Boolean);
  return {
    element: input,
    isActive: () => words().length > 0,
    matches: (...texts) => words().every((word) => texts.some((text) => text?.toLowerCase().includes(word))),
  };
}

// The page of one row of a list. `find` returns undefined for a row that does not exist.
export function detailPage(kind, name, sources, find, ...parts) {
  const absent = make("p", { class: "nothing" }, "…");
  const body = make("div", { hidden: "" }, ...parts.map((part) => part.element));
  const title = make("div", {}, make("p", { class: "kind" }, kind), make("h1", {}, name));
  const whole = page(sources, title, absent, {
    element: body,
    update() {
      const row = sources[0].data && find();
      [body.hidden, absent.hidden] = [!row, Boolean(row)];
      if (row) parts.forEach((part) => part.update?.(row));
      else if (sources[0].data) say(absent, `This ${kind} does not exist, or is not in your domains.`);
    },
    close: () => parts.forEach((part) => part.close?.()),
  });
  whole.element.className = "sheet";
  return whole;
}

// A section with a title, its buttons and a table. `rowsOf(record)` returns rows with a `key` or a `name`.
export function tableSection(title, columns, nothing, rowsOf, ...controls) {
  const table = liveTable(title, columns, nothing);
  const head = make("div", { class: "heading" }, make("h2", {}, title), make("div", { class: "actions" }, ...controls.map((each) => each.element)));
  return {
    element: make("div", { class: "panel" }, head, table.element),
    update(record) {
      table.update(rowsOf(record), (row) => row.key ?? row.name);
      for (const each of controls) each.update?.(record);
    },
  };
}

// Several parts as one.
export const group = (attributes, ...parts) => ({
  element: make("div", attributes, ...parts.map((part) => part.element ?? part)),
  update: (row) => parts.forEach((part) => part.update?.(row)),
  close: () => parts.forEach((part) => part.close?.()),
});

// A page's tables with one filter. Each of `lists` is [table, rows]. `textsOf(row)` returns what the filter searches.
export function fillFiltered(filter, lists, textsOf) {
  const found = lists.map(([, rows]) => rows.filter((row) => filter.matches(...textsOf(row))));
  const isUnmatched = filter.isActive() && found.every((rows) => !rows.length);
  lists.forEach(([table], place) => table.update(found[place], (row) => row.key ?? row.name, filter.isActive(), isUnmatched && !place));
}

// The fields that have a user's own text, whose times are not converted.
const VERBATIM = ["annotation", "command", "health command", "parameters", "result file", "setup"];

// `entriesOf(row)` returns [name, spans]; see `fillSpans`. Entries without text are omitted.
export function fieldList(entriesOf, title = "") {
  const list = make("dl");
  const element = title ? make("section", { hidden: "" }, make("h2", {}, title), list) : list;
  return {
    element,
    update(row) {
      const entries = entriesOf(row).map(([name, value], place) => [name, [value].flat().filter(Boolean), place]);
      const filled = entries.filter(([, spans]) => spans.length);
      element.hidden = filled.length === 0;
      keep(list, filled, ([name, , place]) => `${place} ${name}`, newField, fillField);
    },
  };
}

const newField = ([name]) => make("div", {}, make("dt", {}, name), make("dd", { class: "spans" }));
const fillField = (line, [name, spans]) => fillSpans(line.lastChild, VERBATIM.includes(name) ? spans.map(verbatim) : spans);
const verbatim = (span) => (typeof span === "string" ? { text: span, look: "verbatim" } : span);

export function commandList() {
  const list = make("ul", { class: "commands" });
  const element = make("section", { hidden: "" }, make("h2", {}, "Commands"), list);
  const newLine = (each) => make("li", {}, make("span", {}, each.what), command(each.command));
  return {
    element,
    update({ commands }) {
      element.hidden = commands.length === 0;
      keep(list, commands, (each) => each.command, newLine, () => {});
    },
  };
}

// Slashes stay readable.
export const encodePath = (name) => name.split("/").map(encodeURIComponent).join("/");
export const address = (kind, name) => `#/${kind}/${encodePath(name)}`;
export const linkTo = (kind, name, text = name) => ({ text, link: address(kind, name) });
export const urlSpan = (url) => ({ text: url.replace(/^https?:\/\//, ""), about: url, link: url, look: "line" });
export const inlineUrlSpan = (url) => ({ ...urlSpan(url), look: null });
export const ago = (at) => ({ text: `${since(at)} ago`, about: moment(at) });
