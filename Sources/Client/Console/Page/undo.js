// Returns a folder to an earlier state: the choice of a change, time or revision, a preview, and the result.

import { RecentChanges } from "./changes.js";
import { button, clock, confirm, count, countOf, element, size, table, zone, zoned } from "./elements.js";
import { call, lines } from "./server.js";
import { decode, encode, line, piece, plainText, toAddress } from "./text.js";

/** A link to the undo of a folder, which need not have any keys now. */
export const undoLink = (prefix, text = "Undo …") => element("a", { className: "button", href: `#/undo/${toAddress(prefix)}` }, text);

const changedCount = ({ restored, reverted, deleted }) => restored + reverted + deleted;

function side(pair) {
  if (!pair) return element("span", { className: "quiet" }, "no key");
  const value = pair.summary ? encode(pair.summary) : atob(pair.value);
  return [
    value ? piece(value) : element("span", { className: "quiet" }, "empty"),
    pair.summary || pair.bytes > value.length ? element("small", {}, ` … ${size(pair.bytes)}`) : null,
    pair.hasLease ? [" ", element("span", { className: "tag" }, "lease")] : null,
  ];
}

export class UndoView {
  /** `onChange` is called after keys may have been written. */
  constructor(prefix, { onChange }) {
    this.onChange = onChange;
    const text = { autocomplete: "off", spellcheck: "false" };
    this.folder = element("input", { name: "folder", value: decode(prefix) ?? plainText(prefix), placeholder: "all keys", ...text });
    // A prefix that is not text cannot be edited, and neither can one with line breaks, which the field drops.
    const shown = this.folder.value;
    this.prefix = () => (this.folder.value === shown ? prefix : encode(this.folder.value));
    this.changes = new RecentChanges((revision) => this.choose(revision));
    this.folder.oninput = () => this.changes.loadSoon(this.prefix());
    this.kind = element("select", { name: "kind", "aria-label": "Return to a time or a revision", onchange: () => this.showKind() });
    this.moment = element("input", { name: "moment", required: true, "aria-label": "Time or revision", ...text });
    this.deletedOnly = element("input", { name: "deletedOnly", type: "checkbox" });
    this.hint = element("p", { className: "quiet" });
    this.outcome = element("section", { className: "outcome", "aria-live": "polite" });
    this.fields = element("fieldset", { disabled: true },
      element("p", { className: "fields" }, element("label", {}, "Prefix ", this.folder)),
      this.changes.element,
      element("p", { className: "fields" }, element("label", {}, "Return to ", this.kind, this.moment)),
      this.hint,
      element("p", {}, element("label", {}, this.deletedOnly, "Only restore deleted keys, and leave existing keys unchanged")),
      element("p", { className: "actions" }, element("button", { className: "main" }, "Preview")));
    this.element = element("article", { className: "key undo" }, element("h1", {}, "Undo changes"),
      element("form", {
        // A preview is valid only for the settings that it was made with.
        oninput: () => this.discardPreview(),
        onsubmit: (event) => {
          event.preventDefault();
          this.preview();
        },
      }, this.fields),
      this.outcome);
  }

  async load() {
    this.changes.load(this.prefix());
    const { hasTimes } = await call("undoOptions").catch(() => ({}));
    this.kind.append(...[hasTimes && "time", "revision"].filter(Boolean).map((name) => element("option", { value: name }, name)));
    this.showKind();
    this.fields.disabled = false;
    this.moment.focus();
  }

  showKind() {
    const isTime = this.kind.value === "time";
    this.moment.placeholder = isTime ? "15m" : "";
    this.hint.textContent = isTime
      ? `For example 15m (ago), 2026-12-25T10:15:00Z, or 10:15 in this browser's time zone (${zone()}).`
      : "The history of a key lists its revisions.";
  }

  async choose(revision) {
    this.kind.value = "revision";
    this.moment.value = revision;
    this.showKind();
    await this.preview();
    this.outcome.firstChild?.nextSibling?.scrollIntoView({ block: "nearest" });
  }

  /** An undo that has been confirmed continues. */
  close() {
    this.isClosed = true;
    this.changes.close();
    this.discardPreview();
  }

  discardPreview() {
    this.stopping?.abort();
    this.changes.markAfter(Infinity);
    this.outcome.replaceChildren();
  }

  /** Asks before the user leaves an undo whose result has not been shown yet. */
  async mayLeave() {
    return !this.isWriting || confirm("Leave during the undo?", "It continues, but you will not see its result.", "Leave");
  }

  complain(message, detail = "") {
    this.outcome.replaceChildren(element("p", { className: "failure", role: "alert" }, message, detail ? element("small", {}, detail) : null));
  }

  async preview() {
    this.discardPreview();
    const prefix = this.prefix();
    const request = { prefix: btoa(prefix), isDeletedOnly: this.deletedOnly.checked };
    if (this.kind.value === "time") {
      request.time = zoned(this.moment.value);
    } else {
      // The page shows revisions with separators.
      const digits = this.moment.value.replace(/[\s,]/g, "");
      if (!/^\d{1,15}$/.test(digits)) return this.complain("Enter the revision as a number.");
      request.revision = Number(digits);
    }
    this.stopping = new AbortController();
    this.outcome.replaceChildren(element("p", { className: "quiet" }, "Comparing …"));
    try {
      this.showPlan(prefix, await call("undoPreview", request, this.stopping.signal));
    } catch (error) {
      if (error.name !== "AbortError") this.complain(error.message, error.detail);
    }
  }

  showPlan(prefix, plan) {
    const { restored, reverted, deleted, skipped } = plan.counts;
    const total = changedCount(plan.counts);
    const effect = total ? `${count(restored)} to restore, ${count(reverted)} to revert, ${count(deleted)} to delete` : "Nothing to change";
    const summary = `${effect}${skipped ? `, ${count(skipped)} to skip` : ""}.`;
    const unlisted = total + skipped - plan.changes.length;
    this.changes.markAfter(plan.revision);
    const apply = async () => {
      const subject = prefix ? `The keys that begin with ${plainText(prefix)}` : "All keys";
      if (await confirm(`Change ${countOf(total, "key")}?`, `${subject} return to revision ${count(plan.revision)}: ${summary}`, "Undo")) await this.apply(plan);
    };
    this.outcome.replaceChildren(...[
      element("h2", {}, `Return to revision ${count(plan.revision)}`, plan.time ? [", the state at ", clock(plan.time)] : null),
      element("p", { className: "actions" }, summary, total ? button("Apply", apply, { className: "danger" }) : null),
      plan.omitsV2Keys && element("p", { className: "quiet" }, "The keys of the v2 API are not included."),
      plan.suggestedRevision && element("p", { className: "quiet" }, `To undo revision ${plan.revision} itself, return to revision ${plan.suggestedRevision}.`),
      plan.suggestedPrefix && element("p", { className: "quiet" }, `No key has this prefix. For the v2 directory, use ${plan.suggestedPrefix}.`),
      plan.changes.length && table("Changes", [["action", "action"], "key", "now", "after the undo"], plan.changes.map((change) => [
        element("span", { className: `kind ${change.action}` }, change.action), line(atob(change.key)), side(change.current),
        change.reason ? element("span", { className: "quiet" }, `unchanged: ${change.reason}`) : side(change.target)])),
      unlisted && element("p", { className: "quiet" }, `… and ${count(unlisted)} more.`),
    ].filter(Boolean));
  }

  async apply(plan) {
    const progress = element("p", { className: "quiet" }, "Writing …");
    this.outcome.replaceChildren(progress);
    this.fields.disabled = this.isWriting = true;
    try {
      let result;
      for await (result of lines("undo", { id: plan.id })) {
        if (result.done) progress.textContent = `Writing … ${count(result.done)} of ${count(changedCount(plan.counts))}`;
      }
      if (result?.counts) this.showResult(result);
      else this.complain("The undo was interrupted. Preview the changes again.");
    } catch (error) {
      this.complain(error.message, error.detail);
    }
    this.fields.disabled = this.isWriting = false;
    if (!this.isClosed) this.changes.load(this.prefix());
    this.onChange();
  }

  showResult({ counts, omitted, baseRevision }) {
    const { restored, reverted, deleted, skipped, failed } = counts;
    this.outcome.replaceChildren(...[
      element("h2", {}, `Restored ${count(restored)}, reverted ${count(reverted)}, deleted ${count(deleted)}${skipped ? `, skipped ${count(skipped)}` : ""}`),
      element("p", { className: "quiet" }, `The state before the undo is revision ${count(baseRevision)}.`),
      failed && element("p", { className: "failure", role: "alert" }, `${countOf(failed, "key")} could not be changed.`),
      omitted.length && table("Not written", ["key", "reason"], omitted.map(({ key, reason }) => [line(atob(key)), reason])),
    ].filter(Boolean));
  }
}
