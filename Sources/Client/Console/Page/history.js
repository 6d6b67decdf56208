// The versions of a key, what differs between two of them, and the way back.

import { button, clock, count, element, size } from "./elements.js";
import { call } from "./server.js";
import { decode, formatJSON, hexDump, isJSON, line } from "./text.js";
import { differenceView } from "./differences.js";

/** Texts that can be compared line by line, whatever the values are. */
function comparable(sides) {
  if (sides.some(({ decoded }) => decoded)) return sides.map(({ value, decoded }) => decoded?.text ?? decode(value) ?? hexDump(value));
  const values = sides.map(({ value }) => value);
  const texts = values.map(decode);
  if (texts.includes(null)) return values.map(hexDump);
  return texts.every((text) => text === "" || isJSON(text)) ? texts.map((text) => text && formatJSON(text)) : texts;
}

export class History {
  /** `restore(value)` saves an old value as the newest. */
  constructor(key, { isReadOnly, restore }) {
    this.key = key;
    this.isReadOnly = isReadOnly;
    this.restore = restore;
    this.versions = [];
    this.rows = element("tbody");
    this.end = element("p", { className: "quiet" });
    this.difference = element("section", { "aria-live": "polite" });
    const heading = (text, className) => element("th", { scope: "col", className }, text);
    this.element = element("div", { className: "history" },
      element("div", { className: "table" }, element("table", {},
        element("caption", {}, "Versions"),
        element("thead", {}, element("tr", {}, heading("from"), heading("to"),
          ["revision", "version", "size"].map((text) => heading(text, "number")), heading("time", "time"), heading("author", "author"), heading(""))),
        this.rows)),
      this.end, this.difference);
  }

  async load() {
    this.end.textContent = "Loading …";
    await this.add("history", this.versions.at(-1)?.revision);
  }

  /** `name`: `history` for the versions of this life of the key, `lives` for those before. */
  async add(name, before) {
    let part;
    try {
      part = await call(name, { key: btoa(this.key), before });
    } catch (error) {
      this.end.textContent = error.message;
      return;
    }
    const isFirst = this.versions.length === 0;
    this.versions.push(...part.versions);
    this.rows.append(...part.versions.map((version) => this.row(version)));
    // etcd records neither, and there are no authors without authentication.
    this.element.classList.toggle("has-times", this.versions.some(({ time }) => time));
    this.element.classList.toggle("has-authors", this.versions.some(({ author }) => author));
    const oldest = this.versions.at(-1)?.revision;
    const next = {
      limit: () => [button("Older versions", () => this.add(name, oldest))],
      creation: () => [oldest ? "The key was created here. " : "The key does not currently exist. ", button("Find versions before a deletion", () => {
        this.end.textContent = "Searching the history …";
        this.add("lives", oldest);
      })],
      compaction: () => ["Older versions have been compacted."],
      beginning: () => ["There are no older versions."],
    };
    this.end.replaceChildren(...next[part.end]());
    if (isFirst && this.versions.length > 1) {
      this.rows.querySelectorAll("[name=to]")[0].checked = true;
      this.rows.querySelectorAll("[name=from]")[1].checked = true;
      await this.compare();
    }
  }

  /** Adds the versions that were written after the list was loaded. */
  async addNewer() {
    if (!this.versions.length) return;
    const { versions, end } = await call("history", { key: btoa(this.key) });
    const newer = versions.filter(({ revision }) => revision > (this.versions[0]?.revision ?? Infinity));
    if (newer.length === versions.length && end === "limit") {
      // There is a gap between these versions and the listed ones.
      this.versions = [];
      this.rows.replaceChildren();
      await this.load();
      return;
    }
    this.versions.unshift(...newer);
    this.rows.prepend(...newer.map((version) => this.row(version)));
  }

  row(version) {
    const choice = (name) => element("td", {}, element("input", {
      type: "radio", name, value: version.revision, "aria-label": `${name} revision ${version.revision}`, onchange: () => this.compare(),
    }));
    const isDeletion = version.version === 0;
    return element("tr", {}, choice("from"), choice("to"), element("td", { className: "number" }, count(version.revision)),
      element("td", { className: "number" }, version.isExpiry ? "expired" : isDeletion ? "deleted" : count(version.version)),
      element("td", { className: "number" }, isDeletion ? "" : size(version.bytes)),
      element("td", { className: "time" }, version.time ? clock(version.time) : null),
      element("td", { className: "author" }, version.author ? line(atob(version.author)) : null),
      element("td", {}, this.isReadOnly || isDeletion ? null
        : button("Restore", async () => this.restore((await this.read(version.revision)).value, version.revision), { className: "restore" })));
  }

  async read(revision) {
    const answer = await call("key", { key: btoa(this.key), revision });
    return { value: answer.key ? atob(answer.key.value) : "", decoded: answer.decoded };
  }

  async compare() {
    const chosen = (name) => Number(this.rows.querySelector(`[name=${name}]:checked`)?.value);
    const [from, to] = [chosen("from"), chosen("to")];
    if (!from || !to) return;
    try {
      const sides = await Promise.all([this.read(from), this.read(to)]);
      const [before, after] = comparable(sides);
      const isHidden = before === after && sides[0].value !== sides[1].value;
      this.difference.replaceChildren(element("h3", {}, `From revision ${count(from)} to ${count(to)}`),
        isHidden ? element("p", { className: "quiet" }, "The stored bytes differ, but the displayed text does not.") : differenceView(before, after));
    } catch (error) {
      this.difference.replaceChildren(element("p", { className: "failure" }, error.message));
    }
  }
}
