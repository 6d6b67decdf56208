// The limits of prefixes, users and roles, and how much of each is used.

import { count, element, size, table } from "./elements.js";
import { command, missingMembers, openReport, paragraph, quiet, section, unavailable } from "./report.js";
import { call } from "./server.js";
import { line, toAddress } from "./text.js";

/** A size in the kind of unit in which the limit `max` was chosen: 10 MB stays 10 MB, and 1 GiB stays 1 GiB. */
function sizeLike(bytes, max) {
  const reduced = (number, base) => (number > 0 && number % base === 0 ? reduced(number / base, base) : number);
  if (reduced(max, 1024) < reduced(max, 1000)) return size(bytes);
  let [value, unit] = [bytes, 0];
  while (value >= 1000 && unit < 4) [value, unit] = [value / 1000, unit + 1];
  return `${Number(value.toFixed(value >= 100 ? 0 : 1))} ${["B", "kB", "MB", "GB", "TB"][unit]}`;
}

function use({ used, max }, text = count) {
  const format = (value) => text(value, max);
  if (max <= 0) return [format(used), quiet(", unlimited")];
  const share = used / max;
  return [`${format(used)} of ${format(max)}`, element("meter", { value: share, low: 0.8, high: 0.99, optimum: 0 }),
    element("span", { className: share >= 1 ? "percent failure" : "percent" }, `${Math.floor(share * 100)}%`)];
}

const rejected = ({ rejections }) => element("span", { className: rejections ? "failure" : "" }, count(rejections));

function prefixLink({ name }) {
  const prefix = atob(name);
  return element("a", { href: `#/keys/${toAddress(prefix)}` }, prefix ? line(prefix) : "(all keys)");
}

function describe({ unavailable: reason, limits, missing }) {
  if (reason) return unavailable(reason);
  if (!limits.length) return element("p", { className: "unavailable" }, "No limits are set. To set one, run ", command("martletctl limit set"), ".");
  const [prefixes, users, roles] = ["prefix", "user", "role"].map((kind) => limits.filter(({ subject }) => subject === kind));
  const numbers = (...headings) => headings.map((heading) => [heading, "number"]);
  const ofUsers = (kind, title, listed) => listed.length > 0 && section(`${kind}-limits`, title,
    table("", [kind, ...numbers("requests/s", "watches", "read/s", "written/s", "leases", "rejected")],
      listed.map((limit) => [line(atob(limit.name)), use(limit.rate), use(limit.watches),
        limit["read-rate"].max > 0 ? use(limit["read-rate"], sizeLike) : quiet("unlimited"),
        use(limit["write-rate"], sizeLike), use(limit.leases), rejected(limit)])));
  return [missingMembers(missing),
    prefixes.length > 0 && section("prefix-limits", "Prefixes", table("", ["prefix", ...numbers("size", "keys", "history", "rejected")],
      prefixes.map((limit) => [prefixLink(limit), use(limit.bytes, sizeLike), use(limit.keys),
        limit.bytes.max > 0 ? sizeLike(limit.history, limit.bytes.max) : "", rejected(limit)]))),
    ofUsers("user", "Users", users), ofUsers("role", "Roles", roles),
    users.length + roles.length > 0 && paragraph("Rates and watches are limited on each member. The figures are those of the busiest member."),
    paragraph("Rejected requests are counted since the members started.")];
}

export const open = (main) => openReport(main, "Limits", async (signal) => describe(await call("limits", {}, signal)));
