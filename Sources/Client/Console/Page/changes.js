// The recent changes of a folder, as the points to which an undo can return.

import { button, clock, count, element, table } from "./elements.js";
import { call } from "./server.js";
import { line, piece } from "./text.js";

/** The pause in typing after which the list follows the prefix, in milliseconds. */
const typingPause = 300;

function effect({ created, modified, deleted, origin }) {
  const total = created + modified + deleted;
  const parts = [[created, "create", "created"], [modified, "put", "modified"], [deleted, "delete", origin.isExpiry ? "expired" : "deleted"]];
  return parts.filter(([number]) => number).map(([number, kind, verb]) =>
    element("div", { className: `kind ${kind}` }, total > 1 ? `${count(number)} ${verb}` : verb));
}

function keys({ key, isKeyCut, created, modified, deleted }) {
  const others = created + modified + deleted - 1;
  return [isKeyCut ? [piece(atob(key)), "…"] : line(atob(key)), others ? element("small", {}, ` and ${count(others)} more`) : null];
}

export class RecentChanges {
  /** `onChoose` gets the revision before the chosen change. */
  constructor(onChoose) {
    this.onChoose = onChoose;
    this.changes = [];
    this.element = element("section", { className: "changes" });
  }

  /** Removes the list at once, so that no change of another prefix can be chosen. */
  close() {
    clearTimeout(this.timer);
    this.stopping?.abort();
    this.changes = [];
    this.element.replaceChildren(element("p", { className: "quiet" }, "Reading the recent changes …"));
  }

  loadSoon(prefix) {
    this.close();
    this.timer = setTimeout(() => this.load(prefix), typingPause);
  }

  async load(prefix, isExhaustive = false) {
    this.close();
    const { signal } = this.stopping = new AbortController();
    try {
      const answer = await call("undoChanges", { prefix: btoa(prefix), isExhaustive }, signal);
      if (!signal.aborted) this.show(prefix, answer);
    } catch (error) {
      if (!signal.aborted) this.element.replaceChildren(element("p", { className: "quiet" }, `The recent changes cannot be listed. ${error.message}`));
    }
  }

  show(prefix, { changes, end, span }) {
    this.changes = changes;
    const ends = {
      limit: "For an older change, enter its time or revision.",
      span: [`The last ${count(span)} revisions were searched. `, button("Search the whole history", () => this.load(prefix, true))],
      compaction: "Older changes have been compacted.",
      beginning: changes.length ? "" : "No key with this prefix was ever written.",
    };
    const rows = changes.map((change) => [
      count(change.revision), change.origin.time ? clock(change.origin.time) : null, change.origin.author ? line(atob(change.origin.author)) : null,
      effect(change), keys(change),
      button("Select", () => this.onChoose(change.revision - 1), { "aria-label": `Select the change of revision ${change.revision} and all later ones` })]);
    this.element.classList.toggle("has-times", changes.some(({ origin }) => origin.time));
    this.element.classList.toggle("has-authors", changes.some(({ origin }) => origin.author));
    this.element.replaceChildren(...(rows.length ? [
      element("h2", {}, "Recent changes"),
      table("", [["revision", "number"], ["time", "time"], ["author", "author"], ["change", "short"], ["keys", "keys"], ""], rows)] : []),
    element("p", { className: "quiet" }, rows.length ? "Select a change to preview the undo of it and all later ones. " : "There are no recent changes. ", ends[end]));
  }

  /** Highlights the changes that a return to `revision` undoes. */
  markAfter(revision) {
    this.element.querySelectorAll("tbody tr").forEach((row, index) => row.classList.toggle("undone", this.changes[index].revision > revision));
  }
}
