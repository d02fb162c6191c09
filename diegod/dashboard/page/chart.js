// Draws line charts and sparklines. A null value is a gap, and is never bridged by a line.
import { draw, keep, make, say, set } from "./elements.js";
import { now } from "./quantities.js";

const HEIGHT = 156;
const MARGIN = { top: 16, right: 4, bottom: 22, left: 54 };
const WINDOWS_S = [120, 300, 600];
const minuteText = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const secondText = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });

// The distance between at most five round values from 0 to `top`. Bytes are round in powers of two.
function tickStep(top, isBinary) {
  if (isBinary) return 2 ** Math.ceil(Math.log2(top / 4));
  const power = 10 ** Math.floor(Math.log10(top / 4));
  return [1, 2, 2.5, 5, 10].map((factor) => factor * power).find((step) => step * 4 >= top);
}

// The segment of length 0 after each move makes a single value between two gaps a dot.
function pathOf(times, values, x, y) {
  return values.map((value, n) => {
    if (value === null) return "";
    const point = `${x(times[n]).toFixed(1)},${y(value).toFixed(1)}`;
    return (values[n - 1] ?? null) === null ? `M${point}h0` : `L${point}`;
  }).join("");
}

// `lines`: { field, label, look }. `least`: the lowest top of the axis, so that noise stays flat.
export function lineChart({ title, lines, format, least, isBinary = false, nothing }) {
  const [grid, times] = [draw("g", { class: "grid" }), draw("g", { class: "times" })];
  const paths = lines.map((line) => draw("path", { class: `line ${line.look}` }));
  const [limitLine, limitLabel, cursor] = [draw("line"), draw("text"), draw("line", { class: "cursor" })];
  const limitMark = draw("g", { class: "limit" }, limitLine, limitLabel);
  const empty = draw("text", { class: "empty", y: HEIGHT / 2 });
  const svg = draw("svg", { height: HEIGHT, role: "img", tabindex: "0" }, grid, times, limitMark, ...paths.toReversed(), cursor, empty);
  const values = lines.map(() => make("b"));
  const keys = make("ul", { class: "keys" }, ...lines.map((line, n) => make("li", { class: line.look }, `${line.label} `, values[n])));
  const time = make("span", { class: "time" });
  const element = make("figure", { class: "chart" }, make("figcaption", {}, make("h3", {}, title), time), keys, svg);
  let shown = { series: { at: [] }, limit: 0 };
  let selectedAt = null; // the time under the pointer, or selected with the arrow keys
  let x = () => 0;

  function render() {
    const { series, limit } = shown;
    const width = svg.clientWidth;
    if (!width) return;
    const [left, right, bottom] = [MARGIN.left, width - MARGIN.right, HEIGHT - MARGIN.bottom];
    const end = now();
    const windowS = WINDOWS_S.find((length) => !(series.at[0] < end - length)) ?? WINDOWS_S.at(-1);
    const columns = lines.map((line) => series.at.map((at, n) => (at < end - windowS ? null : series[line.field][n])));
    const highest = Math.max(least, limit, ...columns.flat());
    const step = tickStep(highest, isBinary);
    const count = Math.ceil(highest / step);
    x = (at) => right - ((right - left) * Math.max(0, end - at)) / windowS;
    const y = (value) => bottom - ((bottom - MARGIN.top) * value) / (count * step);

    const isEmpty = columns.flat().every((value) => value === null);
    const ticks = Array.from({ length: isEmpty ? 1 : count + 1 }, (_, n) => n);
    keep(grid, ticks, (n) => n, () => draw("g", {}, draw("line"), draw("text")), ({ children: [line, label] }, n) => {
      place(line, { x1: left, x2: right, y1: y(n * step), y2: y(n * step) });
      place(label, { x: left - 6, y: y(n * step) + 4 });
      say(label, n ? format(n * step) : "0");
    });
    const everyS = windowS > 300 ? 120 : 60;
    const first = Math.ceil((end - windowS) / everyS) * everyS;
    const minutes = Array.from({ length: windowS / everyS }, (_, n) => first + n * everyS).filter((at) => x(at) < right - 14);
    keep(times, minutes, (at) => at, () => draw("g", {}, draw("line"), draw("text")), ({ children: [line, label] }, at) => {
      place(line, { x1: x(at), x2: x(at), y1: bottom, y2: bottom + 4 });
      place(label, { x: x(at), y: HEIGHT - 4 });
      say(label, minuteText.format(at * 1000));
    });
    columns.forEach((column, n) => set(paths[n], "d", pathOf(series.at, column, x, y)));
    place(limitLine, { x1: left, x2: right, y1: y(limit), y2: y(limit) });
    place(limitLabel, { x: left + 2, y: y(limit) - 4 });
    say(limitLabel, limit ? `limit ${format(limit)}` : "");
    set(limitMark, "visibility", !limit && "hidden");
    place(empty, { x: (left + right) / 2 });
    say(empty, isEmpty ? nothing : "");

    const selected = series.at.indexOf(selectedAt);
    const texts = columns.map((column) => column.at(selected) ?? null).map((value) => (value === null ? "–" : format(value)));
    texts.forEach((text, n) => say(values[n], text));
    say(time, selected < 0 ? "" : secondText.format(selectedAt * 1000));
    const cursorX = selected < 0 ? 0 : x(selectedAt);
    place(cursor, { x1: cursorX, x2: cursorX, y1: MARGIN.top, y2: bottom, visibility: selected < 0 ? "hidden" : null });
    const summary = lines.map((line, n) => `${line.label} ${texts[n]}`).join(", ");
    set(svg, "aria-label", `${title}, last ${windowS / 60} minutes. ${time.textContent || "Now"}: ${summary}. ${limitLabel.textContent}`);
  }

  function select(at) {
    selectedAt = at ?? null;
    render();
  }
  svg.addEventListener("pointermove", (event) => {
    const distance = (at) => Math.abs(x(at) - (event.clientX - svg.getBoundingClientRect().left));
    select(shown.series.at.toSorted((a, b) => distance(a) - distance(b))[0]);
  });
  svg.addEventListener("keydown", (event) => {
    const { at } = shown.series;
    const current = at.includes(selectedAt) ? at.indexOf(selectedAt) : at.length;
    const next = { ArrowLeft: Math.max(0, current - 1), ArrowRight: current + 1, Home: 0, End: at.length }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    select(at[next]);
  });
  for (const name of ["pointerleave", "blur"]) svg.addEventListener(name, () => select(null));
  new ResizeObserver(render).observe(svg);
  return {
    element,
    update(series, limit = 0) {
      shown = { series, limit };
      render();
    },
  };
}

function place(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) set(element, name, typeof value === "number" ? value.toFixed(1) : value);
}

const SPARK = { width: 56, height: 16, windowS: 120 };

// Fills a table cell with the current value, next to a line of the last two minutes.
export function sparkline(cell, series, { field, format, least, failedField }) {
  if (cell.series === series) return;
  cell.series = series;
  const values = series?.[field] ?? [];
  if (!values.some((value) => value !== null) || (failedField && !values.some(Boolean))) return cell.replaceChildren();
  const end = series.at.at(-1);
  const top = Math.max(least, ...values) * 1.15;
  const x = (at) => 1 + (SPARK.width - 2) * (1 - (end - at) / SPARK.windowS);
  const y = (value) => SPARK.height - 1 - ((SPARK.height - 2) * value) / top;
  const lineOf = (column, look) => draw("path", { class: `line ${look}`, d: pathOf(series.at, column, x, y) });
  const failed = series[failedField] ?? [];
  const lines = [lineOf(values, "main"), ...(failed.some(Boolean) ? [lineOf(failed, "failed")] : [])];
  cell.replaceChildren(
    make("span", { class: "spark" },
      make("span", {}, values.at(-1) === null ? "–" : format(values.at(-1))),
      draw("svg", { width: SPARK.width, height: SPARK.height, "aria-hidden": "true" }, ...lines)),
    ...(failed.at(-1) ? [make("span", { class: "state failed detail" }, `${format(failed.at(-1))} failed`)] : []),
  );
}
