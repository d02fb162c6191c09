// The short texts by which other pages refer to an LRP. `card` may be undefined: it arrives separately.
import { linkTo } from "./layout.js";
import { counted, moment, since } from "./quantities.js";
import { all } from "./store.js";

export const lrpSpan = (guid) => linkTo("lrp", guid, all("lrp").get(guid)?.label ?? guid);

export const runningSpan = (card) => card && { text: card.running, about: "running instances", look: card.is_failing ? "state failed" : null };

export function canarySpan(card) {
  if (!card?.canaries) return null;
  const { count, share } = card.canaries;
  return { text: `canary ${share}%`, look: "tag canary", about: `${counted(count, "canary", "canaries")} with ${share}% of the requests` };
}

// A crash comes first, because the other notes repeat it or follow from it.
export function noteSpan(card) {
  const crash = card?.crashes.find((each) => each.is_current);
  if (crash) return { text: [counted(crash.count, "crash", "crashes"), crash.reason].filter(Boolean).join(": "), look: "state failed" };
  if (card?.is_failing && card.cause) return { text: card.cause, look: "state failed" };
  return [card?.others, card?.note].filter(Boolean).join(", ");
}

const LOOKS = { pending: "odd", starting: "odd", running: "good", completed: "faint", exited: "faint", stopped: "faint", removed: "faint", "not deployed": "faint" };
export const stateSpan = (state) => ({ text: state, look: `state dot ${LOOKS[state] ?? "failed"}` });
// A failure is 0.
export const stateOrder = (state) => Object.keys(LOOKS).indexOf(state) + 1;
export const worstState = (states) => states.filter(Boolean).toSorted((a, b) => stateOrder(a) - stateOrder(b))[0];

export const failingFirst = (rows, stateOf) => rows.toSorted((a, b) => Math.min(stateOrder(stateOf(a)), 1) - Math.min(stateOrder(stateOf(b)), 1) || a.name.localeCompare(b.name));

export function deployedSpan(cards) {
  const at = Math.max(0, ...cards.map((card) => card?.deployed ?? 0));
  return at > 0 && { text: `${since(at)} ago`, about: moment(at) };
}
