// Sends requests to the dashboard's server, and follows its streams of events.

// The cluster serves the page only with HTTPS, and `diegod dashboard` only without it.
export const isHosted = location.protocol === "https:";
export const DISCONNECTED = isHosted ? "the dashboard is not available" : "disconnected: run diegod dashboard again";
const REJECTED = `the connection failed. ${isHosted ? "Try" : "Open a new link of diegod dashboard in this browser, and try"} again`;
const RECONNECT_MS = 2000;
const SILENCE_MS = 15000; // the server sends a heartbeat every 5 s
const PROBLEMS = { 404: "not found", 429: "too many requests. Try again in a minute" };

// Returns the JSON of a response. After a failure, it has `error`.
export async function read(pending) {
  try {
    const response = await pending;
    const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
    const form = isJson ? await response.json() : { error: PROBLEMS[response.status] ?? DISCONNECTED };
    return response.ok ? form : { ...form, isSignedOut: response.status === 401, isAbsent: response.status === 404 };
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

// Opens a WebSocket, because streamed responses would use up the browser's six HTTP connections.
// `onLost` is called if the socket closes or is silent, and learns whether it had opened.
function openSocket(path, { onOpen, onEvent, onLost }) {
  const socket = new WebSocket(new URL(path, location.href).href.replace(/^http/, "ws"));
  let [timer, wasOpen] = [0, false];

  function expectMessage() {
    clearTimeout(timer);
    timer = setTimeout(lose, SILENCE_MS);
  }

  function close() {
    clearTimeout(timer);
    socket.onmessage = socket.onclose = null;
    socket.onopen = () => socket.close(); // the browser logs an error for an aborted handshake
    if (wasOpen) socket.close();
  }

  function lose() {
    close();
    socket.close();
    onLost(wasOpen);
  }

  socket.onopen = () => {
    wasOpen = true;
    expectMessage();
    onOpen(socket);
  };
  socket.onmessage = ({ data }) => {
    expectMessage();
    if (data !== "{}") onEvent(JSON.parse(data));
  };
  socket.onclose = lose;
  expectMessage();
  return { close };
}

// `onEvent` also learns whether an event is the first of its connection. `onState` gets live, connecting or ended.
export function events(path, onEvent, onState) {
  let [socket, timer, isFirst] = [null, 0, true];
  const handlers = {
    onOpen() {
      isFirst = true;
      onState("live");
    },
    onEvent(event) {
      onEvent(event, isFirst);
      isFirst = false;
    },
    async onLost(wasOpen) {
      onState(wasOpen || isHosted ? "connecting" : "ended"); // another member may take over
      timer = setTimeout(connect, RECONNECT_MS);
      if (isHosted && (await request("session")).isSignedOut) location.reload();
    },
  };
  const connect = () => (socket = openSocket(path, handlers));
  connect();
  return {
    close() {
      clearTimeout(timer);
      socket.close();
    },
  };
}

// Passes each event of an action to `onEvent`. The last one has a `result`, which is "unknown" after a lost connection.
export function runAction(form, onEvent) {
  const query = isHosted ? "" : `?${new URLSearchParams({ token: localStorage.getItem("token") })}`;
  const socket = openSocket(`action${query}`, {
    onOpen: (opened) => opened.send(JSON.stringify(form)),
    onEvent(event) {
      if (event.result) socket.close();
      onEvent(event);
    },
    async onLost(wasOpen) {
      if (wasOpen) return onEvent({ result: "unknown" });
      // A script cannot read the response to a rejected handshake.
      const { error = REJECTED } = await request("session");
      onEvent({ result: "failed", error: `the action was not started: ${error}` });
    },
  });
}
