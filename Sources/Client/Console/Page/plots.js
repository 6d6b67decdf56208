// Lines over the last minutes, one for each member.

import { count, element } from "./elements.js";

const space = "http://www.w3.org/2000/svg";
const [width, height] = [320, 96];

function shape(name, attributes, ...children) {
  const made = document.createElementNS(space, name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

/** The next number that begins with 1, 2 or 5. */
function ceiling(value) {
  const unit = 10 ** Math.floor(Math.log10(value));
  return unit * [1, 2, 5, 10].find((step) => value <= unit * step * 1.0001);
}

const short = (value) => (value >= 100 || Number.isInteger(value) ? count(Math.round(value)) : value.toFixed(value < 1 ? 2 : 1));

/**
 * `lines` has an array of points for each member: their ages in seconds and their values, which are null where nothing
 * is known. The latest values stand beside the title.
 */
export function plot(title, unit, lines, ageMax) {
  const values = lines.flatMap(({ points }) => points.map(([, value]) => value)).filter((value) => value !== null);
  const top = ceiling(Math.max(...values, unit === "ms" ? 0.1 : 1));
  const x = (age) => (width * (1 - age / ageMax)).toFixed(1);
  const y = (value) => (height - 2 - (height - 4) * (value / top)).toFixed(1);
  const paths = lines.map(({ points, place }) => {
    let path = "";
    let isDown = false;
    for (const [age, value] of points) {
      if (value !== null) path += `${isDown ? "L" : "M"}${x(age)} ${y(value)}`;
      isDown = value !== null;
    }
    return shape("path", { d: path, class: `line member-${place % 7}` });
  });
  const latest = lines.map(({ name, points, place }) => {
    const value = points.at(-1)?.[1] ?? null;
    return element("span", { className: `legend member-${place % 7}` }, `${name} `, element("b", {}, value === null ? "–" : short(value)));
  });
  const picture = shape("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    ...[0, 0.5, 1].map((part) => shape("line", { x1: 0, x2: width, y1: y(top * part), y2: y(top * part), class: "grid" })), ...paths);
  return element("figure", { className: "plot" },
    element("figcaption", {}, element("h3", {}, title, " ", element("span", { className: "unit" }, unit)), latest),
    element("div", { className: "frame" }, picture, element("span", { className: "top" }, short(top))),
    element("div", { className: "axis", "aria-hidden": "true" }, element("span", {}, `${Math.round(ageMax / 60)} min ago`), element("span", {}, "now")));
}
