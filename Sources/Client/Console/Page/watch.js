// What happens to the keys below a prefix, as it happens.

import { clock, countOf, element, size } from "./elements.js";
import { lines } from "./server.js";
import { decode, encode, fromAddress, line, piece, toAddress } from "./text.js";

/** Older changes leave the list. */
const shownMax = 500;

export function open(main) {
  const prefix = element("input", { name: "prefix", "aria-label": "Key prefix", placeholder: "all keys", autocomplete: "off", spellcheck: "false" });
  const go = element("button", { className: "main" }, "Watch");
  const status = element("p", { className: "quiet", role: "status" });
  const list = element("ol", { className: "events", "aria-label": "Changes, newest first" });
  let watching;
  let seen = 0;

  function stop(text = "Stopped.") {
    watching?.abort();
    watching = null;
    go.textContent = "Watch";
    status.textContent = text;
  }

  async function start() {
    stop();
    const own = new AbortController();
    watching = own;
    go.textContent = "Stop";
    seen = 0;
    list.replaceChildren();
    status.textContent = "Connecting …";
    try {
      for await (const answer of lines("watch", { prefix: btoa(encode(prefix.value)) }, own.signal)) {
        const events = answer.events ?? [];
        seen += events.length;
        const time = Date.now();
        list.prepend(...events.slice(-shownMax).reverse().map((event) => row(event, time)));
        while (list.childElementCount > shownMax) list.lastChild.remove();
        status.textContent = `Watching. ${countOf(seen, "change")} so far.`;
      }
      if (watching === own) stop("The watch has ended.");
    } catch (error) {
      if (watching === own) stop(error.message);
    }
  }

  function row({ kind, bytes, key }, time) {
    const name = atob(key.key);
    const value = atob(key.value).slice(0, 300);
    return element("li", {},
      clock(time, { hasDate: false }), element("span", { className: `kind ${kind}` }, kind),
      element("a", { href: `#/key/${toAddress(name)}` }, line(name)),
      kind === "delete" ? null : [piece(value, "preview"), element("span", { className: "size" }, size(bytes))]);
  }

  main.append(element("div", { className: "page" },
    element("h1", {}, "Watch"),
    element("form", { className: "fields", onsubmit: (event) => {
      event.preventDefault();
      if (watching) stop();
      else start();
    } }, element("label", {}, "Key prefix ", prefix), go),
    status, list));

  return {
    title: "Watch",
    show(address) {
      prefix.value = decode(fromAddress(address)) ?? "";
      start();
    },
    shortcuts: { "/": () => prefix.focus() },
    close: () => stop(),
  };
}
