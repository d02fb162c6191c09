// Draws line charts and sparklines. A null value is a gap, and is never bridged by a line.
import { draw, make, say, set } from "./elements.js";
import { moment } from "./quantities.js";

const HEIGHT = 140;
const MARGIN = { top: 18, right: 4, bottom: 22, left: 54 };
const DAY_S = 86400;
const TICKS_S = [10, 30, 60, 120, 300, 900, 1800, 3600, 3 * 3600, 6 * 3600, 12 * 3600, DAY_S, 2 * DAY_S, 4 * DAY_S];
const MARKS_NAMED = 10;
const LABEL_WIDTH = 60;
const dayText = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const minuteText = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const secondText = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });

// The distance between at most five round values from 0 to `top`. Bytes are round in powers of two.
function tickStep(top, isBinary) {
  if (isBinary) return 2 ** Math.ceil(Math.log2(top / 4));
  const power = 10 ** Math.floor(Math.log10(top / 4));
  return [1, 2, 5, 10].map((factor) => factor * power).find((step) => step * 4 >= top);
}

// The segment of length 0 after each move makes a single value between two gaps a dot.
function pathOf(times, values, x, y) {
  return values.map((value, n) => {
    if (value === null) return "";
    const point = `${x(times[n]).toFixed(1)},${y(value).toFixed(1)}`;
    return (values[n - 1] ?? null) === null ? `M${point}h0` : `L${point}`;
  }).join("");
}

// Returns [time, label] of at most `count` times that are round in the local time zone.
function timeTicks(since, until, count) {
  const everyS = TICKS_S.find((length) => (until - since) / length <= count) ?? 7 * DAY_S;
  const offsetS = (at) => new Date(at * 1000).getTimezoneOffset() * 60;
  const ticks = [];
  for (let local = Math.ceil((since - offsetS(since)) / everyS) * everyS; local + offsetS(until) < until; local += everyS) {
    const at = local + offsetS(local + offsetS(local));
    ticks.push([at, (local % DAY_S === 0 ? dayText : everyS < 60 ? secondText : minuteText).format(at * 1000)]);
  }
  return ticks;
}

// A dashed line for each deployment. Close ones share a line, and the latest of them has the label.
function markElements(marks, x, right) {
  let free = Infinity;
  return [...Map.groupBy(marks.toReversed(), ({ at }) => Math.round(x(at) / 3)).values()].map((group) => {
    const [{ at, name }] = group;
    const middle = Math.min(x(at), right - LABEL_WIDTH / 2);
    const label = middle <= free ? draw("text", { x: middle, y: 10 }, name) : "";
    if (label) free = middle - LABEL_WIDTH;
    const title = draw("title", {}, group.slice(0, MARKS_NAMED).map((each) => `${each.subject} ${each.name}, ${moment(each.at)}: ${each.text}`.trim()).join("\n"));
    return draw("g", { class: "mark" }, title, draw("line", { x1: x(at), x2: x(at), y1: 13, y2: HEIGHT - MARGIN.bottom }), label);
  });
}

// Draws a response of `view/history`. `lines`: { field, label, look, isOptional }. `limit` is a field too.
// `least`: the lowest top of the axis, so that noise stays flat. `role`: the nodes that measure it.
export function lineChart({ title, lines, format, least, limit, limitOf, role = "cell", isBinary, hasBars, onSelect }) {
  const bottom = HEIGHT - MARGIN.bottom;
  const band = { y: MARGIN.top, height: bottom - MARGIN.top };
  const [content, cursor] = [draw("g"), draw("rect", { class: "cursor", ...band })];
  const svg = draw("svg", { height: HEIGHT, role: "img", "aria-label": title, tabindex: "0" }, cursor, content);
  const values = lines.map(() => make("b"));
  const keys = make("ul", { class: "keys" }, ...lines.map((line, n) => make("li", { class: line.look, hidden: "" }, `${line.label} `, values[n])));
  const time = make("span", { class: "time" });
  const element = make("figure", { class: "chart" }, make("figcaption", {}, make("h3", {}, title), time), keys, svg);
  let [data, showsLimit, right] = [null, false, 0];
  // The starts of two intervals: the one under the pointer or the arrow keys, and the other end of a selection.
  let [pointedAt, anchorAt] = [null, null];
  const x = (at) => MARGIN.left + (right - MARGIN.left) * Math.min(1, Math.max(0, at - data.since) / (data.until - data.since || 1));
  const extent = ({ since, until }) => ({ x: x(since), width: Math.max(1, x(until) - x(since)) });
  const selection = () => ({ since: Math.min(pointedAt, anchorAt ?? pointedAt), until: Math.max(pointedAt, anchorAt ?? pointedAt) + data.interval_s });

  function render() {
    if (!data || !svg.clientWidth) return;
    right = svg.clientWidth - MARGIN.right;
    const shown = lines.filter((line) => !line.isOptional || data.total[line.field]);
    lines.forEach((line, n) => (keys.children[n].hidden = !shown.includes(line)));
    const known = shown.flatMap((line) => data.series[line.field]).filter((value) => value !== null);
    const top = (showsLimit && data.series[limit]?.findLast(Boolean)) || 0;
    const highest = Math.max(least, top, ...known);
    const step = tickStep(highest, isBinary);
    const count = Math.ceil(highest / step);
    const y = (value) => bottom - (band.height * value) / (count * step);
    const level = (look, value, label) => draw("g", { class: look }, draw("line", { x1: MARGIN.left, x2: right, y1: y(value), y2: y(value) }), label);
    const middles = data.at.map((at) => (at + Math.min(data.until, at + data.interval_s)) / 2);
    const bars = (column) => column.map((value, n) => (value ? `M${x(middles[n])},${bottom}V${y(value)}` : "")).join("");
    content.replaceChildren(
      draw("g", { class: "gaps" }, ...data.gaps.filter(([each]) => each === role).map(([, since, until]) => draw("rect", { ...band, ...extent({ since, until }) }))),
      ...Array.from({ length: known.length ? count + 1 : 1 }, (_, n) => level("grid", n * step, draw("text", { x: MARGIN.left - 6, y: y(n * step) + 4 }, n ? format(n * step) : "0"))),
      ...timeTicks(data.since, data.until, (right - MARGIN.left) / LABEL_WIDTH).filter(([at]) => x(at) < right - 22).map(([at, label]) =>
        draw("g", { class: "times" }, draw("line", { x1: x(at), x2: x(at), y1: bottom, y2: bottom + 4 }), draw("text", { x: x(at), y: HEIGHT - 4 }, label))),
      ...markElements(data.marks, x, right),
      ...shown.toReversed().map(({ field, look }) => draw("path", { class: `line ${look}`, d: hasBars ? bars(data.series[field]) : pathOf(middles, data.series[field], x, y) })),
      top ? level("limit", top, draw("text", { x: MARGIN.left + 2, y: y(top) + 12 }, `limit ${format(top)} ${limitOf}`)) : "",
      known.length ? "" : draw("text", { class: "empty", x: (MARGIN.left + right) / 2, y: HEIGHT / 2 }, "no data"),
    );
    point(pointedAt, anchorAt);
  }

  // The legend has the values of this interval, or else those of the entire period.
  function point(at, anchor = null) {
    if (!data) return;
    const position = data.at.indexOf(at);
    [pointedAt, anchorAt] = position < 0 ? [null, null] : [at, anchor];
    lines.forEach(({ field }, n) => {
      const value = position < 0 ? data.total[field] : data.series[field][position];
      say(values[n], value === null ? "–" : format(value));
    });
    say(time, moment(pointedAt));
    for (const [name, value] of Object.entries(position < 0 ? { width: 0 } : extent(selection()))) set(cursor, name, value);
    const summary = [...keys.children].filter((key) => !key.hidden).map((key) => key.textContent).join(", ");
    set(svg, "aria-label", `${title}, ${time.textContent || "entire period"}: ${summary}`);
  }

  function choose() {
    if (pointedAt !== null) onSelect(selection());
    point(null);
  }

  function timeAt(event) {
    const position = event.clientX - svg.getBoundingClientRect().left;
    return data?.at.findLast((at) => x(at) <= position) ?? data?.at[0];
  }
  svg.addEventListener("pointerdown", (event) => {
    if (event.button) return;
    svg.setPointerCapture(event.pointerId);
    point(timeAt(event), timeAt(event));
  });
  svg.addEventListener("pointermove", (event) => point(timeAt(event), anchorAt));
  svg.addEventListener("pointerup", () => (anchorAt === null || anchorAt === pointedAt ? point(pointedAt) : choose()));
  svg.addEventListener("keydown", (event) => {
    if (event.key === "Enter" || !data) return choose();
    const { at } = data;
    const current = pointedAt === null ? at.length : at.indexOf(pointedAt);
    const next = { ArrowLeft: Math.max(0, current - 1), ArrowRight: Math.min(at.length - 1, current + 1), Home: 0, End: at.length - 1 }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    point(at[next], event.shiftKey ? (anchorAt ?? pointedAt) : null);
  });
  for (const name of ["pointerleave", "blur"]) svg.addEventListener(name, () => point(null));
  new ResizeObserver(render).observe(svg);
  return {
    element,
    update(latest, withLimit = true) {
      [data, showsLimit] = [latest, withLimit];
      render();
    },
  };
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
