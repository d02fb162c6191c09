// Finds out who the user is, and shows the sign-in page if the cluster does not know.
import { button, command, make, say } from "./elements.js";
import { isHosted, post, read, request } from "./server.js";

let user = {};

export const isOwn = (domain) => !user.domains?.length || user.domains.includes(domain);

export const canOperate = () => user.role !== "reader";
export const ownDomains = () => user.domains ?? [];

// Returns false if it has shown the sign-in page instead.
export async function openSession(main) {
  const token = new URLSearchParams(location.search).get("token");
  const [, link, query] = (isHosted && location.hash.match(/^#\/sign-in(?:\/(\w+))?(?:\?(.*))?/)) || [];
  history.replaceState(history.state, "", location.pathname + (link || query ? "" : location.hash)); // without the secrets
  if (token && !isHosted) localStorage.setItem("token", token);
  const failure = query && (await finishSignIn(new URLSearchParams(query)));
  user = await request("session");
  if (!link && !failure && !user.isSignedOut) {
    showAccount();
    return true;
  }
  document.body.classList.add("signed-out");
  document.title = "Sign in · diegod";
  main.replaceChildren(signInPage(link, user.provider, failure));
  main.querySelector("button")?.focus();
  addEventListener("hashchange", () => location.reload());
  return false;
}

function showAccount() {
  const rights = user.user && `${user.role} in ${user.domains.join(", ") || "all domains"}`;
  const account = document.getElementById("account");
  account.append(make("span", { title: rights }, user.user ?? ""));
  if (!isHosted) return;
  const problem = make("span", { class: "state failed", role: "alert" });
  account.append(button("Sign out", async () => {
    const { error, isSignedOut } = await read(post("sign-out"));
    if (error && !isSignedOut) say(problem, `You are still signed in: ${error}`);
    else location.reload();
  }), problem);
}

// A link needs a click, so that a mail scanner does not use it up.
function signInPage(link, provider, failure) {
  const problem = make("p", { class: "error-note serious", role: "alert", hidden: !failure && "" }, failure || "");
  const attempt = (step) => async () => {
    const error = await step();
    problem.hidden = !error;
    say(problem, error ?? "");
  };
  const primary = (text, step) => button(text, attempt(step), { class: "primary" });
  const offers = link ? [primary("Sign in with this link", () => useLink(link))] : [
    ...(provider ? [primary(`Sign in with ${provider}`, beginSignIn)] : []),
    make("p", {}, `${provider ? "Or open" : "Open"} a one-time link from an admin, or from this command:`),
    command("diegod user link"),
  ];
  return make("div", { class: "sign-in" }, make("h1", {}, "Sign in"), problem, ...offers);
}

async function useLink(link) {
  const { error } = await read(post("sign-in", { link }));
  return error ?? location.reload();
}

async function beginSignIn() {
  const { error, url, state, verifier } = await read(post("sign-in/begin"));
  if (error) return error;
  sessionStorage.setItem("sign-in", JSON.stringify({ state, verifier, page: location.hash }));
  return location.assign(url);
}

// Returns why it has failed, or nothing. Only the tab that began a sign-in can finish it.
async function finishSignIn(response) {
  const begun = JSON.parse(sessionStorage.getItem("sign-in"));
  sessionStorage.removeItem("sign-in");
  if (!begun || begun.state !== response.get("state")) return "This sign-in was not started in this tab. Try again.";
  history.replaceState(null, "", location.pathname + begun.page);
  if (!response.get("code")) return `The provider did not sign you in: ${response.get("error_description") || response.get("error")}`;
  return (await read(post("sign-in", { code: response.get("code"), verifier: begun.verifier }))).error;
}
