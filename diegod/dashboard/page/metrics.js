// The charts of an LRP, and the columns that show their small form in lists.
import { lineChart, sparkline } from "./chart.js";
import { make, say } from "./elements.js";
import { bytes, milliseconds, percent, rate } from "./quantities.js";

const MB = 1024 * 1024;
const perInstance = (name) => [
  { field: `${name}_max`, label: "highest", look: "main" },
  { field: `${name}_mean`, label: "mean", look: "second" },
];

// `source`: the polled view `charts/GUID`.
export function lrpCharts(source) {
  const cpu = lineChart({ title: "CPU per instance", lines: perInstance("cpu"), format: percent, least: 4, nothing: "no data" });
  const memory = lineChart({
    title: "Memory per instance", lines: perInstance("memory"), format: bytes, least: 4 * MB, isBinary: true, nothing: "no data",
  });
  const requests = lineChart({
    title: "Requests", format: rate, least: 2, nothing: "no data",
    lines: [{ field: "requests", label: "all", look: "main" }, { field: "failed", label: "failed", look: "failed" }],
  });
  const response = lineChart({
    title: "Response time", lines: [{ field: "response_ms", label: "mean time to first byte", look: "main" }],
    format: milliseconds, least: 4, nothing: "no HTTP requests",
  });
  const note = make("p", { class: "scale" });
  const charts = make("div", { class: "charts" }, ...[cpu, memory, requests, response].map((chart) => chart.element));
  const element = make("section", {}, make("h2", {}, "Metrics"), charts, note);
  return {
    element,
    update() {
      const { data, error } = source;
      charts.hidden = !data;
      if (!data) return say(note, error ? `No metrics: ${error}` : "…");
      cpu.update(data.series, data.cpu_limit);
      memory.update(data.series, data.memory_limit);
      requests.update(data.series);
      response.update(data.series);
      const sources = data.from_containers ? `Requests: ${rate(data.from_outside)} through routers, ${rate(data.from_containers)} from containers.` : "";
      say(note, [error && `Not live: ${error}.`, ...data.problems.map((each) => `${each}.`), sources, "100% CPU is one core."].filter(Boolean).join(" "));
    },
  };
}

// `source`: the polled view `charts`. The values are the totals of all instances.
export function sparklineColumns(source, guidOf) {
  const column = (title, line) => ({
    title, number: true, optional: true, draw: (cell, row) => sparkline(cell, source.data?.lrps[guidOf(row)], line),
  });
  return [
    column("CPU", { field: "cpu_total", format: percent, least: 5 }),
    column("Memory", { field: "memory_total", format: bytes, least: 4 * MB }),
    column("Requests", { field: "requests", failedField: "failed", format: rate, least: 1 }),
  ];
}

// `source`: the polled view `charts/GUID`.
export function usageColumns(source) {
  const column = (title, field, format) => ({
    title, number: true, optional: true,
    spans(row) {
      const value = source.data?.instances[`${row.name} ${row.cell}`]?.[field] ?? null;
      return [value !== null && format(value)];
    },
  });
  return [column("CPU", "cpu", percent), column("Memory", "memory", bytes)];
}
