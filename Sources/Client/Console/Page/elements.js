// Makes elements. Text becomes text nodes: nothing that users have stored is ever read as markup.

/** An element with attributes, listeners (`onclick`), properties that are no text (`hidden`) and children. */
export function element(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || value === false) continue;
    if (typeof value === "function" || key in properties) made[key] = value;
    else made.setAttribute(key, value === true ? "" : value);
  }
  made.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false));
  return made;
}

const properties = { value: true, checked: true, disabled: true, hidden: true, className: true, textContent: true };

export const button = (text, onclick, attributes = {}) => element("button", { type: "button", onclick, ...attributes }, text);

/** A table; `headings` are texts, or pairs of a text and the class of its column. */
export function table(caption, headings, rows) {
  const columns = headings.map((heading) => (Array.isArray(heading) ? heading : [heading, ""]));
  return element("div", { className: "table" }, element("table", {},
    caption ? element("caption", {}, caption) : null,
    element("thead", {}, element("tr", {}, columns.map(([text, kind]) => element("th", { scope: "col", className: kind }, text)))),
    element("tbody", {}, rows.map((cells) => element("tr", {},
      cells.map((cell, index) => element("td", { className: columns[index][1], "data-heading": columns[index][0] }, cell)))))));
}

const numbers = new Intl.NumberFormat("en");

/** 1234567 as 1,234,567. */
export const count = (number) => numbers.format(number);

export const countOf = (number, one, many = `${one}s`) => `${count(number)} ${number === 1 ? one : many}`;

/** Bytes with the unit that suits. */
export function size(bytes) {
  let [value, unit] = [bytes, 0];
  while (value >= 1000 && unit < 4) [value, unit] = [value / 1024, unit + 1];
  return `${unit === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
}

/** The ID of a lease as etcd's tools write it. */
export const leaseName = (id) => id.padStart(16, "0");

/** Seconds as people say them. */
export function duration(seconds) {
  if (seconds < 120) return `${Math.max(0, Math.round(seconds))} s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

const clocks = new Intl.DateTimeFormat("sv", {
  year: "numeric", month: "2-digit", day: "2-digit", hour: "2-digit", minute: "2-digit", second: "2-digit",
});

const twoDigits = (number) => String(number).padStart(2, "0");

/** The offset of the browser's time zone at a date, such as +05:30. */
function offset(date) {
  const minutes = -Math.round(date.getTimezoneOffset());
  return `${minutes < 0 ? "-" : "+"}${twoDigits(Math.floor(Math.abs(minutes) / 60))}:${twoDigits(Math.abs(minutes) % 60)}`;
}

/** The browser's time zone at a date, such as UTC or UTC+05:30. */
export const zone = (date = new Date()) => `UTC${offset(date).replace("+00:00", "")}`;

/** Milliseconds since 1970 in the browser's time zone, such as 2026-12-25 10:15:00 UTC+01:00. The tooltip has the exact time in UTC. */
export function clock(milliseconds, { hasDate = true } = {}) {
  const date = new Date(milliseconds);
  if (Number.isNaN(date.getTime())) return element("span", { className: "quiet" }, "invalid time");
  const text = clocks.format(date);
  return element("time", { datetime: date.toISOString(), title: date.toISOString() }, `${hasDate ? text : text.split(" ")[1]} ${zone(date)}`);
}

/** Converts a time as `clock` writes it to RFC 3339. The date defaults to today, and the zone to the browser's. Other text is returned unchanged. */
export function zoned(text) {
  const match = text.trim().match(/^(?:(\d{4}-\d\d-\d\d)[ T])?(\d\d?:\d\d)(:\d\d(?:\.\d+)?)?( UTC([+-]\d\d:\d\d)?)?$/);
  if (!match) return text;
  const [, day = clocks.format(new Date()).split(" ")[0], minute, second = ":00", hasZone, given = "Z"] = match;
  const local = `${day}T${minute.padStart(5, "0")}${second}`;
  if (Number.isNaN(Date.parse(local))) return text;
  return local + (hasZone ? given : offset(new Date(local)));
}

/** Tells something at the top of the page; what went wrong stays until it is closed, or until `clearFailure`. */
export function notify(message, { isFailure = false, detail = "" } = {}) {
  const place = document.getElementById("notices");
  const notice = element("div", { className: isFailure ? "notice failure" : "notice", role: isFailure ? "alert" : null },
    element("p", {}, message, detail && detail !== message ? element("small", {}, detail) : null),
    button("×", () => notice.remove(), { "aria-label": "Close" }));
  place.replaceChildren(notice);
  if (!isFailure) setTimeout(() => notice.remove(), 6000);
}

export const clearFailure = () => document.querySelector("#notices .failure")?.remove();

export const clearNotices = () => document.getElementById("notices").replaceChildren();

/** Asks before something that cannot be taken back. */
export function confirm(question, explanation, action) {
  return new Promise((resolve) => {
    const dialog = element("dialog", { "aria-labelledby": "question" },
      element("h2", { id: "question" }, question), element("p", {}, explanation),
      element("form", { method: "dialog" },
        element("button", { value: "no", autofocus: true }, "Cancel"),
        element("button", { value: "yes", className: "danger" }, action)));
    dialog.onclose = () => {
      dialog.remove();
      resolve(dialog.returnValue === "yes");
    };
    document.body.append(dialog);
    dialog.showModal();
  });
}
