// The fields of a form. Each has an `element`, an `input`, and `read` for its value.
import { keep, make, say } from "./elements.js";
import { localText, offsetMs, offsetText } from "./local_times.js";
import { ownDomains } from "./session.js";

const DAY_MS = 86400000;
const zoned = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "long" });
const timeZone = zoned.resolvedOptions().timeZone;
export const zonedText = (at) => zoned.format(at * 1000);
export const periodText = (period) => period.map(zonedText).join(" to ");
let count = 0;

// `description` is an `ActionInput` of the server. A moment also has `periods`.
export function field(description, value = "") {
  if (description.items?.length) return itemFields(description);
  const { name, label, kind = "text", hint = "", is_optional: isOptional, choices = [] } = description;
  const id = `field-${++count}`;
  const common = { id, name, required: !isOptional && kind !== "lines" && "", "aria-describedby": `${id}-hint` };
  const typed = { ...common, autocomplete: "off", spellcheck: "false", autocapitalize: "off" };
  const isLong = ["lines", "list", "secret"].includes(kind); // an <input> replaces line breaks with spaces
  let input = make("input", { ...typed, type: { number: "number", moment: "datetime-local" }[kind] ?? "text", min: kind === "number" && 0 });
  if (isLong) input = make("textarea", { ...typed, rows: 3, class: kind });
  if (kind === "lines" || kind === "secret") input.addEventListener("keydown", submitOnEnter);
  if (kind === "choice") {
    const isOpen = !isOptional && !value && choices.length > 1 && choices[0][0] !== ""; // a wrong default must not be applied by accident
    setChoices((input = make("select", common)), [...(isOpen ? [["", "Choose…"]] : []), ...choices]);
  }
  if (value && kind !== "moment") input.value = value;
  const note = make("p", { class: "hint", id: `${id}-hint` }, hint);
  const element = make("div", { class: "field" }, make("label", { for: id }, label), input, note);
  const read = kind === "moment" ? momentReader(input, note, description.periods ?? [], value) : () => (isLong ? input.value : input.value.trim());
  return { element, input, read };
}

// A list that has a field for each of its items. It omits the empty ones.
function itemFields({ name, items }) {
  const fields = items.map((each) => field({ ...each, name: each.label }));
  const read = () => fields.filter((each) => each.read()).map((each) => `${each.input.name}=${each.read()}`).join("\n");
  return { element: make("div", {}, ...fields.map((each) => each.element)), input: { name }, read };
}

// A value rarely has several lines, so Enter works as it does in the other fields.
function submitOnEnter(event) {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  event.target.form.requestSubmit();
}

export const setChoices = (select, choices) => keep(select, choices, ([value]) => value, ([value, text]) => make("option", { value }, text), () => {});

export function domainField(initial) {
  const choices = ownDomains().map((each) => [each, each]);
  const hint = "A group of apps, databases and secrets. It is not a host name.";
  const made = field({ name: "domain", label: "Domain", kind: choices.length ? "choice" : "text", choices, hint }, initial);
  made.element.hidden = choices.length === 1;
  return made;
}

// When the clocks change, a local time occurs twice, or not at all.
function instantsOf(local) {
  const asUtc = Date.parse(`${local}Z`);
  const offsets = new Set([asUtc - DAY_MS, asUtc + DAY_MS].map(offsetMs));
  return [...offsets].map((offset) => asUtc - offset).filter((ms) => ms + offsetMs(ms) === asUtc);
}

// Returns a function that returns the time in RFC 3339. Until the user changes it, that is `initial`.
function momentReader(input, note, periods, initial) {
  const which = make("select", { "aria-label": "This time occurs twice, because the clocks changed", hidden: "" });
  let unchanged = initial;
  input.step = 1;
  input.after(which);
  note.append(make("span", {}, `Your time zone is ${timeZone}.`), ...periods.map((each) => make("span", { class: "period" }, `Restorable: ${periodText(each)}`)));
  const problem = make("span", { class: "state failed", role: "status" });
  note.append(problem);

  function check() {
    const ms = Date.parse(which.value && `${withSeconds()}${which.value}`);
    // The last period has no end, because a running server archives its newest writes first.
    const isRestorable = !periods.length || periods.some(([start, end], n) => ms >= Math.floor(start) * 1000 && (ms <= end * 1000 || n === periods.length - 1));
    const why = !which.length ? "This time does not exist, because the clocks changed." : !isRestorable && "This time is not in a restorable period.";
    say(problem, (input.value && why) || "");
    input.setCustomValidity(problem.textContent);
  }

  const withSeconds = () => `${input.value}:00`.slice(0, 19);
  function changed() {
    const instants = input.value ? instantsOf(withSeconds()) : [];
    unchanged = "";
    setChoices(which, instants.map((ms, n) => [offsetText(ms), `The ${n ? "second" : "first"} time: UTC${offsetText(ms)}`]));
    which.hidden = instants.length < 2;
    check();
  }

  input.value = initial ? localText(Date.parse(initial)) : periods.length ? localText(periods.at(-1)[1] * 1000) : "";
  if (!initial) changed();
  input.addEventListener("input", changed);
  which.addEventListener("change", check);
  return () => unchanged || (input.value && `${withSeconds()}${which.value}`);
}
