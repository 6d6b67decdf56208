// The editor of a value.

import { button, confirm, element } from "./elements.js";
import { call } from "./server.js";
import { compactJSON, decode, encode, formatJSON, fromHex, toHex } from "./text.js";

/** Edits bytes as text, as JSON that is checked, or in hexadecimal. */
export class Editor {
  constructor({ value, format, save, leave }) {
    const text = decode(value);
    // A text area knows only one kind of line end. Where a value mixes them, or has others, hexadecimal is left.
    this.lineEnd = text?.includes("\r\n") ? "\r\n" : "\n";
    const isText = text !== null && text.replaceAll("\r\n", this.lineEnd === "\r\n" ? "" : "\r\n").match(this.lineEnd === "\r\n" ? /[\r\n]/ : /\r/) === null;
    this.save = save;
    this.shortcuts = (event) => {
      const action = event.key === "Escape" ? leave : (event.ctrlKey || event.metaKey) && event.key === "s" ? () => this.submit() : null;
      if (!action || event.isComposing) return;
      // Otherwise the same Esc would close the question that it opens.
      event.preventDefault();
      action();
    };
    this.area = element("textarea", { className: "code", spellcheck: "false", rows: "16", "aria-label": "Value" });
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
    this.element = element("div", { className: "editor", onkeydown: this.shortcuts },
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

  /** Validates the text if it must be JSON, and shows the error. */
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
    if (await this.maySave(bytes)) await this.save(bytes);
  }

  /** Asks before a value that was valid JSON or YAML is replaced by one that is not. */
  async maySave(bytes) {
    if (!this.startBytes) return true;
    try {
      const { objection } = await call("syntax", { old: btoa(this.startBytes), new: btoa(bytes) });
      if (!objection || await confirm("Save an invalid value?", objection, "Save anyway")) return true;
      this.complain(`${objection} Nothing was saved.`);
    } catch (error) {
      this.complain(error.message, error.detail);
    }
    return false;
  }

  complain(message, detail = "", more = []) {
    this.trouble.replaceChildren(element("p", { className: "failure" }, message, detail && detail !== message ? element("small", {}, detail) : null), ...more);
  }
}
