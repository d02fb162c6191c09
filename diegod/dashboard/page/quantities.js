// Formats times and amounts in the same way as the commands.

let aheadS = 0; // of this browser's clock, the server's

export function setClock(nowS) {
  aheadS = nowS - Date.now() / 1000;
}

export const now = () => Date.now() / 1000 + aheadS;

function length(seconds) {
  for (const [unitS, unit] of [[86400, "d"], [3600, "h"], [60, "m"]]) {
    if (seconds >= unitS) return `${Math.floor(seconds / unitS)}${unit}`;
  }
  return `${Math.max(0, Math.floor(seconds))}s`;
}

export const since = (at) => (at ? length(now() - at) : "");

export function until(at) {
  if (!at) return "";
  return at > now() ? `in ${length(at - now())}` : "due";
}

export const expiry = (at) => (at > now() ? `expires in ${length(at - now())}` : `expired ${length(now() - at)} ago`);

const inFull = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
export const moment = (at) => (at ? inFull.format(at * 1000) : "");

export const amount = (mb) => (mb < 10000 ? `${mb} MB` : `${(mb / 1024).toFixed(1)} GB`);

// Values below 10 have two significant digits.
const rounded = (value) => String(value < 10 ? Number(value.toPrecision(2)) : Math.round(value));
export const rate = (perSecond) => `${perSecond < 10000 ? rounded(perSecond) : `${rounded(perSecond / 1000)}k`}/s`;
export const percent = (value) => `${rounded(value)}%`;
export const milliseconds = (ms) => (ms < 1000 ? `${rounded(ms)} ms` : `${rounded(ms / 1000)} s`);

export function bytes(count) {
  const units = ["B", "KB", "MB", "GB", "TB"];
  const power = units.findIndex((unit, n) => count < 1000 * 1024 ** n || unit === "TB");
  return `${rounded(count / 1024 ** power)} ${units[power]}`;
}

export const counted = (count, one, many = `${one}s`) => `${count} ${count === 1 ? one : many}`;
