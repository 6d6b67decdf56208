// The members: who leads, who lags, how full they are, what is wrong and what helps.

import { button, confirm, count, countOf, element, notify, size, table } from "./elements.js";
import { call } from "./server.js";
import { plot } from "./plots.js";
import { observed } from "./verdict.js";

const interval = 2000;
/** From this part of the database's limit on, it is called nearly full. */
const nearlyFull = 0.8;

const nameOf = (member) => member.name || member.id;

function role(member) {
  // Behind a gateway, most members are up although the console cannot connect to them.
  const { role: known, state } = observed(member.id) ?? {};
  if (!member.isAnswering && state !== "up") return element("span", { className: "tag bad" }, "unreachable");
  if (member.isAnswering ? member.isLeader : known === "leader") return element("span", { className: "tag good" }, "leader");
  if (!member.isAnswering || known === "read replica") return known;
  return member.isLearner ? "learner" : member.hasLeader ? "follower" : element("span", { className: "tag bad" }, "no leader");
}

function database(member) {
  if (!member.isAnswering) return "";
  const limit = member.databaseBytesMax;
  const part = limit ? member.databaseBytes / limit : 0;
  return element("span", { className: "database" }, size(member.databaseBytes), limit ? element("meter", { value: part, max: 1, high: nearlyFull, title: `${Math.round(100 * part)} % of ${size(limit)}` }) : null,
    element("small", {}, `${size(member.databaseBytesInUse)} in use`));
}

function memory(member) {
  const { anonymous_bytes: used, limit_bytes: limit, held_bytes: held } = observed(member.id)?.report?.memory ?? {};
  if (!used || !limit) return "";
  const holders = Object.entries(held).sort((one, other) => other[1] - one[1]).map(([name, bytes]) => `${name.replace("_", " ")}: ${size(bytes)}`);
  return element("span", { className: "database", title: holders.join("\n") }, `${size(used)} of ${size(limit)}`, element("small", {}, holders[0]));
}

const command = (text) => element("code", {}, text);

/** What to do about an alarm. */
const advice = {
  NOSPACE: (revision, isRaised = true) => element("ol", {},
    element("li", {}, "Delete unneeded keys and compact the history: ", command(`martletctl compact ${revision}`)),
    element("li", {}, "Defragment the members to reclaim disk space: ", command("martletctl defrag --cluster")),
    element("li", {}, "Alternatively, restart the members with a larger ", command("--quota-backend-bytes"), "."),
    isRaised ? element("li", {}, "Disarm the alarm. Until then, writes are rejected.") : null),
  CORRUPT: () => element("ol", {},
    element("li", {}, "This member's data differs from that of the other members. Compare their hashes: ", command("martletctl endpoint hashkv --cluster")),
    element("li", {}, "Remove the member, delete its data directory, and add it again. It then receives the data from the leader."),
    element("li", {}, "Disarm the alarm.")),
};

export function open(main, about) {
  const alarms = element("section", { role: "alert" });
  const list = element("section");
  const plots = element("section", { className: "plots", "aria-label": "Recent activity" });
  let timer;
  let isClosed = false;

  async function disarm(alarm) {
    if (!await confirm(`Disarm the ${alarm.kind} alarm?`, "The alarm is raised again if its cause persists.", "Disarm")) return;
    try {
      await call("disarm", alarm);
      await load();
    } catch (error) {
      notify(error.message, { isFailure: true, detail: error.detail });
    }
  }

  function showAlarms({ members, alarms: raised, failure }) {
    const troubles = raised.map((alarm) => {
      const member = members.find(({ id }) => id === alarm.member);
      return element("article", { className: "alarm" },
        element("h2", {}, `${alarm.kind} alarm on ${member ? nameOf(member) : alarm.member}`),
        (advice[alarm.kind] ?? (() => null))(Math.max(0, ...members.map(({ revision }) => revision ?? 0))),
        about.isReadOnly ? null : button("Disarm", () => disarm(alarm), { className: "needs-root" }));
    });
    for (const member of members) {
      const part = member.databaseBytesMax ? member.databaseBytes / member.databaseBytesMax : 0;
      if (part < nearlyFull || raised.length) continue;
      troubles.push(element("article", { className: "alarm warning" },
        element("h2", {}, `The database of ${nameOf(member)} is ${Math.round(100 * part)} % full`),
        element("p", {}, "When it is full, writes are rejected."), advice.NOSPACE(member.revision, false)));
    }
    if (failure) troubles.push(element("article", { className: "alarm" }, element("h2", {}, failure.error), element("p", {}, failure.detail)));
    // What is read aloud already is not to be read again.
    const text = JSON.stringify([raised, troubles.map((trouble) => trouble.textContent)]);
    if (alarms.dataset.text === text) return;
    alarms.dataset.text = text;
    alarms.replaceChildren(...troubles);
  }

  function showMembers({ members }) {
    list.replaceChildren(table(countOf(members.length, "member"), [
      "name", "role", ["term", "number"], ["revision", "number"], ["lag", "number"], "database", "memory", ["latency", "number"], "version", "address",
    ], members.map((member) => [
      element("b", {}, nameOf(member)), role(member), member.term ?? "", member.revision ? count(member.revision) : "",
      member.isAnswering ? (member.behind ? countOf(member.behind, "entry", "entries") : "–") : "", database(member), memory(member),
      member.isAnswering ? `${member.milliseconds.toFixed(1)} ms` : "", observed(member.id)?.version || (member.version ? `API ${member.version}` : ""),
      element("small", {}, member.endpoint ?? member.addresses.join(" ")),
    ])));
  }

  function showPlots({ members, history }) {
    const ageMax = Math.max(120, ...history.slice(0, 1).map(({ age }) => age));
    const linesOf = (figure) => members.map((member, place) => ({
      name: nameOf(member), place, points: history.map(({ age, rates }) => [age, rates[member.id]?.[figure] ?? null]),
    }));
    if (!members.some(({ hasMetrics }) => hasMetrics)) {
      plots.replaceChildren(element("p", { className: "quiet" }, "Charts are unavailable: the members do not serve /metrics at their client URLs."));
      return;
    }
    plots.replaceChildren(plot("Writes", "keys/s", linesOf(0), ageMax), plot("Reads", "ranges/s", linesOf(1), ageMax),
      plot("Log sync latency", "ms", linesOf(2), ageMax));
  }

  async function load() {
    clearTimeout(timer);
    try {
      const cluster = await call("cluster");
      if (isClosed) return;
      cluster.members.sort((one, other) => nameOf(one).localeCompare(nameOf(other), "en", { numeric: true }));
      showAlarms(cluster);
      showMembers(cluster);
      showPlots(cluster);
    } catch (error) {
      if (isClosed) return;
      list.replaceChildren(element("p", { className: "failure" }, error.message));
    }
    timer = setTimeout(load, interval);
  }

  async function download() {
    try {
      const { ticket } = await call("snapshot");
      location.assign(`/snapshot?${ticket}`);
    } catch (error) {
      notify(error.message, { isFailure: true, detail: error.detail });
    }
  }

  main.append(element("div", { className: "page" },
    element("h1", {}, "Members"), alarms, list, plots,
    element("h2", { className: "needs-root" }, "Snapshot"),
    element("p", { className: "needs-root" }, "A snapshot contains all keys with their history, and all users and leases. ", command("martletctl snapshot restore"), " creates a new cluster from it. ",
      button("Download a snapshot", download, { id: "snapshot" }))));
  load();

  return {
    title: "Members",
    shortcuts: { r: load },
    close() {
      isClosed = true;
      clearTimeout(timer);
    },
  };
}
