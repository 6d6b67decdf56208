// A folder: its size, and the actions on all of its keys.

import { button, confirm, count, countOf, element, notify } from "./elements.js";
import { call } from "./server.js";
import { line, plainText, toAddress } from "./text.js";
import { undoLink } from "./undo.js";

const fail = (error) => notify(error.message, { isFailure: true, detail: error.detail });

async function download(prefix) {
  const { ticket } = await call("export", { prefix: btoa(prefix) });
  element("a", { href: `/export?${ticket}`, download: true }).click();
}

/** Deletes the keys after a confirmation, and replaces the content of `view` by the result. */
async function remove(prefix, view, onChange) {
  const seen = await call("folder", { prefix: btoa(prefix) });
  if (!seen.count) return notify("This folder has no keys.");
  const keys = countOf(seen.count, "key");
  const explanation = `${keys} with the prefix ${plainText(prefix)} will be deleted. Undo can restore them until the history is compacted.`;
  if (!await confirm("Delete this folder?", explanation, `Delete ${keys}`)) return;
  const done = await call("deleteFolder", { prefix: btoa(prefix), revision: seen.revision });
  const advice = done.count ? ` To restore the folder, undo to revision ${count(done.revision - 1)}.` : "";
  view.replaceChildren(element("h1", {}, line(prefix)),
    element("p", { role: "status" }, `Deleted ${countOf(done.count, "key")}.${advice}`),
    element("p", { className: "actions" }, undoLink(prefix)));
  await onChange();
}

/** `row` is the folder in the tree, if it is loaded. `onChange` is called after its keys were deleted. */
export function folderView(prefix, row, { about, measure, create, search, onChange }) {
  const total = element("output", {}, row?.size.textContent || "not calculated");
  const deletion = button("Delete …", () => remove(prefix, view, onChange).catch(fail), { className: "danger", hidden: true });
  if (!about.isReadOnly) {
    call("folderAccess", { prefix: btoa(prefix) }).catch(() => ({ canWrite: true })).then(({ canWrite }) => {
      if (canWrite) deletion.hidden = false;
      else deletion.remove();
    });
  }
  const view = element("article", { className: "key" },
    element("h1", {}, prefix ? line(prefix) : "All keys"),
    row ? element("dl", { className: "facts" },
      row.count ? element("div", {}, element("dt", {}, "keys"), element("dd", {}, count(row.count))) : null,
      element("div", {}, element("dt", {}, "size"), element("dd", {}, total))) : null,
    element("p", { className: "actions" },
      about.isReadOnly ? null : button("New key here", create),
      button("Search here", search),
      element("a", { className: "button", href: `#/watch/${toAddress(prefix)}` }, "Watch"),
      about.isReadOnly ? null : undoLink(prefix),
      button("Calculate size", async (event) => {
        event.target.disabled = true;
        total.textContent = "calculating …";
        total.textContent = await measure();
        event.target.disabled = false;
      }),
      button("Export", () => download(prefix).catch(fail), { title: "Download the keys as JSON for martletctl import" }),
      about.isReadOnly ? null : deletion),
    element("p", { className: "quiet" }, "Sizes include keys and values, but not their history."));
  return view;
}
