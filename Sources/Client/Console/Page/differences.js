// What differs between two texts, line by line.

import { element } from "./elements.js";
import { visible } from "./text.js";

/** Beyond this many comparisons, what is between the first and the last difference counts as changed as a whole. */
const comparisonsMax = 4_000_000;
/** How many unchanged lines are shown around a change. */
const contextLines = 3;

/** Pairs of " ", "-" or "+" and a line. */
export function compare(before, after) {
  const [old, now] = [before.split("\n"), after.split("\n")];
  let start = 0;
  while (start < old.length && start < now.length && old[start] === now[start]) start += 1;
  let end = 0;
  while (end < old.length - start && end < now.length - start && old[old.length - 1 - end] === now[now.length - 1 - end]) end += 1;
  const same = (line) => [" ", line];
  return [
    ...old.slice(0, start).map(same),
    ...changes(old.slice(start, old.length - end), now.slice(start, now.length - end)),
    ...old.slice(old.length - end).map(same),
  ];
}

/** Goes by the longest list of lines that both texts have. */
function changes(old, now) {
  const columns = now.length + 1;
  if (old.length * now.length > comparisonsMax || !old.length || !now.length) {
    return [...old.map((line) => ["-", line]), ...now.map((line) => ["+", line])];
  }
  const lengths = new Uint32Array((old.length + 1) * columns);
  for (let row = old.length - 1; row >= 0; row -= 1) {
    for (let column = now.length - 1; column >= 0; column -= 1) {
      const place = row * columns + column;
      lengths[place] = old[row] === now[column]
        ? lengths[place + columns + 1] + 1
        : Math.max(lengths[place + columns], lengths[place + 1]);
    }
  }
  const found = [];
  let [row, column] = [0, 0];
  while (row < old.length || column < now.length) {
    const place = row * columns + column;
    if (row < old.length && column < now.length && old[row] === now[column]) {
      found.push([" ", old[row]]);
      row += 1;
      column += 1;
    } else if (column === now.length || (row < old.length && lengths[place + columns] >= lengths[place + 1])) {
      found.push(["-", old[row]]);
      row += 1;
    } else {
      found.push(["+", now[column]]);
      column += 1;
    }
  }
  return found;
}

/** The changed lines with some around them. */
export function differenceView(before, after) {
  const all = compare(before, after);
  const isNear = all.map(() => false);
  all.forEach(([kind], index) => {
    if (kind === " ") return;
    for (let near = index - contextLines; near <= index + contextLines; near += 1) isNear[near] = true;
  });
  if (!all.some(([kind]) => kind !== " ")) return element("p", { className: "quiet" }, "No differences.");
  const kinds = { "+": "added", "-": "removed", " ": "" };
  const rows = [];
  all.forEach(([kind, text], index) => {
    if (isNear[index]) rows.push(element("div", { className: kinds[kind] }, `${kind} `, visible(text, "\t")));
    else if (index === 0 || isNear[index - 1]) rows.push(element("div", { className: "gap" }, "⋯"));
  });
  return element("div", { className: "difference code", role: "group", "aria-label": "Differences", tabindex: "0" }, rows);
}
