// Lets the browser in, and shows the page that the address names.

import { clearFailure, element, notify } from "./elements.js";
import { call, letIn } from "./server.js";
import * as backup from "./backup.js";
import * as certificates from "./certificates.js";
import * as keys from "./keys.js";
import * as leases from "./leases.js";
import * as limits from "./limits.js";
import * as load from "./load.js";
import * as members from "./members.js";
import * as settings from "./settings.js";
import * as users from "./users.js";
import { followVerdict } from "./verdict.js";
import * as watch from "./watch.js";

const pages = { keys, watch, members, leases, users, load, backup, settings, certificates, limits };
/** The pages that have nothing for a user without the root role. */
const rootPages = ["load", "settings", "certificates"];
const tab = (name) => document.querySelector(`nav a[data-page=${name}]`);
const main = document.getElementById("main");
let about;
let current;
let address = "";

async function route() {
  if (location.hash === address) return;
  const target = location.hash;
  if (await current?.page.mayLeave?.() === false) {
    history.replaceState(null, "", address);
    return;
  }
  address = target;
  clearFailure();
  const [, name, place] = address.match(/^#\/(\w+)\/(.*)$/) || ["", "keys", ""];
  const pageName = name in pages ? name : "keys";
  if (current?.name !== pageName) {
    current?.page.close?.();
    main.replaceChildren();
    current = { name: pageName, page: pages[pageName].open(main, about) };
    document.title = `${current.page.title} – Martlet console`;
    for (const link of document.querySelectorAll("nav a")) {
      if (link.dataset.page === pageName) link.setAttribute("aria-current", "page");
      else link.removeAttribute("aria-current");
    }
  }
  current.page.show?.(place, name);
}

const help = document.getElementById("help");
document.getElementById("help-button").onclick = () => help.showModal();

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented || !about) return;
  if (event.target.closest("input, textarea, select, dialog")) return;
  const pageName = Object.keys(pages)["1234567890".indexOf(event.key)];
  if (event.key === "?") help.showModal();
  else if (pageName && !tab(pageName).hidden) location.hash = `#/${pageName}/`;
  else if (current?.page.shortcuts?.[event.key]) {
    clearFailure();
    current.page.shortcuts[event.key]();
  } else return;
  event.preventDefault();
});

// A failure is about the last action, so the next one removes it. The page's own clicks are not actions.
document.addEventListener("click", (event) => {
  if (about && event.isTrusted && event.target.closest("button, a")) clearFailure();
}, { capture: true });
document.addEventListener("submit", clearFailure, { capture: true });

function describe({ user, endpoints, isReadOnly, version }) {
  document.getElementById("version").textContent = version;
  document.getElementById("about").replaceChildren(
    isReadOnly ? element("span", { className: "tag" }, "read-only") : "",
    element("span", { title: endpoints.join("\n") }, `${user ? `${user} at ` : ""}${endpoints[0]}${endpoints.length > 1 ? ` and ${endpoints.length - 1} more` : ""}`));
}

/** Hides what the user cannot use. The page does not wait for this, because the cluster may be unavailable. */
async function hideRootControls() {
  const { isRoot } = await call("rights").catch(() => ({ isRoot: true }));
  for (const name of rootPages) tab(name).hidden = !isRoot;
  document.body.classList.toggle("restricted", !isRoot);
}

async function start() {
  const secret = location.hash.match(/^#([\w-]{24})$/)?.[1];
  if (secret) {
    // Before anything else can go wrong: the secret must not stay in the list of visited pages.
    history.replaceState(null, "", "#/keys/");
    try {
      await letIn(secret);
    } catch (error) {
      if (error.status !== 401) throw error;
      // This browser may have been let in before, by the same address.
    }
  }
  about = await call("about");
  describe(about);
  hideRootControls();
  followVerdict();
  window.addEventListener("hashchange", route);
  if (!location.hash) history.replaceState(null, "", "#/keys/");
  await route();
}

start().catch((error) => {
  if (error.status !== 401) return notify(error.message, { isFailure: true, detail: error.detail });
  main.append(element("article", { className: "closed" }, element("h1", {}, "This browser is not authorized"),
    element("p", {}, "The URL that martletctl console prints works only once. Press Enter in its terminal to get a new one.")));
});
