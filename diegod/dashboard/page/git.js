// The parts of an app's page that show its Git connection, its deployments and its previews.
import { make } from "./elements.js";
import { ago, fieldList, linkTo, urlSpan } from "./layout.js";
import { liveTable } from "./table.js";

const LOOKS = { DEPLOYED: "good", RUNNING: "odd", WAITING: "odd", HELD: "odd", FAILED: "failed" };
const stateSpans = (state, failure) => [{ text: state.toLowerCase(), look: `state ${LOOKS[state] ?? "faint"}` }, failure && { text: failure, look: "detail" }];
const logColumn = { title: "Log", spans: (row) => [row.task && linkTo("task", row.task, "Log")] };

export const commitSpan = ({ id, subject, author }) => id && { text: id.slice(0, 7), about: [id, subject, author].join("\n"), look: "faint" };

export function gitPart() {
  const fields = fieldList((git) => Object.entries(git.fields).map(([name, text]) => [name, text && { text, look: name === "problem" && "state failed" }]), "Git");
  const deployments = liveTable("Deployments", [
    { title: "Commit", spans: (row) => [commitSpan(row.commit), row.commit.subject] },
    { title: "Author", text: (row) => row.commit.author },
    { title: "State", spans: (row) => stateSpans(row.state, row.failure) },
    { title: "Release", number: true, text: (row) => String(row.release || "") },
    { title: "Started", spans: (row) => [ago(row.started)] },
    logColumn,
  ], "No deployment has started yet.", 5);
  const previews = liveTable("Previews", [
    { title: "Branch", text: (row) => row.branch },
    { title: "State", spans: (row) => stateSpans(row.state, row.note) },
    { title: "URL", spans: (row) => [row.url && urlSpan(row.url)] },
    { title: "Expires", text: (row) => row.expires },
    logColumn,
  ]);
  const element = make("div", { hidden: "" }, fields.element, deployments.element, previews.element);
  return {
    element,
    update({ git }) {
      element.hidden = !git;
      if (!git) return;
      fields.update(git);
      deployments.update(git.deployments, (each) => each.number);
      previews.update(git.previews, (each) => `${each.branch} ${each.task}`);
    },
  };
}
