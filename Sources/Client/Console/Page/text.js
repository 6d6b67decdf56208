// Shows bytes as text in which nothing hides: control characters, marks that turn the direction of writing, and
// bytes that are no text are shown by their names.

import { element } from "./elements.js";

const names = {
  "\0": "NUL", "\t": "TAB", "\n": "LF", "\r": "CR", "\x1b": "ESC", "\x7f": "DEL", "\u00ad": "SHY", "\u061c": "ALM",
  "\u200b": "ZWSP", "\u200c": "ZWNJ", "\u200d": "ZWJ", "\u200e": "LRM", "\u200f": "RLM", "\u202a": "LRE", "\u202b": "RLE",
  "\u202c": "PDF", "\u202d": "LRO", "\u202e": "RLO", "\u2066": "LRI", "\u2067": "RLI", "\u2068": "FSI", "\u2069": "PDI",
  "\ufeff": "BOM",
};
const hidden = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Co}\ufff9-\ufffb]/u;

export const toBytes = (string) => Uint8Array.from(string, (character) => character.charCodeAt(0));

export function fromBytes(bytes) {
  let string = "";
  for (let start = 0; start < bytes.length; start += 8192) string += String.fromCharCode(...bytes.subarray(start, start + 8192));
  return string;
}

/** The end of the range of all keys that begin with `key`, as members know it. */
export function endOfPrefix(key) {
  const rest = key.replace(/\xff+$/, "");
  return rest && rest.slice(0, -1) + String.fromCharCode(rest.charCodeAt(rest.length - 1) + 1);
}

/** The bytes of what somebody typed. */
export const encode = (text) => fromBytes(new TextEncoder().encode(text));

/** The text that the bytes are in UTF-8; null when they are none. */
export function decode(string) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(toBytes(string));
  } catch {
    return null;
  }
}

const mark = (name, title) => element("span", { className: "mark", title }, name);

function markOf(character) {
  const code = character.codePointAt(0).toString(16).toUpperCase().padStart(4, "0");
  return mark(names[character] || `U+${code}`, `invisible character U+${code}`);
}

/** The text as nodes, with marks for what cannot be seen. `plain` has what is left as it is. */
export function visible(text, plain = "") {
  if (!hidden.test(text)) return [text];
  const nodes = [];
  let run = "";
  for (const character of text) {
    if (!hidden.test(character) || plain.includes(character)) {
      run += character;
      continue;
    }
    nodes.push(run, markOf(character));
    run = "";
  }
  nodes.push(run);
  return nodes.filter((node) => node !== "");
}

/** A key, or a short piece of a value, in one line. Bytes that are no text are marked one by one. */
export function line(string, className = "") {
  const text = decode(string);
  return element("bdi", { className: `bytes ${className}` }, text === null ? broken(string) : visible(text));
}

/** How many characters at the end of a long name always stay visible. */
const tailLength = 6;

/** How many leading characters a name has in common with another. */
function commonLength(characters, other) {
  const others = Array.from(decode(other) ?? other);
  const place = characters.findIndex((character, index) => character !== others[index]);
  return place < 0 ? characters.length : place;
}

/**
 * A name that is shortened in the middle when it does not fit. Its end stays visible, and so do the places where it
 * begins to differ from its neighbours.
 */
export function shortened(string, className = "", neighbours = []) {
  const text = decode(string);
  const characters = Array.from(text ?? string);
  if (characters.length <= 2 * tailLength) return line(string, className);
  const part = (from, to, name) => {
    const slice = characters.slice(from, to).join("");
    return line(text === null ? slice : encode(slice), name);
  };
  const tailStart = characters.length - tailLength;
  const differences = neighbours.map((other) => commonLength(characters, other) - 2)
    .filter((place) => place > tailLength && place < tailStart - 2).sort((one, other) => one - other);
  const parts = [];
  let done = 0;
  for (const place of [...differences, tailStart]) {
    if (place > done) parts.push(part(done, place, "head"));
    parts.push(part(Math.max(place, done), place + tailLength, "tail"));
    done = place + tailLength;
  }
  return element("span", { className: `shortened ${className}`, title: plainText(string) }, parts);
}

/** A piece of a longer value: its ends may be in the middle of a character. */
export function piece(string, className = "") {
  const text = new TextDecoder().decode(toBytes(string)).replace(/^\ufffd{1,3}|\ufffd{1,3}$/g, "");
  return text.includes("\ufffd") ? line(string, className) : element("bdi", { className: `bytes ${className}` }, visible(text));
}

function broken(string) {
  const nodes = [];
  for (let place = 0; place < string.length;) {
    const length = [1, 2, 3, 4].find((count) => decode(string.slice(place, place + count)) !== null);
    if (length) nodes.push(...visible(decode(string.slice(place, place + length))));
    else nodes.push(mark(`\\x${string.charCodeAt(place).toString(16).padStart(2, "0")}`, "invalid UTF-8 byte"));
    place += length || 1;
  }
  return nodes;
}

/** A key as plain text, for titles and labels. */
export const plainText = (string) => line(string).textContent;

// Hexadecimal

const hex = (number, length) => number.toString(16).padStart(length, "0");

/** Lines of 16 bytes, with their places and what is readable of them. */
export function hexDump(string) {
  const lines = [];
  for (let place = 0; place < string.length; place += 16) {
    const part = string.slice(place, place + 16);
    const codes = Array.from(part, (character) => hex(character.charCodeAt(0), 2)).join(" ");
    lines.push(`${hex(place, 8)}  ${codes.padEnd(47)}  ${part.replace(/[^\x20-\x7e]/g, ".")}`);
  }
  return lines.join("\n");
}

export const toHex = (string) =>
  (Array.from(string, (character) => hex(character.charCodeAt(0), 2)).join(" ").match(/.{1,48}/g) || []).map((part) => part.trim()).join("\n");

/** The bytes that hexadecimal digits stand for; null when there is something else among them. */
export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) return null;
  return (digits.match(/../g) || []).map((pair) => String.fromCharCode(parseInt(pair, 16))).join("");
}

// JSON

export function isJSON(text) {
  try {
    const value = JSON.parse(text);
    return typeof value === "object" && value !== null;
  } catch {
    return false;
  }
}

const tokens = /("(?:[^"\\]|\\.)*")|([{}[\],:])|([^\s{}[\],:"]+)/g;

/**
 * The tokens of valid JSON with line breaks and indentation. Numbers and texts stay letter by letter as they are:
 * a browser would round large numbers. Calls `add(text, kind)` for each piece.
 */
function arrange(text, add) {
  let depth = 0;
  let before = "";
  const lineBreak = () => add(`\n${"  ".repeat(depth)}`, "");
  const parts = [...text.matchAll(tokens)];
  parts.forEach(([token, string, sign], index) => {
    const isEnd = token === "}" || token === "]";
    if (isEnd) depth -= 1;
    if (isEnd ? !"{[".includes(before) : before !== "" && "{[,".includes(before)) lineBreak();
    const isName = string && parts[index + 1]?.[0] === ":";
    add(token, sign ? "" : string ? (isName ? "name" : "string") : "number");
    if (token === ":") add(" ", "");
    if (token === "{" || token === "[") depth += 1;
    before = sign ? token : "x";
  });
}

export function formatJSON(text) {
  let formatted = "";
  arrange(text, (part) => { formatted += part; });
  return formatted;
}

export function compactJSON(text) {
  return Array.from(text.matchAll(tokens), ([token]) => token).join("");
}

/** The JSON as nodes with a colour for each kind. */
export function colouredJSON(text) {
  const nodes = [];
  arrange(text, (part, kind) => nodes.push(kind ? element("span", { className: kind }, visible(part)) : part));
  return nodes;
}

// Addresses

/** A key as a part of the page's address; one that is no text is in base64 behind a tilde. */
export function toAddress(string) {
  const text = decode(string);
  if (text === null || text.startsWith("~")) return `~${encodeURIComponent(btoa(string))}`;
  return encodeURIComponent(text).replace(/%2F/g, "/").replace(/%3A/g, ":");
}

export function fromAddress(address) {
  try {
    const text = decodeURIComponent(address);
    return text.startsWith("~") ? atob(text.slice(1)) : encode(text);
  } catch {
    return "";
  }
}
