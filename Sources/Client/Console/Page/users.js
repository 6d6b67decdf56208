// Users, their roles, and what these permit.

import { button, element, table } from "./elements.js";
import { call } from "./server.js";
import { encode, endOfPrefix, line, visible } from "./text.js";

function range(permission) {
  const [key, end] = [atob(permission.key), atob(permission.end)];
  if (!end) return ["the key ", line(key)];
  if (end === "\0") return key === "\0" || key === "" ? "all keys" : ["all keys from ", line(key)];
  return end === endOfPrefix(key) ? ["keys with prefix ", line(key)] : ["keys from ", line(key), " up to but excluding ", line(end)];
}

const access = ({ canRead, canWrite }) => (canRead && canWrite ? "read and write" : canRead ? "read" : "write");

export function open(main) {
  const content = element("div");
  const answer = element("p", { role: "status", className: "answer" });
  const user = element("select", { name: "user", "aria-label": "User" });
  const key = element("input", { name: "key", required: true, "aria-label": "Key", autocomplete: "off", spellcheck: "false" });

  async function ask(event) {
    event.preventDefault();
    try {
      const { isEnabled, read, write } = await call("access", { user: user.value, key: btoa(encode(key.value)) });
      const verdict = (verb, roles) => element("span", { className: roles.length ? "tag good" : "tag bad" },
        roles.length ? [`can ${verb} via `, visible(roles.join(", "))] : `cannot ${verb}`);
      answer.replaceChildren(element("b", {}, visible(user.value)), " ", verdict("read", read), " ", verdict("write", write), " ", line(encode(key.value)),
        isEnabled ? "" : " – but authentication is disabled, so all clients have full access.");
    } catch (error) {
      answer.replaceChildren(element("span", { className: "failure" }, error.message));
    }
  }

  const question = element("form", { className: "fields", onsubmit: ask }, "Can ", user, " read and write the key ", key, "?",
    element("button", { className: "main" }, "Check"));

  async function load() {
    try {
      const { isEnabled, isWhole, users, roles } = await call("users");
      user.replaceChildren(...users.map(({ name }) => element("option", { value: name }, name)));
      question.hidden = !users.length;
      content.replaceChildren(
        element("p", {}, isEnabled ? "Authentication is enabled." : "Authentication is disabled: all clients have full access."),
        isEnabled && !isWhole ? element("p", { className: "quiet" }, "The console's user does not have permission to list other users.") : "",
        table("Users", ["name", "roles"], users.map((one) => [line(encode(one.name)), one.roles.length ? visible(one.roles.join(", ")) : "–"])),
        table("Roles", ["name", "permissions"], roles.map((one) => [line(encode(one.name)),
          one.name === "root" ? "full access"
            : one.permissions.length ? one.permissions.map((permission) => element("div", {}, `${access(permission)} `, range(permission))) : "none"])));
    } catch (error) {
      content.replaceChildren(element("p", { className: "failure" }, error.message));
    }
  }

  main.append(element("div", { className: "page" },
    element("div", { className: "title" }, element("h1", {}, "Users and roles"), button("Refresh", load)), question, answer, content));
  load();
  return { title: "Users", shortcuts: { r: load, "/": () => key.focus() } };
}
