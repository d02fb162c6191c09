// Sends requests to the dashboard's server, and follows its streams of events.

// The cluster serves the page only with HTTPS, and `diegod dashboard` only without it.
export const isHosted = location.protocol === "https:";
export const DISCONNECTED = isHosted ? "the dashboard is not available" : "disconnected: run diegod dashboard again";
const RECONNECT_MS = 2000;
const PROBLEMS = { 404: "not found", 429: "too many requests. Try again in a minute" };

// Returns the JSON of a response. After a failure, it has `error`.
export async function read(pending) {
  try {
    const response = await pending;
    const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
    const form = isJson ? await response.json() : { error: PROBLEMS[response.status] ?? DISCONNECTED };
    return response.status === 401 ? { ...form, isSignedOut: true } : form;
  } catch {
    return { error: "no response from the server" };
  }
}

export const request = (path) => read(fetch(path).catch(() => fetch(path))); // load.js explains why one may fail

// It is never repeated, because it changes something.
export function post(path, form = {}) {
  const headers = { "Content-Type": "application/json", "Diegod-Token": localStorage.getItem("token") ?? "" };
  return fetch(path, { method: "POST", headers, body: JSON.stringify(form), referrerPolicy: "same-origin" });
}

// `onEvent` also learns whether an event is the first of its connection. `onState` gets live, connecting or ended.
export function events(path, onEvent, onState) {
  let source = null;
  let timer = 0;
  let isClosed = false;
  function connect() {
    let isFirst = true;
    source = new EventSource(path);
    source.addEventListener("open", () => {
      isFirst = true;
      onState("live");
    });
    source.addEventListener("message", (event) => {
      onEvent(JSON.parse(event.data), isFirst);
      isFirst = false;
    });
    source.addEventListener("error", async () => {
      const hasGivenUp = source.readyState === EventSource.CLOSED;
      onState(hasGivenUp && !isHosted ? "ended" : "connecting");
      if (!hasGivenUp || !isHosted) return;
      if ((await request("session")).isSignedOut) location.reload();
      else if (!isClosed) timer = setTimeout(connect, RECONNECT_MS); // another member may take over
    });
  }
  connect();
  return {
    close() {
      isClosed = true;
      clearTimeout(timer);
      source.close();
    },
  };
}
