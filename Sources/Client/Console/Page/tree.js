// The keys as a tree, whose levels are the parts between slashes. It loads a level when it is opened, and a long one
// part by part as it comes into view.

import { button, count, countOf, element, size } from "./elements.js";
import { call, lines } from "./server.js";
import { plainText, shortened, toAddress } from "./text.js";

/** Sizes of levels with more keys than this are only added up when somebody asks. */
const countedByItself = 20_000;
/** How long that may take by itself. */
const patience = 3000;

export class Tree {
  constructor() {
    this.element = element("div", { role: "tree", className: "tree", "aria-label": "Keys", onkeydown: (event) => this.move(event) });
    this.stopping = new AbortController();
    /** Sizes are added up one level after the other. */
    this.measuring = Promise.resolve();
    this.root = { prefix: "", level: 0, group: this.element };
    this.seeing = new IntersectionObserver((entries) => {
      for (const entry of entries) if (entry.isIntersecting) entry.target.click();
    });
  }

  close() {
    this.stopping.abort();
    this.seeing.disconnect();
  }

  async load() {
    this.element.setAttribute("aria-busy", "true");
    await this.loadPart(this.root);
    this.element.removeAttribute("aria-busy");
  }

  /** Loads the next part of a folder, unless its level is known. */
  async loadPart(folder, start = null, known = null) {
    let level;
    try {
      level = known ?? await call("level", { prefix: btoa(folder.prefix), start }, this.stopping.signal);
    } catch (error) {
      if (error.name === "AbortError") return;
      folder.group.append(element("p", { className: "quiet failure" }, error.message, " ",
        button("Retry", (event) => {
          event.target.parentElement.remove();
          this.loadPart(folder, start);
        })));
      return;
    }
    folder.revision = level.revision;
    if (level.isPartial && folder === this.root && start === null) {
      folder.group.append(element("p", { className: "quiet" }, "Only the keys that the console's user ", element("a", { href: "#/users/" }, "may read"), " are shown."));
    }
    const rows = level.entries.map((entry, index) =>
      this.row(folder, entry, [level.entries[index - 1], level.entries[index + 1]].filter(Boolean).map(({ name }) => atob(name))));
    folder.group.append(...rows.map((row) => row.element));
    if (!rows.length && start === null) folder.group.append(element("p", { className: "quiet" }, "No keys."));
    if (level.next !== null) this.offerMore(folder, level);
    if (!this.element.querySelector('[tabindex="0"]')) this.element.querySelector('[role="treeitem"]')?.setAttribute("tabindex", "0");
    if (level.count <= countedByItself) this.measure(folder, start, rows, patience);
    else this.estimate(folder, rows);
    // A folder that is alone is in the way.
    if (level.inner) await this.open(rows[0], level.inner);
  }

  offerMore(folder, level) {
    const left = level.count - level.entries.reduce((sum, entry) => sum + entry.count, 0);
    const more = button(`${countOf(left, "more key")} …`, () => {
      this.seeing.unobserve(more);
      more.remove();
      this.loadPart(folder, level.next);
    }, { className: "more" });
    folder.group.append(more);
    this.seeing.observe(more);
  }

  row(folder, entry, neighbours = []) {
    const name = atob(entry.name);
    const row = { key: folder.prefix + name, prefix: folder.prefix + name, isFolder: entry.isFolder, count: entry.count, level: folder.level + 1 };
    row.size = element("span", { className: "size" });
    row.lease = element("span", { className: "tag", title: "This key is attached to a lease" }, "lease");
    row.link = element("div", {
      role: "treeitem", className: entry.isFolder ? "row folder" : "row", tabindex: "-1", "aria-level": row.level,
      "aria-expanded": entry.isFolder ? "false" : null, "aria-label": plainText(name) || "(no name)",
      onclick: () => this.choose(row),
    },
    element("span", { className: "twisty", "aria-hidden": "true" }),
    name === "" ? element("span", { className: "quiet name" }, "(the folder's own key)") : shortened(name, "name", neighbours),
    entry.hasLease ? row.lease : null,
    row.size,
    element("span", { className: "count", title: entry.count && countOf(entry.count, "key") }, entry.isFolder && entry.count ? count(entry.count) : ""));
    row.link.style.setProperty("--level", folder.level);
    row.group = element("div", { role: "group", hidden: true });
    row.element = element("div", { role: "none" }, row.link, row.group);
    row.link.row = row;
    return row;
  }

  // Sizes

  /** Adds up the sizes of the rows that a part of a level has. Returns when it is done or given up. */
  measure(folder, start, rows, limit) {
    const byName = new Map(rows.map((row) => [btoa(row.key.slice(folder.prefix.length)), row]));
    this.measuring = this.measuring.then(async () => {
      const signals = [this.stopping.signal, ...(limit ? [AbortSignal.timeout(limit)] : [])];
      try {
        for await (const { sizes } of lines("sizes", { prefix: btoa(folder.prefix), start }, AbortSignal.any(signals))) {
          for (const { name, bytes, isWhole } of sizes) {
            const row = byName.get(name);
            if (!row) return;
            row.size.textContent = isWhole ? size(bytes) : `> ${size(bytes)}`;
            if (isWhole) row.bytes = bytes;
          }
        }
      } catch {
        // The sizes are an extra. Why nothing can be read, the level itself has said.
      }
    });
    return this.measuring;
  }

  /** Tells about how large the rows of a large level are, by the first keys of each. */
  async estimate(folder, rows) {
    const names = rows.map(({ key }) => btoa(key.slice(folder.prefix.length)));
    const means = await call("estimates", { prefix: btoa(folder.prefix), names }, this.stopping.signal).catch(() => []);
    means.forEach((mean, place) => {
      const row = rows[place];
      row.size.textContent = row.isFolder && row.count > 1 ? `≈ ${size(mean * row.count)}` : size(mean);
      if (row.isFolder) row.size.title = "Estimated from the folder's first keys";
    });
  }

  /** Updates the row of a key that was read again, and the measured sizes of the folders around it. */
  update(key, { value, lease }) {
    const rows = this.links().map(({ row }) => row);
    const own = rows.find((row) => row.key === key && !row.isFolder);
    if (!own) return;
    if (lease) own.size.before(own.lease);
    else own.lease.remove();
    const bytes = key.length + value.length;
    const growth = bytes - (own.bytes ?? bytes);
    own.bytes = bytes;
    own.size.textContent = size(bytes);
    for (const row of rows) {
      if (!row.isFolder || row.bytes === undefined || !key.startsWith(row.key)) continue;
      row.bytes = Math.max(bytes, row.bytes + growth);
      row.size.textContent = size(row.bytes);
    }
  }

  // What is open and chosen

  async open(row, level = null) {
    row.link.setAttribute("aria-expanded", "true");
    row.group.hidden = false;
    if (row.isLoaded) return;
    row.isLoaded = true;
    row.link.setAttribute("aria-busy", "true");
    await this.loadPart(row, null, level);
    row.link.removeAttribute("aria-busy");
  }

  fold(row) {
    row.link.setAttribute("aria-expanded", "false");
    row.group.hidden = true;
  }

  choose(row) {
    this.focus(row.link);
    if (row.isFolder) {
      if (row.group.hidden) this.open(row);
      else this.fold(row);
    }
    location.hash = `#/${row.isFolder ? "keys" : "key"}/${toAddress(row.key)}`;
  }

  focus(link) {
    this.element.querySelector('[tabindex="0"]')?.setAttribute("tabindex", "-1");
    link.setAttribute("tabindex", "0");
    link.focus();
  }

  /** Marks the row of what is shown beside the tree, and opens the folders around it. Returns it if it is loaded. */
  async reveal(key, isFolder) {
    this.element.querySelector('[aria-selected="true"]')?.removeAttribute("aria-selected");
    const isAround = ({ row }) => row.isFolder && key.startsWith(row.key) && (!isFolder || row.key !== key);
    for (const link of this.links()) if (isAround(link)) await this.open(link.row);
    // What the last folder has was not there before.
    if (this.links().some((link) => isAround(link) && link.row.group.hidden)) return this.reveal(key, isFolder);
    const link = this.links().find(({ row }) => row.key === key && row.isFolder === isFolder);
    link?.setAttribute("aria-selected", "true");
    link?.scrollIntoView({ block: "nearest" });
    return link?.row;
  }

  links() {
    return [...this.element.querySelectorAll('[role="treeitem"]')];
  }

  move(event) {
    const link = event.target.closest('[role="treeitem"]');
    if (!link || event.ctrlKey || event.metaKey || event.altKey) return;
    const shown = this.links().filter((other) => !other.closest('[role="group"][hidden]'));
    const place = shown.indexOf(link);
    const { row } = link;
    const parent = link.parentElement.parentElement.previousElementSibling;
    const isOpen = row.isFolder && !row.group.hidden;
    const actions = {
      ArrowDown: () => shown[place + 1],
      ArrowUp: () => shown[place - 1],
      Home: () => shown[0],
      End: () => shown.at(-1),
      ArrowRight: () => (isOpen ? shown[place + 1] : row.isFolder && this.open(row)),
      ArrowLeft: () => (isOpen ? this.fold(row) : parent?.matches('[role="treeitem"]') && parent),
      Enter: () => this.choose(row),
      " ": () => this.choose(row),
    };
    if (!actions[event.key]) return;
    event.preventDefault();
    const target = actions[event.key]();
    if (target instanceof Element) this.focus(target);
  }
}
