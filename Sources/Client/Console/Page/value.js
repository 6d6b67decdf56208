// One key: its value, its editor and its history.

import { button, clearNotices, confirm, count, duration, element, leaseName, notify, size } from "./elements.js";
import { call } from "./server.js";
import {
  colouredJSON, compactJSON, decode, encode, formatJSON, fromHex, hexDump, isJSON, line, plainText, toAddress, toHex, visible,
} from "./text.js";
import { differenceView } from "./differences.js";
import { History } from "./history.js";
import { undoLink } from "./undo.js";

/** Longer values are shown in part, until somebody asks for the rest. */
const shownMax = 200_000;

export class KeyView {
  /** `onChange` hears that a key was created or deleted, and `onLeave` that a new key is not to be made. */
  constructor(about, { onChange, onLeave }) {
    this.about = about;
    this.onChange = onChange;
    this.onLeave = onLeave;
    this.element = element("article", { className: "key" });
  }

  get isEditing() { return Boolean(this.editor); }

  /** Asks before changes that were not saved are lost. */
  async mayLeave() {
    return !this.editor?.isChanged || confirm("Leave without saving?", "Your changes will be lost.", "Leave");
  }

  /** Loads a key and shows it. */
  async show(key) {
    this.close();
    this.key = key;
    this.element.replaceChildren(element("p", { className: "quiet" }, "Loading …"));
    let answer;
    try {
      answer = await call("key", { key: btoa(key) });
    } catch (error) {
      if (this.key === key) this.element.replaceChildren(this.heading(), element("p", { className: "failure" }, error.message));
      return;
    }
    if (this.key !== key) return;
    this.current = answer.key && { ...answer.key, value: atob(answer.key.value) };
    this.lease = answer;
    this.draw();
  }

  close() {
    clearInterval(this.clock);
    this.editor = null;
  }

  heading() {
    return element("h1", {}, line(this.key));
  }

  draw() {
    const { current } = this;
    if (!current) {
      const folder = this.key.slice(0, this.key.lastIndexOf("/") + 1) || this.key;
      this.element.replaceChildren(this.heading(), element("p", {}, "Key not found."),
        element("p", { className: "actions" }, this.historyButton(), this.about.isReadOnly ? null : undoLink(folder)), this.historyPlace());
      return;
    }
    const text = decode(current.value);
    this.format = text === null ? "hex" : isJSON(text) ? "json" : "text";
    this.body = element("div");
    const formats = [text !== null && "text", text !== null && isJSON(text) && "json", "hex"].filter(Boolean);
    this.formats = element("span", { className: "choice", role: "group", "aria-label": "Show as" },
      formats.map((format) => button({ text: "Text", json: "JSON", hex: "Hex" }[format], () => this.showAs(format), { "data-format": format })));
    this.element.replaceChildren(this.heading(), this.facts(),
      element("p", { className: "actions" }, this.formats,
        this.about.isReadOnly ? null : [button("Edit", () => this.edit(), { id: "edit" }), button("Delete", () => this.remove(), { className: "danger" })],
        this.historyButton()),
      this.body, this.historyPlace());
    this.showAs(this.format);
  }

  facts() {
    const { current } = this;
    const fact = (name, ...value) => element("div", {}, element("dt", {}, name), element("dd", {}, value));
    const facts = element("dl", { className: "facts" },
      fact("revision", count(current.modRevision)), fact("created", count(current.createRevision)),
      fact("version", count(current.version)), fact("size", size(current.value.length)));
    if (current.lease) {
      const left = element("span");
      const end = Date.now() + 1000 * (this.lease.secondsLeft ?? 0);
      const tick = () => {
        const seconds = (end - Date.now()) / 1000;
        left.textContent = this.lease.ttl && seconds > 0 ? `${duration(seconds)} left of ${duration(this.lease.ttl)}` : "expired";
        // The key has gone with it. What somebody writes or compares at the moment stays.
        if (this.lease.ttl && seconds < -1 && !this.isEditing && !this.past.firstChild) this.show(this.key).then(() => this.current || this.onChange());
      };
      tick();
      this.clock = setInterval(tick, 1000);
      facts.append(fact("lease", element("a", { href: "#/leases/" }, leaseName(current.lease)), " ", left));
    }
    return facts;
  }

  showAs(format) {
    this.format = format;
    for (const choice of this.formats.children) choice.setAttribute("aria-pressed", String(choice.dataset.format === format));
    const { value } = this.current;
    const isLong = value.length > shownMax && !this.showsAll;
    let shown = isLong ? value.slice(0, shownMax) : value;
    while (isLong && format !== "hex" && decode(shown) === null) shown = shown.slice(0, -1);
    const text = decode(shown);
    const nodes = { text: () => visible(text, "\n\t"), json: () => (isLong ? visible(text, "\n\t") : colouredJSON(text)), hex: () => [hexDump(shown)] };
    this.body.replaceChildren(
      value === "" ? element("p", { className: "quiet" }, "The value is empty.")
        : element("pre", { className: "code value", tabindex: "0", "aria-label": "Value" }, nodes[format]()),
      isLong ? button(`Show all ${size(value.length)}`, () => { this.showsAll = true; this.showAs(format); }) : "");
  }

  // History

  historyButton() {
    return button("History", () => this.showHistory(), { id: "history" });
  }

  historyPlace() {
    this.past = element("div");
    return this.past;
  }

  async showHistory() {
    if (this.past.firstChild) return this.past.replaceChildren();
    const history = new History(this.key, { isReadOnly: this.about.isReadOnly, restore: (value, revision) => this.restore(value, revision) });
    this.past.replaceChildren(history.element);
    await history.load();
    this.past.scrollIntoView({ block: "nearest" });
  }

  async restore(value, revision) {
    try {
      await call("put", { key: btoa(this.key), value: btoa(value), modRevision: this.current?.modRevision ?? 0 });
    } catch (error) {
      notify(error.message, { isFailure: true, detail: error.detail });
      return;
    }
    notify(`Restored the value from revision ${count(revision)}.`);
    if (!this.current) this.onChange();
    await this.show(this.key);
  }

  // Changes

  async remove() {
    const { key, current } = this;
    if (!await confirm("Delete this key?", `${plainText(key)} (${size(current.value.length)}) will be deleted. Its history is kept until it is compacted.`, "Delete")) return;
    try {
      await call("delete", { key: btoa(key), modRevision: current.modRevision });
    } catch (error) {
      notify(error.message, { isFailure: true, detail: error.detail });
      return this.show(key);
    }
    notify("Key deleted.");
    this.onChange();
    await this.show(key);
  }

  edit() {
    if (this.isEditing || !this.current || this.about.isReadOnly) return;
    this.editor = new Editor({
      value: this.current.value, format: this.format,
      save: (value) => this.save(this.key, value, this.current.modRevision),
      leave: async () => {
        if (!await this.mayLeave()) return;
        this.close();
        this.draw();
        document.getElementById("edit")?.focus();
      },
    });
    this.body.replaceChildren(this.editor.element);
    this.formats.hidden = true;
    this.editor.area.focus();
  }

  /** Saves if nobody has changed the key since `modRevision`. */
  async save(key, value, modRevision, ttl) {
    let answer;
    try {
      answer = await call("put", { key: btoa(key), value: btoa(value), modRevision, ttl });
    } catch (error) {
      if (!("current" in error.answer)) {
        this.editor.complain(error.message, error.detail);
        return;
      }
      this.settle(key, value, error);
      return;
    }
    this.editor = null;
    clearNotices();
    notify(`Saved as revision ${count(answer.revision)}.`);
    if (modRevision === 0) this.onChange();
    await this.goTo(key);
  }

  /** Shows a key as it is now. */
  async goTo(key) {
    const address = `#/key/${toAddress(key)}`;
    if (location.hash === address) await this.show(key);
    else location.hash = address;
  }

  /** Shows what somebody else has made of the key, and lets the reader go on from there. */
  settle(key, value, error) {
    const theirs = error.answer.current && { ...error.answer.current, value: atob(error.answer.current.value) };
    const texts = [theirs?.value ?? "", value].map((bytes) => decode(bytes) ?? hexDump(bytes));
    this.editor.complain(error.message, "", [
      element("h3", {}, "Your value compared with the stored value"), differenceView(...texts),
      element("p", { className: "actions" },
        button("Overwrite", () => this.save(key, value, theirs?.modRevision ?? 0)),
        button("Discard my changes", () => {
          this.editor = null;
          this.goTo(key);
        })),
    ]);
  }

  /** Asks for a new key, whose name begins with `prefix`. */
  create(prefix) {
    this.close();
    this.key = null;
    this.current = null;
    const name = element("input", { name: "key", required: true, value: decode(prefix) ?? "", autocomplete: "off", spellcheck: "false" });
    const ttl = element("input", { name: "ttl", type: "number", min: "1", placeholder: "no expiry" });
    this.editor = new Editor({
      value: "", format: "text",
      save: (value) => {
        if (!name.value) return this.editor.complain("Enter a name for the key.");
        return this.save(encode(name.value), value, 0, ttl.value ? Number(ttl.value) : undefined);
      },
      leave: async () => {
        if (!await this.mayLeave()) return;
        this.close();
        this.element.replaceChildren(nothingChosen());
        this.onLeave();
      },
    });
    this.element.replaceChildren(element("h1", {}, "New key"),
      element("p", { className: "fields" }, element("label", {}, "Name ", name), element("label", {}, "TTL in seconds ", ttl)),
      this.editor.element);
    name.focus();
  }
}

/** Edits bytes as text, as JSON that is checked, or in hexadecimal. */
class Editor {
  constructor({ value, format, save, leave }) {
    const text = decode(value);
    // A text area knows only one kind of line end. Where a value mixes them, or has others, hexadecimal is left.
    this.lineEnd = text?.includes("\r\n") ? "\r\n" : "\n";
    const isText = text !== null && text.replaceAll("\r\n", this.lineEnd === "\r\n" ? "" : "\r\n").match(this.lineEnd === "\r\n" ? /[\r\n]/ : /\r/) === null;
    this.save = save;
    this.area = element("textarea", {
      className: "code", spellcheck: "false", rows: "16", "aria-label": "Value", onkeydown: (event) => {
        if (event.key === "Escape") leave();
        if ((event.ctrlKey || event.metaKey) && event.key === "s") { event.preventDefault(); this.submit(); }
      },
    });
    this.kind = element("select", { "aria-label": "Edit as", onchange: () => this.convert() },
      [["text", "Text"], ["json", "JSON (validated)"], ["hex", "Hex"]].filter(([name]) => isText || name === "hex")
        .map(([name, label]) => element("option", { value: name }, label)));
    this.kind.value = isText ? format : "hex";
    this.shownKind = this.kind.value;
    this.area.value = this.shownKind === "hex" ? toHex(value) : text;
    this.startBytes = value;
    this.trouble = element("div", { role: "alert" });
    const reshape = (change) => () => {
      if (this.check()) this.area.value = change(this.area.value);
    };
    this.shapes = element("span", {}, button("Format", reshape(formatJSON)), button("Minify", reshape(compactJSON)));
    this.shapes.hidden = this.shownKind !== "json";
    this.element = element("div", { className: "editor" },
      element("p", { className: "actions" }, this.kind, this.shapes), this.area, this.trouble,
      element("p", { className: "actions" }, button("Save", () => this.submit(), { className: "main", id: "save" }), button("Cancel", leave)));
  }

  get isChanged() { return this.bytes(this.shownKind) !== this.startBytes; }

  /** The bytes of what is in the text area; null when it cannot be read as what it is to be. */
  bytes(kind) {
    if (kind === "hex") return fromHex(this.area.value);
    return encode(this.area.value.replaceAll("\n", this.lineEnd));
  }

  convert() {
    const bytes = this.bytes(this.shownKind);
    const text = bytes === null ? null : decode(bytes);
    if (bytes === null || (this.kind.value !== "hex" && text === null)) {
      this.complain(bytes === null ? "Expected pairs of hexadecimal digits." : "The value is not valid UTF-8.");
      this.kind.value = this.shownKind;
      return;
    }
    this.trouble.replaceChildren();
    this.shownKind = this.kind.value;
    this.area.value = this.shownKind === "hex" ? toHex(bytes) : text;
    this.shapes.hidden = this.shownKind !== "json";
  }

  /** Whether it is JSON, if it is to be; says what is wrong with it. */
  check() {
    if (this.shownKind !== "json") return true;
    try {
      JSON.parse(this.area.value);
      this.trouble.replaceChildren();
      return true;
    } catch (error) {
      const place = Number(error.message.match(/position (\d+)/)?.[1]);
      this.complain("Invalid JSON. Nothing was saved.", error.message);
      if (place) {
        this.area.focus();
        this.area.setSelectionRange(place, place + 1);
      }
      return false;
    }
  }

  async submit() {
    if (!this.check()) return;
    const bytes = this.bytes(this.shownKind);
    if (bytes === null) return this.complain("Expected pairs of hexadecimal digits. Nothing was saved.");
    this.trouble.replaceChildren();
    await this.save(bytes);
  }

  complain(message, detail = "", more = []) {
    this.trouble.replaceChildren(element("p", { className: "failure" }, message, detail && detail !== message ? element("small", {}, detail) : null), ...more);
  }
}

/** What stands beside the tree at first. */
export const nothingChosen = () => element("p", { className: "nothing" }, "Select a key, or press ", element("kbd", {}, "/"), " to search.");

/** A folder: how many keys it has, and what can be done with them. */
export function folderView(prefix, row, { about, measure, create, search }) {
  const total = element("output", {}, row?.size.textContent || "not calculated");
  return element("article", { className: "key" },
    element("h1", {}, prefix ? line(prefix) : "All keys"),
    row ? element("dl", { className: "facts" },
      row.count ? element("div", {}, element("dt", {}, "keys"), element("dd", {}, count(row.count))) : null,
      element("div", {}, element("dt", {}, "size"), element("dd", {}, total))) : null,
    element("p", { className: "actions" },
      about.isReadOnly ? null : button("New key here", create),
      button("Search here", search),
      element("a", { className: "button", href: `#/watch/${toAddress(prefix)}` }, "Watch"),
      about.isReadOnly ? null : undoLink(prefix),
      button("Calculate size", async (event) => {
        event.target.disabled = true;
        total.textContent = "calculating …";
        total.textContent = await measure();
        event.target.disabled = false;
      })),
    element("p", { className: "quiet" }, "Sizes include keys and values, but not their history."));
}
