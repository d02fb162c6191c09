// The buttons that change the cluster, and the dialog that confirms an action and shows its progress.
import { command, keep, make, say, set } from "./elements.js";
import { domainField, field } from "./inputs.js";
import { withLocalTimes } from "./local_times.js";
import { runAction } from "./server.js";

const LOST = "The connection was lost. The action may have continued: check the page before you repeat it.";
const RESULTS = { done: ["Done.", "good"], unchanged: ["Nothing was changed.", "odd"] };

// `titleOf` shortens the title, for a button in a table. An offer's `prepare` returns it with further values,
// or with an `error` if it cannot run.
export function fillActions(parent, offers = [], titleOf = (offer) => offer.title) {
  const newButton = () => {
    const button = make("button", { type: "button", "aria-haspopup": "dialog" });
    button.addEventListener("click", async () => openDialog(await (button.offer.prepare?.() ?? button.offer)));
    return button;
  };
  keep(parent, offers, (offer) => `${offer.action} ${offer.name} ${offer.title}`, newButton, (button, offer) => {
    button.offer = offer;
    say(button, titleOf(offer));
    set(button, "aria-label", titleOf(offer) !== offer.title && offer.title);
  });
}

// `offersOf(row)` returns the offers.
export function actionBar(offersOf = (row) => row?.actions, label = "Actions") {
  const element = make("div", { class: "actions", role: "group", "aria-label": label });
  return { element, update: (row) => fillActions(element, offersOf(row)) };
}

// The first word of a title is enough next to the name of its row.
export const actionColumn = (titleOf = (offer) => offer.title.split(" ")[0]) => ({
  title: "", number: true, optional: true, draw: (cell, row) => fillActions(cell, row.actions, titleOf),
});

// An offer without a name creates a record, so it also asks for the domain. `onDone` gets the values.
export function openDialog(offer, onDone = null) {
  const title = offer.name ? `${offer.name}: ${offer.title}` : offer.title;
  const fields = offer.inputs.map((each) => field({ ...each, periods: offer.periods }, offer.values[each.name]));
  const domain = offer.domain && !offer.name && !onDone ? domainField(offer.domain) : null;
  const question = make("div", {}, ...[...fields, domain].map((each) => each?.element ?? ""), make("p", {}, withLocalTimes(offer.warning)));
  const equivalent = make("p", { class: "equivalent" }, command(offer.command));
  const progress = make("pre", { class: "output", role: "log", "aria-label": "Progress", tabindex: "0", hidden: "" });
  const result = make("p", { class: "result", role: "status" });
  const confirm = make("button", { class: "primary" }, offer.title);
  const replace = make("button", { type: "button", class: "primary", hidden: "" }, offer.answer);
  const next = make("a", { class: "button primary", hidden: "" });
  const close = make("button", { type: "button", autofocus: !fields.length && "" }, "Back");
  const form = make("form", {}, make("h2", {}, title), question, equivalent, progress, result, make("div", { class: "actions" }, confirm, replace, next, close));
  const dialog = make("dialog", { "aria-label": title }, form);
  const reminder = reminderOf(dialog, title);
  const opener = document.activeElement;
  let isRunning = false;
  let values = {};

  function show(text, look) {
    say(result, withLocalTimes(text));
    set(result, "class", `result state ${look}`);
    reminder.show(text, look);
  }

  function receive(event) {
    if (event.command) equivalent.replaceChildren(command(event.command));
    const texts = [event.text ?? "", ...(event.details ?? [])].map(withLocalTimes);
    for (const line of [event.output, ...texts].filter(Boolean)) {
      progress.hidden = false;
      progress.append(`${line}\n`);
      progress.scrollTop = progress.scrollHeight;
    }
    if (!event.result) return;
    isRunning = false;
    if (event.result === "unknown") return show(LOST, "odd");
    if (event.result === "unconfirmed") {
      question.hidden = replace.hidden = false;
      return show(event.question, "odd");
    }
    show(...(event.error ? [`Failed: ${event.error}`, "failed"] : RESULTS[event.result]));
    document.dispatchEvent(new Event("actiondone"));
    if (event.error) question.hidden = confirm.hidden = !fields.length; // the user can correct the values
    else finish(event.opens);
  }

  function finish(opens) {
    question.remove(); // it can have a secret
    if (onDone) return onDone(values);
    if (!opens) return;
    [next.hidden, next.href] = [false, `#/${opens}`];
    say(next, `Open ${opens.split("/").at(-1)}`);
  }

  function run(isConfirmed = false) {
    values = { ...offer.values, ...Object.fromEntries(fields.map((each) => [each.input.name, each.read()])) };
    question.hidden = confirm.hidden = replace.hidden = progress.hidden = isRunning = true;
    progress.replaceChildren();
    say(close, "Close");
    close.focus();
    show("In progress. It continues if you close this.", "odd");
    runAction({ action: offer.action, name: offer.name, domain: domain?.read() ?? offer.domain, values, is_confirmed: isConfirmed }, receive);
  }

  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (!confirm.hidden) run();
  });
  replace.addEventListener("click", () => run(true));
  form.addEventListener("input", () => {
    if (replace.hidden) return;
    [confirm.hidden, replace.hidden] = [false, true]; // the question was about other values
    show("", "odd");
  });
  for (const each of [close, next]) each.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => {
    if (isRunning) document.getElementById("activity").append(reminder.element);
    else dialog.remove();
    // The action may have removed its own button.
    if (!opener.isConnected || !opener.checkVisibility()) document.getElementById("main").focus({ preventScroll: true });
  });
  document.body.append(dialog);
  if (offer.error) {
    for (const each of [question, equivalent, confirm]) each.remove();
    show(offer.error, "failed");
  }
  dialog.showModal();
  if (!offer.error && !offer.warning && !fields.length) run();
}

// The line above the page for an action whose dialog was closed before it had finished.
function reminderOf(dialog, title) {
  const [state, button] = [make("span"), make("button", { type: "button" }, "Show")];
  const element = make("li", {}, make("strong", {}, title), state, button);
  button.addEventListener("click", () => {
    element.remove();
    dialog.showModal();
  });
  return {
    element,
    show(text, look) {
      say(state, text.split(". ")[0]);
      set(state, "class", `state ${look}`);
    },
  };
}
