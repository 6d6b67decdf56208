// Search in keys and values, with what was found so far.

import { countOf, element } from "./elements.js";
import { lines } from "./server.js";
import { encode, line, piece, toAddress } from "./text.js";

export class Search {
  /** Calls `onSearch(true)` when results take the place of the tree, and `onSearch(false)` when they go. */
  constructor(onSearch) {
    this.onSearch = onSearch;
    this.text = element("input", {
      type: "search", name: "text", placeholder: "Search keys and values  /", "aria-label": "Search", autocomplete: "off", spellcheck: "false",
      oninput: () => { if (!this.text.value) this.stop(); },
    });
    const box = (name, text, checked) => element("label", {}, element("input", { type: "checkbox", name, checked }), text);
    this.where = element("input", { name: "prefix", "aria-label": "Key prefix", placeholder: "key prefix", autocomplete: "off", spellcheck: "false" });
    this.form = element("form", { role: "search", className: "search", onsubmit: (event) => this.start(event), onkeydown: (event) => {
      if (event.key === "Escape") { this.text.value = ""; this.stop(); }
    } },
    element("div", { className: "fields" }, this.text, element("button", {}, "Search")),
    element("div", { className: "options" }, box("keys", "keys", true), box("values", "values", true), box("isExact", "Aa", false), this.where));
    this.form.elements.isExact.parentElement.title = "Match case";
    this.status = element("p", { className: "quiet", role: "status" });
    this.list = element("ul", { className: "results" });
    this.results = element("div", { hidden: true }, this.status, this.list);
  }

  stop() {
    this.running?.abort();
    this.results.hidden = true;
    this.onSearch(false);
  }

  async start(event) {
    event.preventDefault();
    this.running?.abort();
    if (!this.text.value) return this.stop();
    const running = new AbortController();
    this.running = running;
    this.onSearch(true);
    this.results.hidden = false;
    this.list.replaceChildren();
    this.status.textContent = "Searching …";
    const fields = this.form.elements;
    const request = {
      prefix: btoa(encode(this.where.value)), text: btoa(encode(this.text.value)),
      searchesKeys: fields.keys.checked, searchesValues: fields.values.checked, isExact: fields.isExact.checked,
    };
    try {
      for await (const answer of lines("search", request, running.signal)) {
        this.list.append(...answer.matches.map((match) => this.match(match)));
        const found = countOf(this.list.childElementCount, "key");
        this.status.textContent = !answer.isDone ? `${found} found, ${Math.round(100 * answer.read / Math.max(1, answer.total))} % searched`
          : answer.isCut ? `Showing the first ${found}` : `${found} found`;
      }
    } catch (error) {
      if (error.name !== "AbortError") this.status.textContent = error.message;
    }
  }

  match({ key, context, isInValue, isCutBefore }) {
    const bytes = atob(key);
    return element("li", {}, element("a", { href: `#/key/${toAddress(bytes)}` }, line(bytes),
      isInValue ? element("small", {}, isCutBefore ? "… " : "", piece(atob(context))) : null));
  }
}
