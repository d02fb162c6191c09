// Requests a page's data from the server, and repeats the request while the page is visible.
import { request } from "./server.js";
import { redraw } from "./store.js";

const SLOWDOWN = 4; // a cluster that responds slowly is queried less often
export const EVENTS = ["visibilitychange", "actiondone"];

// `data` is the last successful response, or null. `error` is set while requests fail.
export function polled(path, intervalMs = 5000) {
  let timer = 0;
  let isLoading = false;
  let isClosed = false;
  const source = {
    data: null,
    error: "",
    close() {
      isClosed = true;
      clearTimeout(timer);
      for (const name of EVENTS) document.removeEventListener(name, load);
    },
  };
  async function load() {
    clearTimeout(timer);
    if (document.hidden || isLoading) return;
    isLoading = true;
    const startedAt = performance.now();
    const response = await request(path);
    isLoading = false;
    if (isClosed) return;
    source.error = response.error ?? "";
    if (!source.error) source.data = response;
    timer = setTimeout(load, Math.max(intervalMs, SLOWDOWN * (performance.now() - startedAt)));
    redraw();
  }
  for (const name of EVENTS) document.addEventListener(name, load);
  load();
  return source;
}

export const CHARTS_MS = 3000;
