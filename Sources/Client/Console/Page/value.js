// One key: its value, its editor and its history.

import { button, clearNotices, clock, confirm, count, duration, element, leaseName, notify, size } from "./elements.js";
import { call } from "./server.js";
import { decode, encode, hexDump, line, plainText, toAddress } from "./text.js";
import { differenceView } from "./differences.js";
import { Editor } from "./editor.js";
import { ValueView } from "./formats.js";
import { History } from "./history.js";
import { undoLink } from "./undo.js";

/** How often the open key is checked. A watch would hold one of the six connections that a browser shares among its tabs. */
const followInterval = 1000;

export class KeyView {
  /** `onChange` hears that a key was created or deleted, `onRead` that it was read, and `onLeave` that a new key is not to be made. */
  constructor(about, { onChange, onRead, onLeave }) {
    this.about = about;
    this.onChange = onChange;
    this.onRead = onRead;
    this.onLeave = onLeave;
    this.element = element("article", { className: "key" });
  }

  get isEditing() { return Boolean(this.editor); }

  get hasUnsavedChanges() { return Boolean(this.editor?.isChanged || (this.editor && this.isNamed?.())); }

  /** Asks before changes that were not saved are lost. */
  async mayLeave() {
    return !this.hasUnsavedChanges || confirm("Leave without saving?", "Your changes will be lost.", "Leave");
  }

  /** Loads a key and shows it. */
  async show(key) {
    this.close();
    const { signal } = this.stopping;
    this.key = key;
    this.current = null;
    this.element.replaceChildren(element("p", { className: "quiet" }, "Loading …"));
    try {
      this.take(await call("key", { key: btoa(key) }, signal));
    } catch (error) {
      if (!signal.aborted) this.element.replaceChildren(this.heading(), element("p", { className: "failure" }, error.message));
      return;
    }
    this.exists = Boolean(this.current);
    this.draw();
    this.follow(signal);
  }

  take({ key, origin = {}, decoded, ttl, secondsLeft }) {
    this.current = key && { ...key, value: atob(key.value), origin, decoded, ttl, expiry: Date.now() + 1000 * (secondsLeft ?? 0) };
    if (this.current) this.onRead(this.key, this.current);
  }

  close() {
    clearInterval(this.clock);
    this.stopping?.abort();
    this.stopping = new AbortController();
    this.editor = null;
    this.isNamed = null;
  }

  heading() {
    return element("h1", {}, line(this.key));
  }

  draw() {
    const { current } = this;
    clearInterval(this.clock);
    this.history = null;
    this.news = element("p", { className: "news", role: "status" });
    const follows = element("label", { className: "follow" },
      element("input", { type: "checkbox", id: "follow", checked: !this.isPaused, onchange: (event) => { this.isPaused = !event.target.checked; } }),
      "Follow changes");
    if (!current) {
      const folder = this.key.slice(0, this.key.lastIndexOf("/") + 1) || this.key;
      this.element.replaceChildren(this.heading(), element("p", {}, "Key not found."),
        element("p", { className: "actions" }, this.historyButton(), this.about.isReadOnly ? null : undoLink(folder), follows),
        this.news, this.historyPlace());
      return;
    }
    const edit = button("Edit", () => this.edit(), { id: "edit" });
    this.value = new ValueView();
    this.value.onFormat = (format) => {
      edit.disabled = format === "decoded";
      edit.title = edit.disabled ? "The decoded text is read-only. Switch to Hex to edit the stored bytes." : "";
    };
    this.value.show(current.value, current.decoded);
    this.element.replaceChildren(this.heading(), this.facts(),
      element("p", { className: "actions" }, this.value.choice, button("Copy", () => this.copy(), { id: "copy" }),
        this.about.isReadOnly ? null : [edit, button("Delete", () => this.remove(), { className: "danger" })],
        this.historyButton(), follows),
      this.news, this.value.body, this.historyPlace());
  }

  facts() {
    const { current } = this;
    const fact = (name, ...value) => element("div", {}, element("dt", {}, name), element("dd", {}, value));
    const facts = element("dl", { className: "facts" },
      fact("revision", count(current.modRevision)), fact("created", count(current.createRevision)),
      fact("version", count(current.version)), fact("size", size(current.value.length)),
      current.origin.time ? fact("last change", clock(current.origin.time)) : null,
      current.origin.author ? fact("author", line(atob(current.origin.author))) : null);
    clearInterval(this.clock);
    if (current.lease) {
      const left = element("span");
      const tick = () => {
        const seconds = (current.expiry - Date.now()) / 1000;
        left.textContent = current.ttl && seconds > 0 ? `${duration(seconds)} left of ${duration(current.ttl)}` : "expired";
      };
      tick();
      this.clock = setInterval(tick, 1000);
      facts.append(fact("lease", element("a", { href: "#/leases/" }, leaseName(current.lease)), " ", left));
    }
    return facts;
  }

  async copy() {
    if (!this.current || this.isEditing) return;
    try {
      await navigator.clipboard.writeText(this.value.text);
      notify({ decoded: "Copied the decoded text.", hex: "Copied the value in hexadecimal." }[this.value.format] ?? "Copied the value.");
    } catch (error) {
      notify("The browser did not allow access to the clipboard.", { isFailure: true, detail: error.message });
    }
  }

  // Changes by other clients

  async follow(signal) {
    while (true) {
      await new Promise((resolve) => { setTimeout(resolve, followInterval); });
      if (signal.aborted) return;
      if (document.hidden) continue;
      try {
        this.tell(await this.refresh(signal));
      } catch (error) {
        if (!signal.aborted) this.tell(`The value may be out of date. ${error.message}`);
      }
    }
  }

  tell(news) {
    if (this.news.textContent !== news) this.news.textContent = news;
  }

  /** Shows the key as it is now, unless it is being edited or following is off. Returns a notice about a change that is not shown. */
  async refresh(signal) {
    const key = btoa(this.key);
    const shown = this.current;
    const { modRevision } = await call("keyRevision", { key }, signal);
    const isChanged = modRevision !== (shown?.modRevision ?? 0);
    // The lease may have been renewed.
    const isOverdue = shown?.lease && shown.expiry < Date.now() + followInterval;
    const isFrozen = () => this.isEditing || this.isPaused;
    const answer = (isChanged || isOverdue) && !isFrozen() ? await call("key", { key }, signal) : null;
    // The tree follows even if the value does not.
    const exists = answer ? Boolean(answer.key) : modRevision !== 0;
    if (exists !== this.exists) this.onChange();
    this.exists = exists;
    if (!answer || isFrozen()) {
      if (!isChanged) return "";
      const change = modRevision ? `has changed (revision ${count(modRevision)})` : "has been deleted";
      return `The key ${change}.${this.isEditing ? " Your edit is kept, and saving will show the differences first." : ""}`;
    }
    this.take(answer);
    if (!shown || !this.current) {
      this.draw();
      return "";
    }
    // The buttons, the chosen format and the history stay in place.
    this.element.querySelector(".facts").replaceWith(this.facts());
    if (this.current.modRevision === shown.modRevision) return "";
    this.value.show(this.current.value, this.current.decoded);
    await this.history?.addNewer();
    return "";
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
    const restore = (value, revision) => this.restore(value, revision);
    this.history = this.history ? null : new History(this.key, { isReadOnly: this.about.isReadOnly, restore });
    this.past.replaceChildren(this.history?.element ?? "");
    if (!this.history) return;
    await this.history.load();
    this.past.scrollIntoView({ block: "nearest" });
  }

  async restore(value, revision) {
    if (!await this.mayLeave()) return;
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
    const loss = this.hasUnsavedChanges ? " Your unsaved changes will be lost." : "";
    if (!await confirm("Delete this key?", `${plainText(key)} (${size(current.value.length)}) will be deleted. Its history is kept until it is compacted.${loss}`, "Delete")) return;
    try {
      await call("delete", { key: btoa(key), modRevision: current.modRevision });
    } catch (error) {
      notify(error.message, { isFailure: true, detail: error.detail });
      return this.isEditing || this.show(key);
    }
    notify("Key deleted.");
    this.onChange();
    await this.show(key);
  }

  edit() {
    if (this.isEditing || !this.current || this.about.isReadOnly || this.value.format === "decoded") return;
    this.editor = new Editor({
      value: this.current.value, format: this.value.format,
      save: (value) => this.save(this.key, value, this.current.modRevision),
      leave: async () => {
        if (!await this.mayLeave()) return;
        this.editor = null;
        this.draw();
        document.getElementById("edit")?.focus();
      },
    });
    this.value.body.replaceChildren(this.editor.element);
    this.value.choice.hidden = document.getElementById("copy").hidden = true;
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
    const suggestion = name.value;
    this.isNamed = () => name.value !== suggestion;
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
      element("p", { className: "fields", onkeydown: this.editor.shortcuts }, element("label", {}, "Name ", name), element("label", {}, "TTL in seconds ", ttl)),
      this.editor.element);
    name.focus();
  }
}

/** What stands beside the tree at first. */
export const nothingChosen = () => element("p", { className: "nothing" }, "Select a key, or press ", element("kbd", {}, "/"), " to search.");
