// The frame and the common parts of the pages that only report: Backup, Settings, Certificates and Limits.

import { button, clock, element } from "./elements.js";
import { encode, line, visible } from "./text.js";

export const quiet = (...text) => element("span", { className: "quiet" }, text);

export const paragraph = (...text) => element("p", { className: "quiet" }, text);

export const warning = (...text) => element("p", { className: "news" }, text);

export const command = (text) => element("code", {}, text);

/** `kind` is `good`, `warning`, `bad`, or empty. */
export const tag = (text, kind = "") => element("span", { className: `tag ${kind}` }, text);

/** A name, path or URL that somebody has chosen. */
export const literal = (text) => line(encode(text));

export const section = (id, heading, ...children) => element("section", { id }, element("h2", {}, heading), children);

/** A list of pairs of a name and its value. Pairs that are false are omitted. */
export const properties = (...pairs) => element("dl", { className: "properties" },
  pairs.filter(Boolean).map(([name, ...value]) => [element("dt", {}, name), element("dd", {}, value)]));

export const missingMembers = (missing) => missing.map(({ id, name, reason }) =>
  warning(visible(`Member ${name || id} is not included: ${reason}`)));

/** Why the cluster or the user does not have a report. */
export const unavailable = (sentence) => element("p", { className: "unavailable" }, visible(sentence));

export const failure = ({ message, detail }) => element("p", { className: "failure", role: "alert" },
  visible(message), detail && !message.includes(detail) ? element("small", {}, visible(detail)) : null);

/** Opens a page whose content `read(signal)` returns, and reads it again on request. */
export function openReport(main, title, read) {
  const content = element("div", {}, paragraph("Loading …"));
  const age = element("small");
  let pending;

  async function load() {
    pending?.abort();
    const { signal } = pending = new AbortController();
    age.textContent = "Loading …";
    const parts = await read(signal).catch(failure);
    if (signal.aborted) return;
    content.replaceChildren(...[parts].flat(Infinity).filter(Boolean));
    age.replaceChildren("As of ", clock(Date.now()));
  }

  main.append(element("div", { className: "page report" },
    element("div", { className: "title" }, element("h1", {}, title), age, button("Refresh", load)), content));
  load();
  return { title, shortcuts: { r: load }, close: () => pending.abort() };
}
