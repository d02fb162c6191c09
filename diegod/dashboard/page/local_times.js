// Converts the times in the server's texts to the browser's time zone, which the charts use too.

const MINUTE_MS = 60000;
// An optional flag, the date, the hour and minute, optional seconds, and the zone.
const TIME = /(--[a-z]+[ =])?(\d{4}-\d\d-\d\d)(?:T| | at )(\d\d:\d\d)(:\d\d(?:\.\d+)?)?(?:(?: UTC)?([+-]\d\d:\d\d)|Z| UTC)/g;

export const offsetMs = (ms) => -new Date(ms).getTimezoneOffset() * MINUTE_MS;
export const localText = (ms) => new Date(ms + offsetMs(ms)).toISOString().slice(0, 19);

export function offsetText(ms) {
  const offset = offsetMs(ms);
  return `${offset < 0 ? "-" : "+"}${new Date(Math.abs(offset)).toISOString().slice(11, 16)}`;
}

// The value of a flag stays in RFC 3339, so that its command works in any terminal.
export function withLocalTimes(text) {
  return text.replace(TIME, (whole, flag, date, minute, seconds = "", offset = "Z") => {
    const ms = Date.parse(`${date}T${minute}${offset}`);
    if (Number.isNaN(ms)) return whole;
    const local = localText(ms).slice(0, 16);
    return flag ? `${flag}${local}${seconds}${offsetText(ms)}` : `${local.replace("T", " ")}${seconds.slice(0, ":00.000".length)}`;
  });
}
