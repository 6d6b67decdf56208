// The limits of prefixes and users, and how much of each is used.

import { count, element, size, table } from "./elements.js";
import { command, missingMembers, openReport, paragraph, quiet, section, unavailable } from "./report.js";
import { call } from "./server.js";
import { line, toAddress } from "./text.js";

function use({ used, max }, format = count) {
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
  const [prefixes, users] = [false, true].map((kind) => limits.filter(({ isUser }) => isUser === kind));
  const numbers = (...headings) => headings.map((heading) => [heading, "number"]);
  return [missingMembers(missing),
    prefixes.length > 0 && section("prefix-limits", "Prefixes", table("", ["prefix", ...numbers("size", "keys", "rejected")],
      prefixes.map((limit) => [prefixLink(limit), use(limit.bytes, size), use(limit.keys), rejected(limit)]))),
    users.length > 0 && section("user-limits", "Users", table("", ["user", ...numbers("requests/s", "watches", "rejected")],
      users.map((limit) => [line(atob(limit.name)), use(limit.rate), use(limit.watches), rejected(limit)])),
    paragraph("A user's limits apply on each member. The figures are those of the busiest member.")),
    paragraph("Rejected requests are counted since the members started.")];
}

export const open = (main) => openReport(main, "Limits", async (signal) => describe(await call("limits", {}, signal)));
