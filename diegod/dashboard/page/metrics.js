// The columns that show the live usage of LRPs and instances.
import { sparkline } from "./chart.js";
import { bytes, percent, rate } from "./quantities.js";

const MB = 1024 * 1024;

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
