// The verdict of `martletctl status` above every page. It unfolds to the problems and their remedies.

import { element } from "./elements.js";
import { call } from "./server.js";

const interval = 3000;
const place = document.getElementById("verdict");
let latest = { members: [] };

/** The member as its peers see it, which is known even if the console cannot connect to it. */
export const observed = (id) => latest.members.find((member) => member.id === id);

export const problem = ({ severity, summary, cause, steps }) => element("li", {},
  element("b", {}, `${severity[0].toUpperCase()}${severity.slice(1)}: `), summary, cause ? element("small", {}, ` (${cause})`) : null,
  element("ul", {}, steps.map(({ text, command }) => element("li", {}, text, command ? [" ", element("code", {}, command)] : null))));

/** Leaves unchanged text alone, so that it stays selected and is not read aloud again. */
function update(target, ...children) {
  const text = children.map((child) => child.textContent ?? child).join("");
  if (target.textContent !== text) target.replaceChildren(...children);
}

function show({ health, verdict, problems }) {
  place.dataset.health = health;
  update(place.querySelector("summary"), verdict);
  update(place.querySelector("ul"), ...(problems.length ? problems.map(problem) : [element("li", {}, "No problems were found.")]));
}

export async function followVerdict() {
  place.hidden = false;
  try {
    latest = await call("status");
    show(latest);
  } catch (error) {
    latest = { members: [] };
    show({ health: "unknown", verdict: "The cluster's health is unknown", problems: [{ severity: "note", summary: error.message, steps: [] }] });
  }
  setTimeout(followVerdict, interval);
}
