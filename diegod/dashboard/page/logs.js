// Shows the live logs of a page, merged by time, and searches the lines that the cells retain.
import { make, say, set } from "./elements.js";
import { counted, moment } from "./quantities.js";
import { events } from "./server.js";

const LINES_MAX = 2000;
const clockTime = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });

// `sourcesOf(row)` returns [title, path, version] of each log. A new version reloads one that has ended.
export function logPart(sourcesOf) {
  const output = make("pre", { class: "output logs", tabindex: "0", role: "log", "aria-live": "off", "aria-label": "Logs" });
  const input = make("input", { type: "search", class: "filter", placeholder: "Search all retained lines", "aria-label": "Search the logs" });
  const search = make("form", { role: "search" }, input);
  const tabs = make("div", { class: "actions" });
  const status = make("p", { class: "scale", role: "status" });
  const element = make("section", {}, make("div", { class: "heading" }, make("h2", {}, "Logs"), tabs, search), output, status);
  let [sources, chosen, query, shown, stream] = [[], "", "", "", null];

  function open() {
    const [title, path, version] = sources.find(([each]) => each === chosen) ?? sources[0];
    for (const button of tabs.children) set(button, "aria-pressed", String(button.textContent === title));
    const wanted = `logs/${path}?${new URLSearchParams({ q: query })}`;
    if (`${wanted} ${version}` === shown) return;
    shown = `${wanted} ${version}`;
    stream?.close();
    output.replaceChildren();
    stream = follow(wanted, query, output, status);
  }

  function submit() {
    [query, shown] = [input.value.trim(), ""];
    open();
  }

  search.addEventListener("submit", (event) => {
    event.preventDefault();
    submit();
  });
  input.addEventListener("input", () => !input.value && query && submit());
  tabs.addEventListener("click", (event) => {
    chosen = event.target.closest("button")?.textContent ?? chosen;
    open();
  });
  return {
    element,
    update(row) {
      sources = sourcesOf(row);
      const titles = sources.length > 1 ? sources.map(([title]) => title) : [];
      if (titles.join("") !== tabs.textContent) tabs.replaceChildren(...titles.map((title) => make("button", { type: "button" }, title)));
      open();
    },
    close: () => stream?.close(),
  };
}

function follow(path, query, output, status) {
  let [omitted, note, state] = [0, "", query ? "Searching…" : "Connecting…"];
  const report = () => say(status, [state, omitted && `${counted(omitted, "earlier line")} not shown.`, note].filter(Boolean).join(" "));
  const stream = events(path, (event, isFirst) => {
    const isAtEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
    if (isFirst) output.replaceChildren();
    omitted = (isFirst ? 0 : omitted) + (event.omitted ?? 0);
    for (const line of event.lines ?? []) insert(output, line, query);
    while (output.children.length > LINES_MAX) output.firstChild.remove();
    if (isAtEnd) output.scrollTop = output.scrollHeight;
    note = event.notes?.length ? `${event.notes.at(-1)}.` : note;
    if ("end" in event) {
      stream.close();
      const count = output.children.length + omitted;
      state = event.end ? `No logs: ${event.end}.` : query ? `${counted(count, "line matches", "lines match")}.` : "The log has ended.";
    }
    report();
  }, (connection) => {
    state = connection !== "live" ? "Not connected." : query ? "Searching…" : "Live.";
    report();
  });
  report();
  return stream;
}

// Each instance has its own stream, so a line may be older than the last one shown.
function insert(output, [at, container, text], query) {
  const prefix = make("span", { class: "faint", title: moment(at) }, `${clockTime.format(at * 1000)} ${container && `${container} `}`);
  const start = query ? text.toLowerCase().indexOf(query.toLowerCase()) : -1;
  const end = start + query.length;
  const parts = start < 0 ? [text] : [text.slice(0, start), make("mark", {}, text.slice(start, end)), text.slice(end)];
  const line = Object.assign(make("div", {}, prefix, ...parts), { at });
  let before = output.lastChild;
  while (before?.at > at) before = before.previousSibling;
  output.insertBefore(line, before ? before.nextSibling : output.firstChild);
}
