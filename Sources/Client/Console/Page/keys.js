// The page of the keys: the tree or what a search has found on one side, a key on the other.

import { button, element, size } from "./elements.js";
import { lines } from "./server.js";
import { decode, fromAddress, toAddress } from "./text.js";
import { folderView } from "./folder.js";
import { Search } from "./search.js";
import { Tree } from "./tree.js";
import { UndoView } from "./undo.js";
import { KeyView, nothingChosen } from "./value.js";

export function open(main, about) {
  const detail = element("section", { className: "detail", "aria-label": "Key" });
  const treePlace = element("div", { className: "scroll" });
  const columns = element("span", { className: "columns", "aria-hidden": "true" },
    element("span", { className: "size" }, "size"), element("span", { className: "count" }, "keys"));
  const search = new Search((isSearching) => { treePlace.hidden = columns.hidden = isSearching; });
  let tree;
  let folder = "";
  let undo = null;

  const view = new KeyView(about, { onChange: () => load(), onRead: (key, current) => tree.update(key, current), onLeave: () => show("") });
  const mayLeave = () => (undo ?? view).mayLeave();
  const closeUndo = () => {
    undo?.close();
    undo = null;
  };
  // This also reaches a folder that is missing from the tree because all its keys were deleted.
  const openUndo = () => {
    const address = `#/undo/${toAddress(folder)}`;
    if (location.hash !== address) location.hash = address;
    else if (!undo) view.mayLeave().then((may) => may && showUndo());
  };
  const backLink = () => element("a", { className: "back", href: "#/keys/", onclick: () => view.hasUnsavedChanges || show("") }, "← Keys");

  function showUndo() {
    view.close();
    view.key = null;
    show("key");
    undo = new UndoView(folder, { onChange: () => load() });
    detail.replaceChildren(backLink(), undo.element);
    return undo.load();
  }

  const create = async () => {
    if (!await mayLeave()) return;
    closeUndo();
    show("new");
    detail.replaceChildren(view.element);
    view.create(folder);
  };

  async function load() {
    const old = tree;
    const openFolders = new Set(old?.links().filter(({ row }) => row.isFolder && !row.group.hidden).map(({ row }) => row.key));
    tree = new Tree();
    const fresh = tree;
    const reopen = async (links) => {
      for (const { row } of links) {
        if (!row.isFolder || !row.group.hidden || !openFolders.delete(row.key)) continue;
        await fresh.open(row);
        await reopen(row.group.querySelectorAll('[role="treeitem"]'));
      }
    };
    await fresh.load();
    await reopen(fresh.links());
    old?.close();
    if (tree !== fresh) return fresh.close();
    treePlace.replaceChildren(fresh.element);
    if (view.key) await tree.reveal(view.key, false);
  }

  /** On a narrow screen, only one of the two sides is there. */
  const show = (what) => { panes.dataset.shows = what; };

  async function measure(prefix) {
    let total = 0;
    for await (const { sizes } of lines("sizes", { prefix: btoa(prefix) })) {
      for (const { bytes, isWhole } of sizes) if (isWhole) total += bytes;
    }
    return size(total);
  }

  const panes = element("div", { className: "panes" },
    element("section", { className: "list", "aria-label": "All keys" },
      search.form,
      element("p", { className: "actions" }, about.isReadOnly ? null : [button("New key", create), button("Undo …", openUndo)],
        button("Refresh", () => load()), columns),
      treePlace, search.results),
    detail);
  main.append(panes);
  const loaded = load();
  // The browser asks before the tab is closed or reloaded.
  const keepEdit = (event) => { if (view.hasUnsavedChanges) event.preventDefault(); };
  window.addEventListener("beforeunload", keepEdit);

  return {
    title: "Keys",
    /** `kind` is the first part of the address: `key`, `undo`, or `keys` for a folder. */
    async show(address, kind) {
      const key = fromAddress(address);
      const back = backLink();
      closeUndo();
      if (kind === "undo" && !about.isReadOnly) {
        folder = key;
        return showUndo();
      }
      if (kind === "key") {
        show("key");
        folder = key.slice(0, key.lastIndexOf("/") + 1);
        detail.replaceChildren(back, view.element);
        const shown = view.show(key);
        await loaded;
        await tree.reveal(key, false);
        return shown;
      }
      view.close();
      view.key = null;
      folder = key;
      show("");
      if (!key) {
        detail.replaceChildren(view.element);
        view.element.replaceChildren(nothingChosen());
        return;
      }
      const loading = element("p", { className: "quiet" }, "Loading …");
      detail.replaceChildren(loading);
      await loaded;
      const row = await tree.reveal(key, true);
      // The user has opened something else meanwhile.
      if (!loading.isConnected) return;
      const here = { about, measure: () => measure(key), create, onChange: () => load(), search: () => {
        search.where.value = decode(key) ?? "";
        search.text.focus();
      } };
      detail.replaceChildren(back, folderView(key, row, here));
    },
    mayLeave,
    shortcuts: {
      "/": () => search.text.focus(),
      n: () => about.isReadOnly || create(),
      u: () => about.isReadOnly || openUndo(),
      e: () => undo || view.edit(),
      c: () => view.key && view.copy(),
      h: () => view.key && view.showHistory(),
      r: () => load(),
    },
    close() {
      window.removeEventListener("beforeunload", keepEdit);
      closeUndo();
      view.close();
      search.stop();
      tree.close();
    },
  };
}
