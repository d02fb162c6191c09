// Shows the cluster's problems. The BBS leader decides what is one, and how serious it is.
import { command, keep, make, say, set } from "./elements.js";
import { withLocalTimes } from "./local_times.js";
import { moment, since } from "./quantities.js";

// The problems that affect the record at this address. An app's tabs follow its name.
export function problemsOf(problems, address) {
  const own = address.startsWith("app/") ? address.split("/").slice(0, 3).join("/") : address;
  return problems.filter((each) => each.pages.includes(own));
}

export function fillProblems(list, problems) {
  const alike = Map.groupBy(problems, (each) => `${each.page} ${each.about} ${each.command}`);
  const keys = new Map([...alike].flatMap(([key, group]) => group.map((each, place) => [each, `${place} ${key}`])));
  keep(list, problems, (each) => keys.get(each), newProblem, fillProblem);
}

function newProblem(problem) {
  const link = `#/${problem.page.split("/").map(encodeURIComponent).join("/")}`;
  const about = make("strong", {}, make("a", { href: link }, problem.about));
  const lines = make("pre", { "aria-label": `Last log lines of ${problem.about}`, tabindex: "0" });
  const next = problem.command ? [command(problem.command)] : [];
  return make("li", {}, about, make("span"), make("time", { class: "faint" }), ...next, lines);
}

function fillProblem(item, problem) {
  const [, text, age] = item.children;
  set(item, "class", problem.serious && "serious");
  say(text, withLocalTimes(problem.text));
  say(age, problem.since ? `for ${since(problem.since)}` : "");
  set(age, "title", moment(problem.since) || null);
  say(item.lastChild, problem.lines.join("\n"));
  item.lastChild.hidden = !problem.lines.length;
}
