// The live parts of the pages of an LRP and an instance: links, crashes, instances, routes and volumes.
import { fillSpans, keep, make, say, set } from "./elements.js";
import { fieldList, linkTo, page } from "./layout.js";
import * as lists from "./lists.js";
import { canarySpan, lrpSpan } from "./lrp_spans.js";
import { CHARTS_MS, polled } from "./polling.js";
import { projectSource } from "./projects.js";
import { counted } from "./quantities.js";
import { routeSource, routeSpans, routeTable } from "./routes.js";
import { all } from "./store.js";
import { volumeSource, volumeTable } from "./volumes.js";

export function crashList(guid) {
  const element = make("ul", { class: "crashes", "aria-label": "Crashes" });
  const newLine = () => make("li", {}, make("strong"), make("span", { class: "reason" }), make("span", { class: "spans" }));
  function fill(line, crash) {
    const [count, reason, instances] = line.children;
    set(line, "class", crash.is_current && "serious");
    say(count, counted(crash.count, ...(crash.is_current ? ["crash", "crashes"] : ["earlier crash", "earlier crashes"])));
    say(reason, crash.reason);
    fillSpans(instances, [...crash.instances.map((name) => linkTo("lrp", name)), crash.more && `and ${crash.more} more`]);
  }
  return { element, update: () => keep(element, all("lrp").get(guid)?.crashes ?? [], (crash) => crash.instances[0], newLine, fill) };
}

export function lrpParts(guid) {
  const charts = polled(`view/charts/${encodeURIComponent(guid)}`, CHARTS_MS);
  const [routes, volumes, projects] = [routeSource(), volumeSource(), projectSource()];
  const related = fieldList(() => {
    const card = all("lrp").get(guid);
    const project = projects.data?.projects.find((each) => each.services.some((service) => service.lrp === guid));
    return [
      ["canaries", card?.canaries && `${canarySpan(card).about}, in version ${card.version}`],
      ["app", card?.app && linkTo("app", `${card.domain}/${card.app}`, `${card.app} (its page has the actions)`)],
      ["project", project && linkTo("project", project.name)],
      ["address", routeSpans(routes, [guid])],
    ];
  });
  return page(
    [routes, volumes, projects], { ...related, close: charts.close },
    lists.instancesOfLrp(guid, charts),
    routeTable(routes, (route) => route.lrp === guid, false),
    volumeTable(volumes, (volume) => volume.lrps.includes(guid)),
  );
}

export function instanceLinks(name) {
  const card = () => [...all("instance").values()].find((each) => each.name === name);
  return fieldList(() => [
    ["LRP", [lrpSpan(name.split("/")[0]), card()?.canary && canarySpan(all("lrp").get(card().lrp))]],
    ["cell", card()?.cell && linkTo("cell", card().cell)],
  ]);
}
