// The continuous backup: its last verification, its progress, and each member's part in it.

import { clock, count, duration, element, size, table } from "./elements.js";
import { command, literal, openReport, paragraph, properties, quiet, section, tag, unavailable } from "./report.js";
import { call } from "./server.js";
import { visible } from "./text.js";
import { problem } from "./verdict.js";

const position = ({ revision, time }) => [`revision ${count(revision)}`, time > 0 ? [", the state at ", clock(time)] : null];

/** It says "restorable" only of a point that was read back, and only while nothing casts doubt on it. */
function verification({ verification: report, failure }) {
  const { last, doubt, failures, intervalMilliseconds: interval } = report;
  const result = failures ? tag("failed", "bad") : doubt ? tag("in doubt", "warning")
    : !last ? tag("not verified", "warning") : failure ? tag("passed, but the target fails now", "warning") : tag("restorable", "good");
  return properties(
    ["result", result, doubt ? [" ", visible(doubt)] : null],
    last && [doubt || failures ? "last success" : "verified at", clock(last.time), quiet(` (${duration(last.ageMilliseconds / 1000)} ago)`)],
    last && ["verified up to", position(last.position)],
    last && ["method", last.limitation ? ["read back, but not rebuilt: ", visible(last.limitation)] : "read back, rebuilt, and compared with the cluster"],
    ["schedule", interval > 0 ? `every ${duration(interval / 1000)}` : "disabled"]);
}

function upload({ name, backup }, hasAuthorities) {
  return properties(
    ["target", literal(backup.url)],
    backup.earliest && ["earliest restore point", position(backup.earliest)],
    ["written up to", backup.latest ? position(backup.latest) : "no known restore point"],
    ["lag", backup.lagMilliseconds < 1000 ? "less than 1 s" : duration(backup.lagMilliseconds / 1000)],
    ["uploaded by", literal(name)],
    ["encrypted", backup.isEncrypted ? "yes" : "no"],
    hasAuthorities !== undefined && ["authorities", hasAuthorities ? "included, encrypted for the recovery key"
      : ["not included, so clients need new certificates after a restore. See ", command("martletctl authority recovery-key")]]);
}

function memberRow({ name, hasReport, isUploader, backup }) {
  if (!backup) return [literal(name), hasReport ? tag("no target") : tag("no report", "warning"), "", ""];
  const state = backup.failure ? tag("failing", "bad") : isUploader ? tag("uploading", "good") : tag("not uploading");
  return [literal(name), state, `${size(backup.heldBytes)} of ${size(backup.heldBytesMax)}`, literal(backup.url)];
}

function describe({ unavailable: reason, members, standby, problems, hasAuthorities }) {
  if (reason) return unavailable(reason);
  const isSerious = problems.some(({ severity }) => severity !== "note");
  const list = problems.length > 0 && element("ul", { className: isSerious ? "problems alarm warning" : "problems" }, problems.map(problem));
  if (standby) {
    return [list, section("standby", "This endpoint is a standby", properties(
      ["follows", literal(standby.url)],
      ["applied up to", standby.applied ? position(standby.applied) : "nothing yet"],
      ["available up to", standby.available ? position(standby.available) : "unknown"]),
    paragraph("The primary cluster uploads and verifies this backup."))];
  }
  if (!members.some(({ backup }) => backup)) {
    if (list) return [list, unavailable("Nothing is being backed up.")];
    const subject = members.every(({ hasReport }) => hasReport) ? "The cluster has no continuous backup" : "No responding member has a backup target";
    return element("p", { className: "unavailable" }, `${subject}. To start one, run `, command("martletctl setting set backup-url URL"),
      ", or start the members with ", command("--backup-url"), ".");
  }
  const uploader = members.find(({ isUploader }) => isUploader);
  return [list,
    uploader ? [
      section("verification", "Last verification", verification(uploader.backup)),
      section("upload", "Upload", upload(uploader, hasAuthorities)),
    ] : unavailable("No member uploads the backup now, so its progress and its last verification are unknown."),
    section("targets", "Members", table("", ["member", "state", ["log kept for the backup", "number"], "target"], members.map(memberRow)))];
}

export const open = (main) => openReport(main, "Backup", async (signal) => describe(await call("backup", {}, signal)));
