// The formats in which a value is displayed and copied.

import { button, element, size } from "./elements.js";
import { colouredJSON, decode, encode, hexDump, isJSON, toHex, visible } from "./text.js";

/** Longer values are shown in part, until the user asks for the rest. */
const shownMax = 200_000;
const labels = { decoded: "Decoded", text: "Text", json: "JSON", hex: "Hex" };

/** The decoder's text, with the names of fields in colour. */
const colouredFields = (text) => text.split("\n").map((row) => {
  const [, indent, name = "", rest] = row.match(/^( *(?:- )?)([\w./-]+(?=:(?: |$)))?(.*)$/s);
  const node = element("div", { className: row.startsWith("#") ? "comment" : null },
    indent, name ? element("span", { className: "name" }, name) : null, visible(rest, "\t"));
  node.style.setProperty("--indent", `${indent.length}ch`);
  return node;
});

/** A value in `body`, and the switch between its formats in `choice`. */
export class ValueView {
  constructor() {
    this.choice = element("span", { className: "choice", role: "group", "aria-label": "Show as" });
    this.body = element("div");
    this.formats = [];
  }

  /** Shows a value, in the format that the user has chosen if it has that one. `decoded` is the server's text for it, if any. */
  show(value, decoded) {
    Object.assign(this, { value, decoded });
    const text = decode(value);
    const formats = [decoded && "decoded", text !== null && "text", text !== null && isJSON(text) && "json", "hex"].filter(Boolean);
    if (formats.join() !== this.formats.join()) {
      this.formats = formats;
      this.choice.replaceChildren(...formats.map((format) => button(labels[format], () => {
        this.chosen = format;
        this.showAs(format);
      }, { "data-format": format })));
    }
    this.showAs([this.chosen, "decoded", "json", "text", "hex"].find((format) => formats.includes(format)));
  }

  showAs(format) {
    this.format = format;
    for (const choice of this.choice.children) choice.setAttribute("aria-pressed", String(choice.dataset.format === format));
    const value = format === "decoded" ? encode(this.decoded.text) : this.value;
    const isLong = value.length > shownMax && !this.showsAll;
    let shown = isLong ? value.slice(0, shownMax) : value;
    while (isLong && format !== "hex" && decode(shown) === null) shown = shown.slice(0, -1);
    const text = decode(shown);
    const nodes = {
      decoded: () => colouredFields(text),
      text: () => visible(text, "\n\t"),
      json: () => (isLong ? visible(text, "\n\t") : colouredJSON(text)),
      hex: () => [hexDump(shown)],
    };
    const scrollTop = this.body.firstChild?.scrollTop ?? 0;
    this.body.replaceChildren(
      value === "" ? element("p", { className: "quiet" }, "The value is empty.")
        : element("pre", { className: format === "decoded" ? "code value decoded" : "code value", tabindex: "0", "aria-label": "Value" }, nodes[format]()),
      isLong ? button(`Show all ${size(value.length)}`, () => { this.showsAll = true; this.showAs(format); }) : "");
    this.body.firstChild.scrollTop = scrollTop;
    this.onFormat?.(format);
  }

  /** The whole value for the clipboard. Text and JSON are exactly as stored. */
  get text() {
    return this.format === "decoded" ? this.decoded.text : this.format === "hex" ? toHex(this.value) : decode(this.value);
  }
}
