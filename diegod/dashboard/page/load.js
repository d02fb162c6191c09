// Loads the page's modules, and reloads the page if the browser has aborted a request for a file.
// Chromium does that whenever a network interface changes, as when a container starts on this machine.
const ATTEMPTS_MAX = 5;

try {
  await import("./main.js");
  if (!document.querySelector("link[rel=stylesheet]").sheet?.cssRules.length) throw new Error("style.css was not loaded");
  sessionStorage.removeItem("attempts");
} catch (error) {
  const attempts = Number(sessionStorage.getItem("attempts")) + 1;
  if (attempts >= ATTEMPTS_MAX) throw error;
  sessionStorage.setItem("attempts", attempts);
  location.reload();
}
