// Leases, and what is held by them: locks and elections.

import { button, confirm, countOf, duration, element, leaseName, notify, table } from "./elements.js";
import { call } from "./server.js";
import { line, piece, toAddress } from "./text.js";

const keyLink = (key) => element("a", { href: `#/key/${toAddress(atob(key))}` }, line(atob(key)));

export function open(main, about) {
  const content = element("div", { "aria-live": "off" });

  async function revoke(lease) {
    if (!await confirm(`Revoke lease ${leaseName(lease.id)}?`, `${countOf(lease.keyCount, "attached key")} will be deleted immediately.`, "Revoke")) return;
    try {
      await call("revoke", { lease: lease.id });
      notify(`Lease ${leaseName(lease.id)} was revoked.`);
    } catch (error) {
      notify(error.message, { isFailure: true, detail: error.detail });
    }
    await load();
  }

  const holder = ({ key, value, lease, secondsLeft }, isElection) => element("div", {},
    isElection && value ? [element("b", {}, piece(atob(value))), " "] : null, keyLink(key), " ",
    element("small", {}, `lease ${leaseName(lease)}, ${duration(secondsLeft)} left`));

  function queues(caption, kind, all, heading) {
    if (!all.length) return element("p", { className: "quiet" }, `${caption}: none.`);
    return table(caption, ["name", heading, "waiting"], all.map(({ name, contenders: [first, ...others] }) => [
      line(atob(name)), holder(first, kind), others.length ? others.map((other) => holder(other, kind)) : "–",
    ]));
  }

  async function load() {
    try {
      const { count: total, leases, queues: found } = await call("leases");
      content.replaceChildren(
        queues("Locks", false, found.filter(({ isElection }) => !isElection), "held by"),
        queues("Elections", true, found.filter(({ isElection }) => isElection), "leader"),
        leases.length ? table(total > leases.length ? `${countOf(total, "lease")}, of which ${leases.length} are shown` : countOf(total, "lease"),
          ["lease", ["remaining", "number"], ["TTL", "number"], "keys", ""],
          leases.map((lease) => [
            element("code", {}, leaseName(lease.id)), duration(lease.secondsLeft), duration(lease.ttl),
            lease.keys.length ? [lease.keys.map((key) => element("div", {}, keyLink(key))), lease.keyCount > lease.keys.length ? `and ${lease.keyCount - lease.keys.length} more` : ""] : "–",
            about.isReadOnly ? "" : button("Revoke", () => revoke(lease), { className: "danger" }),
          ])) : element("p", { className: "quiet" }, "Leases: none."));
    } catch (error) {
      content.replaceChildren(element("p", { className: "failure" }, error.message));
    }
  }

  main.append(element("div", { className: "page" },
    element("div", { className: "title" }, element("h1", {}, "Leases, locks and elections"), button("Refresh", load)), content));
  load();
  return { title: "Leases", shortcuts: { r: load } };
}
