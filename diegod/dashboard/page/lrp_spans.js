// The short texts by which other pages refer to an LRP. `card` may be undefined: it arrives separately.
import { linkTo } from "./layout.js";
import { counted } from "./quantities.js";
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
  if (crash) return { text: `${counted(crash.count, "crash", "crashes")}: ${crash.reason}`, look: "state failed" };
  return [card?.others, card?.note].filter(Boolean).join(", ");
}
