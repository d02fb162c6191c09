// The charts of the last 14 days, with the restarts. Selecting a period shows its logs.
import { lineChart } from "./chart.js";
import { button, keep, make, say, set } from "./elements.js";
import { linkTo } from "./layout.js";
import { withLocalTimes } from "./local_times.js";
import { polled } from "./polling.js";
import { bytes, counted, milliseconds, moment, now, percent, rate } from "./quantities.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";

const MB = 1024 * 1024;
const DAY_S = 86400;
const RANGES = [["15m", 900], ["1h", 3600], ["6h", 6 * 3600], ["24h", DAY_S], ["7d", 7 * DAY_S], ["14d", 14 * DAY_S]];
const POLL_MS = 10000;
const RESTARTS_SHOWN = 5;
const [BEFORE_RESTART_S, AFTER_RESTART_S] = [120, 1];

const line = (field, label, look = "main", isOptional = false) => ({ field, label, look, isOptional });
const usageCharts = (mean, peak) => [
  { title: "CPU", format: percent, least: 4, limit: "cpu_limit_percent", lines: [line("cpu_percent", mean), line("cpu_peak_percent", peak, "second")] },
  { title: "Memory", format: bytes, least: 4 * MB, isBinary: true, limit: "memory_limit_bytes", lines: [line("memory_bytes", mean), line("memory_peak_bytes", peak, "second")] },
];
const OF_MACHINE = [
  ...usageCharts("mean", "peak"),
  { title: "Disk", format: bytes, least: 4 * MB, isBinary: true, limit: "disk_limit_bytes", lines: [line("disk_bytes", "used")] },
];
const OF_SERVICES = [
  { title: "Requests", role: "router", format: rate, least: 0.04, lines: [line("requests_per_second", "mean"), line("connections_per_second", "connections from containers", "second", true)] },
  { title: "Errors", role: "router", format: percent, least: 4, lines: [line("error_percent", "5xx", "failed")] },
  { title: "Response time", role: "router", format: milliseconds, least: 4, lines: [line("response_median_ms", "median"), line("response_p95_ms", "95th percentile", "second")] },
  ...usageCharts("total", "highest instance"),
  { title: "Restarts", format: String, least: 4, hasBars: true, lines: [line("restarts", "count", "failed")] },
];

// `servicesOf(row)` returns [name, guid] of each LRP. `logs` is the `logPart` of the page, if any.
export function historyPart(kind, ref, servicesOf = () => [], logs = null) {
  const charts = (kind === "cell" ? OF_MACHINE : OF_SERVICES).map((each) => lineChart({ ...each, limitOf: kind === "cell" ? "" : "per instance", onSelect: select }));
  const [address, query = ""] = location.hash.split("?");
  const buttons = RANGES.map(([title, lengthS]) => button(title, () => {
    rangeS = lengthS;
    history.replaceState(null, "", `${address}?since=${title}`);
    select(null);
  }));
  const choice = make("select", { "aria-label": "Service", hidden: "" });
  const notice = make("p", { class: "error-note", role: "status", hidden: "" });
  const caption = make("p", { class: "scale" });
  const restarts = liveTable("Restarts", [
    { title: "Time", text: (row) => moment(row.at) },
    { title: "Instance", spans: (row) => [linkTo("lrp", row.subject)] },
    { title: "Cause", text: (row) => `${row.name}: ${row.text}` },
    { title: "Cell", optional: true, text: (row) => row.cell },
    { title: "", number: true, draw: (cell, row) => cell.firstChild ?? cell.append(button("Show logs", () => showRestart(row))) },
  ], "", RESTARTS_SHOWN);
  const element = make(
    "section", { class: "history", "aria-label": "History" },
    make("div", { class: "heading" }, make("h2", {}, "History"), choice, make("div", { class: "actions" }, ...buttons)),
    notice, make("div", { class: "charts" }, ...charts.map((chart) => chart.element)), caption, make("div", {}, restarts.element),
  );
  let rangeS = new Map(RANGES).get(new URLSearchParams(query).get("since"));
  let [period, services, path, source, shown] = [null, [], "", null, null];

  function select(chosen) {
    if (chosen || period) logs?.showPeriod(chosen);
    period = chosen;
    refresh();
  }

  function showRestart({ at }) {
    select({ since: Math.floor(at) - BEFORE_RESTART_S, until: Math.ceil(at) + AFTER_RESTART_S });
    logs?.element.scrollIntoView({ block: "nearest" });
  }

  function refresh() {
    const wanted = `view/history/${period ? `${period.since}-${period.until}` : rangeS}/${choice.value ? `lrp/${choice.value}` : `${kind}/${ref}`}`;
    if (wanted !== path) {
      source?.close();
      [path, source] = [wanted, polled(wanted, POLL_MS)];
    }
    const { data, error } = source;
    buttons.forEach((each, n) => set(each, "aria-pressed", String(!period && RANGES[n][1] === rangeS)));
    set(element, "aria-busy", !data && "true");
    const notices = data?.notices.length ? `The shaded periods are incomplete: ${withLocalTimes(data.notices.join("; "))}.` : "";
    say(notice, error ? `The history could not be updated: ${error}` : notices);
    notice.hidden = !notice.textContent;
    if (!data || data === shown) return;
    shown = data;
    for (const chart of charts) chart.update(data, Boolean(choice.value) || services.length <= 1);
    restarts.update(data.restarts, (row) => `${row.at} ${row.subject}`);
    const { requests, errors } = data.total;
    const counts = requests === null ? "" : `: ${counted(requests, "request")}, ${counted(errors, "error")}`;
    say(caption, `${moment(data.since)} to ${moment(data.until)}${counts}. 100% CPU is one core. Drag across a chart to zoom in${logs ? ", and to see the logs of that period" : ""}.`);
  }

  choice.addEventListener("change", refresh);
  logs?.element.addEventListener("periodcleared", () => {
    period = null;
    refresh();
  });
  return {
    element,
    update(row) {
      services = servicesOf(row);
      const created = services.map(([, guid]) => all("lrp").get(guid)?.created).filter(Boolean);
      element.hidden = kind !== "cell" && !created.length;
      if (element.hidden) return;
      const ageS = created.length ? now() - Math.min(...created) : DAY_S;
      rangeS ||= RANGES.find(([, lengthS]) => lengthS >= Math.min(ageS, DAY_S))[1];
      keep(choice, [["all", ""], ...services], ([, guid]) => guid, ([name, guid]) => make("option", { value: guid }, name), () => {});
      choice.hidden = services.length <= 1;
      refresh();
    },
    close: () => source?.close(),
  };
}
