// The cluster's settings, and the value that each member uses.

import { clock, element, size, table } from "./elements.js";
import { command, literal, missingMembers, openReport, paragraph, quiet, tag, unavailable, warning } from "./report.js";
import { call } from "./server.js";
import { visible } from "./text.js";

const sources = { default: () => tag("default"), setting: () => tag("cluster setting", "good"), flag: () => tag("own flag") };

/** A number of bytes is followed by its size. */
const shown = (name, value) => [literal(value), name.endsWith("-bytes") && /^\d{4,}$/.test(value) && element("small", {}, ` (${size(Number(value))})`)];

function stored({ name, value, author, time }) {
  return [value ? shown(name, value) : quiet("not set"),
    time > 0 && element("small", { className: "line" }, value ? "set " : "unset ", clock(time), author && [" by ", literal(author)])];
}

/** One entry for each group of members that use the same value for the same reason. */
function effective({ name, members }) {
  const groups = Map.groupBy(members, ({ value, source, overrides, problem }) => JSON.stringify([value, source, overrides, problem]));
  return [...groups.values()].map((group) => {
    const [{ value, source, overrides, problem }] = group;
    return element("div", { className: "effective" },
      value ? shown(name, value) : quiet("none"), " ", overrides ? tag("own flag overrides the setting", "warning") : sources[source](),
      element("small", {}, " on ", visible(group.map((member) => member.name).sort().join(", "))),
      problem && element("div", { className: "failure" }, "The setting is not in effect: ", visible(problem)));
  });
}

function describe({ unavailable: reason, settings, missing, isBackupPaused }) {
  if (reason) return unavailable(reason);
  return [missingMembers(missing),
    isBackupPaused && warning("The backup is paused, because a restore, a recovery or a promotion has inherited backup-url. Set it again to resume."),
    table("", [["setting", "short"], "cluster's value", "effective value and source"],
      settings.map((setting) => [literal(setting.name), stored(setting), effective(setting)])),
    paragraph("A member's own flag takes precedence over the cluster's value. To change a value, run ", command("martletctl setting set NAME VALUE"), ".")];
}

export const open = (main) => openReport(main, "Settings", async (signal) => describe(await call("settings", {}, signal)));
