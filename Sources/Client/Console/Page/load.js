// Who causes the load, and which requests were slow.

import { button, clock, count, element, size, table } from "./elements.js";
import { missingMembers, quiet } from "./report.js";
import { call } from "./server.js";
import { endOfPrefix, line, visible } from "./text.js";

const interval = 1000;
const dimensions = ["client", "connection", "user", "prefix", "method"];

const rate = (value) => (value && value < 9.95 ? value.toFixed(1) : count(Math.round(value)));
const time = (seconds) => (seconds < 1 ? `${rate(seconds * 1000)} ms` : `${rate(seconds)} s`);

/** The columns of figures: the heading, the order that sorts by it, and the cell. */
const figures = [
  ["requests/s", "requests", (row) => `${rate(row.requests)}${row.requests_error > row.requests / 100 ? "+" : ""}`],
  ["writes/s", null, (row) => rate(row.writes)],
  ["errors/s", null, (row) => element("span", { className: row.errors ? "failure" : "" }, rate(row.errors))],
  ["in/s", "bytes-in", (row) => size(row.bytes_in)],
  ["out/s", "bytes-out", (row) => size(row.bytes_out)],
  ["time/s", "time", (row) => time(row.time)],
  ["watchers", "watchers", (row) => count(row.watchers)],
  ["events/s", "events", (row) => rate(row.events)],
];

function range({ key, range_end: rangeEnd }) {
  const [start, end] = [atob(key), atob(rangeEnd)];
  if (!end) return start ? line(start) : "–";
  if (end === "\0") return start === "\0" ? quiet("(all keys)") : [quiet("from "), line(start)];
  return end === endOfPrefix(start) ? [line(start), quiet("*")] : [line(start), quiet(" to "), line(end)];
}

function slowRequests({ requests, threshold_seconds: threshold }) {
  if (!requests.length) return element("p", { className: "quiet" }, `No request took ${time(threshold)} or longer.`);
  return table(`Recent requests that took ${time(threshold)} or longer`,
    [["ended", "short"], ["duration", "number"], ["method", "short"], "keys", ["client", "short"], "member", "result", "phases"],
    requests.map((request) => [
      clock(Date.parse(request.time) || 0), time(request.seconds), [visible(request.method), " ", element("small", {}, visible(request.api))], range(request),
      [visible(request.client), request.user ? element("div", {}, line(atob(request.user))) : null], visible(request.member),
      element("span", { className: request.result === "OK" ? "" : "failure" }, visible(request.result)),
      Object.entries(request.phases).map(([name, seconds]) => element("div", { className: "short" }, quiet(visible(name)), ` ${time(seconds)}`)),
    ]));
}

export function open(main) {
  const query = { by: "client", sort: "load", depth: 2 };
  const [top, slow] = [element("section", { id: "top" }), element("section", { id: "slow" })];
  const choices = dimensions.map((name) => element("button", { type: "button", onclick: () => { location.hash = `#/load/${name}`; } }, name));
  const select = (label, field, values, read = String) => element("label", {}, `${label} `,
    element("select", { id: field, onchange(event) { query[field] = read(event.target.value); load(); } },
      values.map(([value, text]) => element("option", { value, selected: value === query[field] }, text))));
  const depth = select("Depth", "depth", [1, 2, 3, 4].map((value) => [value, `${value}`]), Number);
  const sort = select("Sort by", "sort", [["load", "combined load"], ...figures.filter(([, order]) => order).map(([heading, order]) => [order, heading])]);
  const pause = button("Pause", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Resume" : "Pause";
    if (isPaused) stop();
    else load();
  });
  let isPaused = false;
  let timer;
  let pending;

  function ranking(report) {
    const shown = report.total.leases ? [...figures, ["leases", null, (row) => count(row.leases)]] : figures;
    const cells = (row, name) => [
      name, row.share === undefined ? "" : [element("meter", { value: row.share }), element("span", { className: "percent" }, `${Math.round(row.share * 100)}%`)],
      ...shown.map(([, , cell]) => cell(row)),
    ];
    const rows = report.rows.flatMap((row) => {
      const connections = row.connections ?? [];
      // A client's only connection needs no row of its own.
      if (connections.length === 1 && connections[0].share > 0.95 * row.share) return [cells(row, line(atob(connections[0].name)))];
      return [cells(row, row.label ? quiet(row.label) : line(atob(row.name))), ...connections.map((one) => cells(one, line(atob(one.name), "part")))];
    });
    return table(`All members, in the last ${report.window_seconds.toFixed(0)} seconds`,
      [report.by, ["share", "number"], ...shown.map(([heading]) => [heading, "number"])], [...rows, cells(report.total, element("b", {}, "total"))]);
  }

  function stop() {
    clearTimeout(timer);
    pending?.abort();
  }

  async function load() {
    stop();
    const { signal } = pending = new AbortController();
    try {
      const [report, requests] = await Promise.all([call("top", query, signal), call("slow", {}, signal)]);
      if (signal.aborted) return;
      top.replaceChildren(...missingMembers(report.missing), ranking(report));
      slow.replaceChildren(element("h2", {}, "Slow requests"), slowRequests(requests));
    } catch (error) {
      if (signal.aborted) return;
      top.replaceChildren(element("p", { className: "failure" }, error.message));
      slow.replaceChildren();
    }
    if (!isPaused) timer = setTimeout(load, interval);
  }

  main.append(element("div", { className: "page load" },
    element("div", { className: "title" }, element("h1", {}, "Load"), pause),
    element("p", { className: "actions" }, element("span", { className: "choice", role: "group", "aria-label": "Group by" }, choices), sort, depth),
    top, slow));

  return {
    title: "Load",
    shortcuts: { r: load },
    show(place) {
      query.by = dimensions.includes(place) ? place : "client";
      choices.forEach((choice, index) => choice.setAttribute("aria-pressed", dimensions[index] === query.by));
      depth.hidden = query.by !== "prefix";
      load();
    },
    close: stop,
  };
}
