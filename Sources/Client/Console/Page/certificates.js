// The authorities, client certificates and join tokens of a managed cluster, and the members' own certificates.

import { clock, count, duration, element, table } from "./elements.js";
import { command, failure, literal, openReport, paragraph, quiet, section, tag, unavailable, warning } from "./report.js";
import { call } from "./server.js";
import { visible } from "./text.js";

/** The most rows of a table. */
const shownMax = 200;

/** As many digits as martletctl prints. They are enough for `certificate revoke`. */
const serial = (digits) => element("span", { className: "bytes", title: digits }, digits.slice(0, 16));

function principal({ user, member, serial: digits }) {
  if (member) return ["member ", literal(member)];
  return user ? [literal(user), digits && [" with ", serial(digits)]] : "unknown";
}

const action = (done) => [clock(done.time), element("small", { className: "line" }, "by ", principal(done))];

const revocation = ({ time, user }) => [tag("revoked", "bad"), user && element("small", {}, " by ", literal(user)), element("small", { className: "line" }, clock(time))];

/** A table of the first rows only. */
const firstRows = (headings, items, row) => [table("", headings, items.slice(0, shownMax).map(row)),
  items.length > shownMax && paragraph(`… and ${count(items.length - shownMax)} more.`)].filter(Boolean);

function authoritySection({ generations, active, isUrgent, recoveryKey, awaited, excluded }, names) {
  const role = (number) => (number === active ? tag("active", "good")
    : number < active ? tag("trusted until it is retired", "warning") : tag("being distributed", "warning"));
  return section("authorities", "Authorities",
    isUrgent && warning("A rotation after a theft is not complete. Run ", command("martletctl authority retire --force"), "."),
    generations.length > 1 && awaited.length > 0 && warning("The rotation waits for these members: ", names(awaited)),
    excluded.length > 0 && warning("These members have missed a rotation, and cannot connect: ", names(excluded)),
    table("", ["generation", "name", "state", "created"], generations.toReversed().map(({ number, name, created }) =>
      [`${number}`, literal(name), role(number), created ? action(created) : quiet("with the cluster")])),
    recoveryKey ? paragraph("Backups contain the authorities, encrypted for the recovery key that was set at ", clock(recoveryKey.time), " by ", principal(recoveryKey), ".")
      : paragraph("There is no recovery key, so a restore creates new authorities."));
}

/** A certificate and its successors show the same serial number, so only the one that was used last is kept. */
function onePerSerial(uses) {
  const recency = ({ isConnected, lastUsed }) => (isConnected ? Infinity : lastUsed ?? 0);
  const latest = new Map();
  for (const use of uses) {
    const digits = use.certificate.serial.slice(0, 16);
    if (!latest.has(digits) || recency(use) > recency(latest.get(digits))) latest.set(digits, use);
  }
  return [...latest.values()];
}

function outdatedSection({ generations, active, outdated }) {
  if (generations[0].number >= active) return null;
  const retire = command("martletctl authority retire");
  if (!outdated.length) return section("outdated", "Clients of an old authority", paragraph("No known client depends on an old authority. Run ", retire, "."));
  return section("outdated", "Clients of an old authority",
    firstRows(["user", ["serial", "short"], "generation", "last used"], onePerSerial(outdated), ({ certificate, isConnected, lastUsed }) => [
      literal(certificate.user), serial(certificate.serial), `${certificate.generation}`,
      isConnected ? tag("connected now", "warning") : lastUsed ? clock(lastUsed) : quiet("not since the members started")]),
    paragraph("Clients that renew their certificates follow by themselves. Give the others new ones with ", command("martletctl user certificate"), ", and then run ", retire, "."));
}

function certificateSection(certificates, { expiring }, filter) {
  function state({ serial: digits, revoked, expires }) {
    if (revoked) return revocation(revoked);
    if (expires < Date.now()) return expiring.includes(digits) ? tag("expired, still in use", "warning") : tag("expired");
    return expiring.includes(digits) ? tag(`expires in ${duration((expires - Date.now()) / 1000)}`, "warning") : tag("valid", "good");
  }
  const list = element("div");
  filter.oninput = () => {
    const text = filter.value.trim().toLowerCase();
    const found = certificates.toReversed().filter(({ user, serial: digits, issued }) =>
      [user, digits, issued.user, issued.serial].some((field) => field?.toLowerCase().includes(text)));
    list.replaceChildren(...(found.length ? firstRows(["user", ["serial", "short"], "generation", "issued", "expires", "state"], found,
      (one) => [literal(one.user), serial(one.serial), `${one.generation}`, action(one.issued), clock(one.expires), state(one)])
      : [paragraph(text ? "No certificate matches." : "No certificates are recorded.")]));
  };
  filter.oninput();
  return section("certificates", "Client certificates", filter, list);
}

function tokenSection(tokens) {
  function state({ isUsed, member, revoked, expires }) {
    if (isUsed) return [tag("used"), element("small", {}, " by ", member ? literal(member) : "a removed member")];
    return revoked ? revocation(revoked) : expires < Date.now() ? tag("expired") : tag("valid", "good");
  }
  return section("tokens", "Join tokens", !tokens.length ? paragraph("No tokens are recorded.")
    : firstRows([["ID", "short"], "admits", "issued", "expires", "state"], tokens.toReversed(),
      (token) => [literal(token.id), token.isReadReplica ? "read replica" : "voter", action(token.issued), clock(token.expires), state(token)]));
}

function memberSection(members) {
  const rows = members.flatMap(({ id, name, report }) => (report?.certificates ?? []).map(({ use, file, expires, renews_itself: renews }) => [
    literal(name || id), literal(use), [clock(1000 * expires), 1000 * expires < Date.now() && [" ", tag("expired", "bad")]],
    renews ? "automatic" : "manual", literal(file)]));
  return rows.length > 0 && section("member-certificates", "Certificates of the members", table("", ["member", ["use", "short"], "expires", "renewal", "file"], rows));
}

export function open(main) {
  const filter = element("input", { type: "search", name: "filter", "aria-label": "Filter the certificates", placeholder: "user, issuer or serial", autocomplete: "off" });
  const page = openReport(main, "Certificates", async (signal) => {
    // The members' certificates are known to every user, and without a quorum.
    const [answer, { members }] = await Promise.all([call("credentials", {}, signal).catch((error) => ({ error })), call("status", {}, signal)]);
    const { error, unavailable: reason, authorities, certificates, tokens } = answer;
    const names = (ids) => visible(ids.map((id) => members.find((member) => member.id === id)?.name || id).sort().join(", "));
    return [error ? failure(error) : reason ? unavailable(reason) : [
      authoritySection(authorities, names), outdatedSection(authorities), certificateSection(certificates, authorities, filter), tokenSection(tokens),
    ], memberSection(members)];
  });
  page.shortcuts["/"] = () => filter.focus();
  return page;
}
