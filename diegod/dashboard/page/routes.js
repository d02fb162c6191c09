// The pages for routes and certificates, and the routers' state.
import { make, say } from "./elements.js";
import { commandList, detailPage, fieldList, filterBox, heading, linkTo, page } from "./layout.js";
import { canarySpan, lrpSpan, runningSpan } from "./lrp_spans.js";
import { polled } from "./polling.js";
import { counted, expiry, moment, since, until } from "./quantities.js";
import { all } from "./store.js";
import { liveTable } from "./table.js";

const TABS = [["Routes", "#/routes"], ["Certificates", "#/certificates"], ["Routers", "#/routers"]];
const EMBEDDED_ROWS_MAX = 10;
const HOSTS_MAX = 4;
const looks = { valid: "good", pending: "odd", expiring: "odd" };

export const routeSource = () => polled("view/routes");
export const siteSpan = (route) => ({ text: route.name, link: route.url, about: route.url ? `Open ${route.url}` : route.name });
const stateSpan = (certificate) => ({ text: certificate.state, look: `state ${looks[certificate.state] ?? "failed"}` });
const expirySpan = ({ expires }) => expires && { text: expiry(expires), about: moment(expires) };
const problemSpan = (text) => text && { text, look: "state failed line" };
const maintenanceSpan = (route) => route.maintenance && { text: "maintenance", look: "tag odd" };

export function certificateOf({ data }, route) {
  data.byKey ??= new Map(data.certificates.map((each) => [each.key, each]));
  return data.byKey.get(route.certificate);
}

function routesOf({ data }, guid) {
  if (!data) return [];
  data.byLrp ??= Map.groupBy(data.routes, (route) => route.lrp);
  return data.byLrp.get(guid) ?? [];
}

// The shortest route of some LRPs as a link, and the number of the others.
// An automatic host name is used only if no other route has a link.
export function routeSpans(source, guids) {
  const every = guids.flatMap((guid) => routesOf(source, guid));
  const routes = every.some((route) => route.url && !route.automatic) ? every.filter((route) => !route.automatic) : every;
  const [first, ...others] = routes.toSorted((a, b) => !a.url - !b.url || a.name.length - b.name.length);
  if (!first) return [];
  const query = new URLSearchParams({ q: guids.length === 1 ? guids[0] : first.domain });
  return [{ ...siteSpan(first), look: "clipped" }, others.length && { text: `+${others.length}`, about: "All routes", link: `#/routes?${query}` }];
}

export function certificateSpans(certificate) {
  if (!certificate) return [];
  const isDated = ["valid", "expiring", "expired"].includes(certificate.state);
  const text = isDated ? expiry(certificate.expires) : certificate.state;
  const look = certificate.state === "valid" ? null : stateSpan(certificate).look;
  return [
    { ...linkTo("certificate", certificate.name, text), look, about: certificate.issuer },
    isDated && certificate.error && { text: "renewal failed", look: "tag bad" },
  ];
}

function routeColumns(source, hasLrp) {
  const lrpColumns = [
    { title: "LRP", spans: (row) => [{ ...lrpSpan(row.lrp), look: "clipped", about: row.lrp }] },
    { title: "Running", spans: (row) => [runningSpan(all("lrp").get(row.lrp)), canarySpan(all("lrp").get(row.lrp))] },
  ];
  return [
    { title: "Route", spans: (row) => [siteSpan(row), maintenanceSpan(row)] },
    ...(hasLrp ? lrpColumns : []),
    { title: "Port", phone: "none", text: (row) => String(row.port) },
    { title: "Certificate", optional: true, spans: (row) => certificateSpans(certificateOf(source, row)) },
    { title: "Options", optional: true, spans: (row) => row.tags.map((text) => ({ text, look: "tag" })) },
    { title: "Problem", phone: "line", optional: true, spans: (row) => row.problems.map(problemSpan) },
    { title: "", number: true, spans: (row) => [{ ...linkTo("route", row.name, "Details"), about: `Details of ${row.name}` }] },
  ];
}

// The routes for which `isMeant` is true, on the page of something else. It is hidden while empty.
export function routeTable(source, isMeant, hasLrp = true) {
  const table = liveTable("Routes", routeColumns(source, hasLrp), null, EMBEDDED_ROWS_MAX);
  return {
    element: table.element,
    update: (row) => table.update((source.data?.routes ?? []).filter((route) => isMeant(route, row)), (route) => route.name),
  };
}

// One of the three tabs. `textsOf` returns what the filter searches in a row.
function listPage(source, kind, columns, nothing, textsOf) {
  const filter = filterBox(`Filter ${kind}s`);
  const title = `${kind[0].toUpperCase()}${kind.slice(1)}s`;
  const table = liveTable(title, columns, nothing);
  const [counts, notes] = [make("p", { class: "counts" }), make("p", { class: "error-note", hidden: "" })];
  return page([source], heading("Ingress", TABS, filter.element), notes, counts, {
    element: table.element,
    update() {
      if (!source.data) return;
      const rows = source.data[`${kind}s`];
      const shown = rows.filter((row) => filter.matches(...textsOf(row)));
      say(notes, source.data.note);
      notes.hidden = !source.data.note;
      say(counts, `${filter.isActive() ? `${shown.length} of ` : ""}${counted(rows.length, kind)}`);
      counts.hidden = rows.length === 0;
      table.update(shown, (row) => row.key ?? row.name, rows.length > 0);
    },
  });
}

export function routesPage() {
  const source = routeSource();
  const nothing = ["No routes. To route a host name to an LRP, run:", "diegod lrp update web --route web.example.com"];
  return listPage(source, "route", routeColumns(source, true), nothing, (row) => [
    row.name, row.lrp, row.domain, row.maintenance ? "maintenance" : "", certificateOf(source, row)?.state, ...row.tags, ...row.problems,
  ]);
}

function hostSpans({ hostnames }) {
  const more = hostnames.length - HOSTS_MAX;
  return [...hostnames.slice(0, HOSTS_MAX).map((text) => ({ text, look: "line" })), more > 0 && { text: `${more} more`, look: "detail" }];
}

export function certificatesPage() {
  const columns = [
    { title: "Certificate", spans: (row) => [linkTo("certificate", row.name)] },
    { title: "State", spans: (row) => [stateSpan(row)] },
    { title: "Expiry", spans: (row) => [expirySpan(row)] },
    { title: "Issuer", text: (row) => row.issuer },
    { title: "Source", text: (row) => row.source },
    { title: "Host names", spans: hostSpans },
    { title: "Last error", optional: true, spans: (row) => [problemSpan(row.error)] },
  ];
  const nothing = ["No certificates. For automatic HTTPS, set email under [router.acme] on each router. For details, run:", "diegod route --help"];
  return listPage(routeSource(), "certificate", columns, nothing, (row) => [row.name, row.state, row.issuer, row.error, ...row.hostnames]);
}

export function routersPage() {
  const state = (row) => (row.is_reporting
    ? [{ text: "connected", look: "state good" }]
    : [{ text: row.reported ? `no report for ${since(row.reported)}` : "no report", look: "state failed" }]);
  const columns = [
    { title: "Router", text: (row) => row.name },
    { title: "State", spans: state },
    { title: "HTTP port", number: true, text: (row) => String(row.http_port || "") },
    { title: "HTTPS port", number: true, text: (row) => String(row.https_port || "") },
    { title: "Automatic host names", optional: true, text: (row) => row.domain && `NAME.${row.domain}` },
    { title: "ACME server", optional: true, text: (row) => row.acme_server },
    { title: "Version", text: (row) => row.version },
    { title: "Problems", optional: true, spans: (row) => row.problems.map(problemSpan) },
  ];
  const nothing = ["No router has reported. To start one on a machine of the cluster, run:", "diegod --role=router"];
  return listPage(routeSource(), "router", columns, nothing, (row) => [row.name, ...row.problems]);
}

const certificateFields = (certificate) => [
  ["state", stateSpan(certificate)],
  ["issuer", certificate.issuer],
  ["expiry", certificate.expires && `${moment(certificate.expires)} (${expiry(certificate.expires)})`],
  ["last error", problemSpan(certificate.error)],
  [certificate.expires ? "next renewal" : "next attempt", until(certificate.next_attempt)],
];

const maintenanceSpans = (entry) => [
  { text: `on for ${since(entry.since)}, set by ${entry.by}`, look: "state odd" },
  { text: `The routers respond with status 503${entry.allow_from.length ? `, except to ${entry.allow_from.join(", ")}` : ""}.`, look: "detail" },
];

export function routePage(name) {
  const source = routeSource();
  const about = fieldList((route) => [
    ["address", route.url && { text: route.url, link: route.url }],
    ["LRP", [lrpSpan(route.lrp), runningSpan(all("lrp").get(route.lrp)), canarySpan(all("lrp").get(route.lrp))]],
    ["container port", String(route.port)],
    ["domain", route.domain],
    ["origin", route.automatic && "an automatic host name in the routers' domain"],
    ["maintenance", route.maintenance && maintenanceSpans(route.maintenance)],
    ["problems", route.problems.map(problemSpan)],
  ]);
  const options = fieldList((route) => route.options, "Options");
  const certificate = fieldList((route) => {
    const found = certificateOf(source, route);
    return found ? [["name", linkTo("certificate", found.name)], ...certificateFields(found)] : [];
  }, "Certificate");
  const find = () => source.data.routes.find((route) => route.name === name);
  return detailPage("route", name, [source], find, about, options, certificate, commandList());
}

// Several certificates have one name if the routers have different files, or files for several key types.
export function certificatePage(name) {
  const source = routeSource();
  const named = () => source.data.certificates.filter((each) => each.name === name);
  const about = fieldList(() => named().flatMap((each) => [
    ...certificateFields(each),
    ["source", each.source],
    ["host names", each.hostnames.join(", ")],
    ["key type", each.key_type],
    ["SHA-256", each.fingerprint],
    ["routers", each.routers.map((text) => ({ text, link: "#/routers" }))],
  ]));
  const routes = routeTable(source, (route) => certificateOf(source, route)?.name === name);
  return detailPage("certificate", name, [source], () => named()[0], about, routes);
}
