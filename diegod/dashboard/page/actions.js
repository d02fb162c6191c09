// The buttons that change the cluster, and the dialog that confirms an action and shows its progress.
import { command, keep, make, say, set } from "./elements.js";
import { post, read } from "./server.js";

const LOST = "The connection was lost. The action may have continued: check the page before you repeat it.";

// `titleOf` shortens the title, for a button in a table.
export function fillActions(parent, offers = [], titleOf = (offer) => offer.title) {
  const newButton = () => {
    const button = make("button", { type: "button", "aria-haspopup": "dialog" });
    button.addEventListener("click", () => openDialog(button.offer));
    return button;
  };
  keep(parent, offers, (offer) => `${offer.action} ${offer.name} ${offer.title}`, newButton, (button, offer) => {
    button.offer = offer;
    say(button, titleOf(offer));
    set(button, "aria-label", titleOf(offer) !== offer.title && offer.title);
  });
}

export function actionBar() {
  const element = make("div", { class: "actions", role: "group", "aria-label": "Actions" });
  return { element, update: (row) => fillActions(element, row?.actions) };
}

function openDialog(offer) {
  const title = offer.name ? `${offer.name}: ${offer.title}` : offer.title;
  const inputs = offer.inputs.map((each) => inputOf(each, offer.values[each.name]));
  const question = make("div", {}, ...inputs.map((each) => each.parentElement), make("p", {}, offer.warning));
  const equivalent = make("p", { class: "equivalent" }, command(offer.command));
  const progress = make("pre", { class: "output", role: "log", "aria-label": "Progress", tabindex: "0", hidden: "" });
  const result = make("p", { class: "result", role: "status" });
  const confirm = make("button", { class: "primary" }, offer.title);
  const close = make("button", { type: "button", autofocus: !inputs.length && "" }, "Back");
  const form = make("form", {}, make("h2", {}, title), question, equivalent, progress, result, make("div", { class: "actions" }, confirm, close));
  const dialog = make("dialog", { "aria-label": title }, form);
  const reminder = reminderOf(dialog, title);
  let isRunning = false;

  function show(text, look) {
    say(result, text);
    set(result, "class", `result state ${look}`);
    reminder.show(text, look);
  }

  function receive(event) {
    if (event.command) equivalent.replaceChildren(command(event.command));
    for (const line of [event.text, ...(event.details ?? [])].filter(Boolean)) {
      progress.hidden = false;
      progress.append(`${line}\n`);
      progress.scrollTop = progress.scrollHeight;
    }
    if (!event.result && !event.error) return;
    isRunning = false;
    show(event.error ? `Failed: ${event.error}` : "Done.", event.error ? "failed" : "good");
  }

  async function run() {
    const values = { ...offer.values, ...Object.fromEntries(inputs.map((each) => [each.name, each.value])) };
    [question.hidden, confirm.hidden, isRunning] = [true, true, true];
    say(close, "Close");
    close.focus();
    show("In progress. It continues if you close this.", "odd");
    await readEvents(post("action", { action: offer.action, name: offer.name, domain: offer.domain, values }), receive);
    if (isRunning) show(LOST, "odd");
    isRunning = false;
  }

  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (!confirm.hidden) run();
  });
  close.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => (isRunning ? document.getElementById("activity").append(reminder.element) : dialog.remove()));
  document.body.append(dialog);
  dialog.showModal();
  if (!offer.warning && !inputs.length) run();
}

// The value of a variable can be empty, or have line breaks, which an <input> replaces with spaces.
function inputOf({ name, label, is_number: isNumber }, value = "") {
  const common = { name, autocomplete: "off", spellcheck: "false", autocapitalize: "off" };
  const input = name === "value"
    ? make("textarea", { ...common, rows: 4 }, value)
    : make("input", { ...common, value, required: "", ...(isNumber ? { type: "number", min: 0 } : { type: "text" }) });
  make("label", {}, label, input);
  return input;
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

// EventSource cannot send a POST.
async function readEvents(pending, receive) {
  try {
    const response = await pending;
    if (!response.ok) return receive(await read(response));
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      const complete = (rest + part.value).split("\n\n");
      rest = complete.pop();
      for (const each of complete) receive(JSON.parse(each.slice("data: ".length)));
    }
  } catch {
    // The caller reports that there was no result.
  }
}
