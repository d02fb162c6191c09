// Shows the logs of a page, live or for a period, and searches the lines that the cells retain.
import { make, say, set } from "./elements.js";
import { counted } from "./quantities.js";
import { events } from "./server.js";

const LINES_MAX = 2000;
const RENDER_DELAY_MS = 50;
const clockTime = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });
const dayAndTime = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });

// `sourcesOf(row)` returns [title, path, version] of each log. A new version reloads one that has ended.
export function logPart(sourcesOf) {
  const output = make("pre", { class: "output logs", tabindex: "0", role: "log", "aria-live": "off", "aria-label": "Logs" });
  const input = make("input", { type: "search", class: "filter", "aria-label": "Search the logs" });
  const search = make("form", { role: "search" }, input);
  const tabs = make("div", { class: "actions" });
  const status = make("p", { class: "scale", role: "status" });
  const notices = make("ul", { class: "log-notices", "aria-label": "Missing logs" });
  const periodName = make("span", {});
  const back = make("button", { type: "button" }, "Back to live logs");
  const periodBar = make("div", { class: "actions log-period", hidden: "" }, periodName, back);
  const element = make("section", {}, make("div", { class: "heading" }, make("h2", {}, "Logs"), tabs, search), periodBar, output, status, notices);
  let [sources, chosen, query, period, shown, stream] = [[], "", "", null, "", null];

  function open() {
    if (!sources.length) return;
    const source = sources.find(([each]) => each === chosen) ?? sources[0];
    const [title, path, version] = source;
    const range = source === sources[0] ? period : null; // the other tabs have one task each
    for (const button of tabs.children) set(button, "aria-pressed", String(button.textContent === title));
    const wanted = `logs/${path}?${new URLSearchParams({ q: query, ...range })}`;
    if (`${wanted} ${version}` === shown) return;
    shown = `${wanted} ${version}`;
    periodBar.hidden = !range;
    say(periodName, range ? dayAndTime.formatRange(range.since * 1000, range.until * 1000) : "");
    input.placeholder = range ? "Search this period" : "Search all retained lines";
    stream?.close();
    stream = follow(wanted, query, Boolean(range), { output, status, notices });
  }

  // `wanted` is {since, until} in Unix seconds, or null for the live logs.
  function showPeriod(wanted) {
    [period, chosen] = [wanted && { since: wanted.since, until: wanted.until }, ""];
    open();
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
  back.addEventListener("click", () => {
    input.value = query = ""; // a search is not live
    showPeriod(null);
    output.focus({ preventScroll: true });
    element.dispatchEvent(new CustomEvent("periodcleared"));
  });
  return {
    element,
    showPeriod,
    update(row) {
      sources = sourcesOf(row);
      const titles = sources.length > 1 ? sources.map(([title]) => title) : [];
      if (titles.join("") !== tabs.textContent) tabs.replaceChildren(...titles.map((title) => make("button", { type: "button" }, title)));
      open();
    },
    close: () => stream?.close(),
  };
}

function follow(path, query, hasPeriod, { output, status, notices }) {
  const busy = query ? "Searching…" : hasPeriod ? "Loading…" : "";
  let [count, state, timer] = [0, busy || "Connecting…", 0];
  let [lines, progress, notes] = [[], [], new Set()];

  // Lines are trimmed before they get elements, so a burst costs no more than one full view.
  function render() {
    timer = 0;
    const isAtEnd = output.scrollHeight - output.scrollTop - output.clientHeight < 40;
    const wanted = [...lines, ...progress].map((line) => (line.element ??= lineElement(line, query)));
    const retained = new Set(wanted);
    for (const each of [...output.children]) if (!retained.has(each)) each.remove();
    let next = output.firstChild;
    for (const each of wanted) {
      if (each === next) next = next.nextSibling;
      else output.insertBefore(each, next);
    }
    if (isAtEnd) output.scrollTop = output.scrollHeight;
    if (notes.size !== notices.childElementCount) notices.replaceChildren(...[...notes].map((note) => make("li", {}, `${note}.`)));
    const omitted = count - lines.length;
    say(status, omitted ? `${state} ${counted(omitted, "earlier line")} not shown.` : state);
  }

  function summary() {
    if (query) return `${counted(count, "line matches", "lines match")}.`;
    return hasPeriod ? `${counted(count, "line")} in this period.` : "The log has ended.";
  }

  const renderSoon = () => (timer ||= setTimeout(render, RENDER_DELAY_MS));
  const stream = events(path, (event, isFirst) => {
    if (isFirst) [count, lines, progress, notes] = [0, [], [], new Set()];
    count += (event.omitted ?? 0) + (event.lines?.length ?? 0);
    // Each instance has its own stream, so a line may be older than the last one shown.
    lines = lines.concat(event.lines ?? []).sort(([a], [b]) => a - b).slice(-LINES_MAX);
    progress = event.progress ?? progress;
    for (const note of event.notes ?? []) notes.add(note);
    if ("end" in event) {
      stream.close();
      state = event.end ? `No logs: ${event.end}.` : summary();
    }
    renderSoon();
  }, (connection) => {
    state = connection !== "live" ? "Not connected." : busy || "Live.";
    renderSoon();
  });
  render();
  return {
    close() {
      stream.close();
      clearTimeout(timer);
    },
  };
}

function lineElement([at, container, text], query) {
  const prefix = make("span", { class: "faint", title: dayAndTime.format(at * 1000) }, `${clockTime.format(at * 1000)} ${container && `${container} `}`);
  const start = query ? text.toLowerCase().indexOf(query.toLowerCase()) : -1;
  const end = start + query.length;
  const parts = start < 0 ? [text] : [text.slice(0, start), make("mark", {}, text.slice(start, end)), text.slice(end)];
  return make("div", {}, prefix, ...parts);
}
