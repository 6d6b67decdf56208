"""The calls of the console's page."""

import contextlib
import http.client
import json
from collections.abc import Callable
from typing import Any

from console import Console, base64_of

from growth import shapes
from growth.case import Case, Data, Step, never
from growth.commands import has_old_values
from growth.shapes import (
    DIRECTORIES,
    FEW_LEASES,
    FLAT,
    LEASES,
    LIMITED,
    MIXED,
    REWRITTEN,
    SPARSE,
    VERSIONS,
)
from growth.trial import Trial

PREFIX, KEY = base64_of("k/"), base64_of(shapes.key(0))


class Page:
    def __init__(self, trial: Trial, *flags: str):
        self.trial = trial
        self.console = Console(*trial.client_flags(is_own=True), *flags)
        trial.meter.tools.append(self.console.process)
        trial.has_own_tool = True
        self.console.let_in()

    def lines(self, name: str, /, **fields: object) -> list[Any]:
        self.trial.operations.add(f"console {name}")
        status, _, body = self.console.ask("POST", f"/api/{name}", json.dumps(fields).encode(), content_type="application/json",
                                           authorization=f"Bearer {self.console.token}")
        lines = [json.loads(line) for line in body.splitlines()]
        assert status == 200 and "error" not in lines[-1], lines[-1]
        return lines

    def call(self, name: str, /, **fields: object) -> Any:
        return self.lines(name, **fields)[-1]


def call(name: str, check: Callable[[Any, int], object], *flags: str, **fields: object) -> Step:
    """`check` receives the last line of the response, and the trial's size."""
    def run(trial: Trial) -> None:
        page = Page(trial, *flags)
        with trial.measured():
            response = page.call(name, **fields)
        assert check(response, trial.size), str(response)[:300]
    return run


def whole_level(trial: Trial, *flags: str) -> None:
    page, count, start = Page(trial, *flags), 0, None
    with trial.measured():
        while count == 0 or start:
            part = page.call("level", prefix=PREFIX, start=start)
            count, start = count + len(part["entries"]), part["next"]
    assert count == trial.size


def estimates(trial: Trial) -> None:
    names = [base64_of(f"dir{number:07}/") for number in range(trial.size)]
    call("estimates", lambda means, size: len(means) == size and all(means), prefix=PREFIX, names=names)(trial)


def download(name: str, is_whole: Callable[[bytes, int], bool], **fields: object) -> Step:
    def run(trial: Trial) -> None:
        page = Page(trial)
        with trial.measured():
            status, _, body = page.console.ask("GET", f"/{name}?{page.call(name, **fields)['ticket']}")
        assert status == 200 and is_whole(body, trial.size)
    return run


def delete_folder(trial: Trial) -> None:
    page = Page(trial)
    with trial.measured():
        folder = page.call("folder", prefix=PREFIX)
        assert page.call("deleteFolder", prefix=PREFIX, revision=folder["revision"])["count"] == trial.size


def undo(trial: Trial) -> None:
    page, revision = Page(trial), shapes.revision_before_rewrite(trial)
    with trial.measured():
        page.call("undo", id=page.call("undoPreview", prefix=PREFIX, revision=revision)["id"])
    assert has_old_values(trial, b"")


def large_value(trial: Trial) -> None:
    page, value = Page(trial), base64_of(json.dumps(["item"] * trial.size))
    with trial.measured():
        assert not page.call("syntax", old=value, new=value).get("objection")
        page.call("put", key=KEY, value=value, modRevision=0)
        assert page.call("key", key=KEY)["key"]["value"] == value


def earlier_lives(trial: Trial) -> None:
    trial.rpc.call("KV/DeleteRange", **shapes.ALL)
    call("lives", lambda response, _: len(response["versions"]) > 1, key=KEY)(trial)


def watch(trial: Trial) -> None:
    page = Page(trial)
    trial.operations.add("console watch")
    connection = trial.resources.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", page.console.port)))
    connection.request("POST", "/api/watch", json.dumps({"prefix": PREFIX}),
                       {"Content-Type": "application/json", "Authorization": f"Bearer {page.console.token}"})
    lines, last = connection.getresponse(), base64_of("k/last").encode()
    lines.readline()
    with trial.measured():
        shapes.fill_flat(trial)
        trial.rpc.call("KV/Put", key=b"k/last")
        assert any(last in line for line in lines)


USER = f"--user={shapes.USER}:{shapes.PASSWORD}"
SEARCH = call("search", lambda last, size: last["isDone"] and last["read"] >= size, prefix=PREFIX, text=base64_of("absent"),
              searchesKeys=True, searchesValues=True, isExact=False)
SIZES = call("sizes", lambda last, _: last["isDone"], prefix=PREFIX)
EXPORT = download("export", lambda body, size: shapes.distinct(body) == size, prefix=PREFIX)
LEASE_LIST = call("leases", lambda response, size: response["count"] == size)
USERS = call("users", lambda response, size: len(response["users"]) == size)
CASES = [Case(f"console-{name}", data, step, never, is_distant=name.endswith("-distant")) for name, data, step in [
    ("level", FLAT.sized(2000), whole_level),
    ("level-sparse", SPARSE, whole_level),
    ("level-distant", DIRECTORIES, whole_level),
    ("level-user", shapes.PERMISSIONS, lambda trial: whole_level(trial, USER)),
    ("sizes", DIRECTORIES, SIZES),
    ("sizes-mixed", MIXED, SIZES),
    ("estimates-distant", DIRECTORIES.sized(20), estimates),
    ("search", FLAT, SEARCH),
    ("search-mixed", MIXED, SEARCH),
    ("export", FLAT, EXPORT),
    ("export-mixed", MIXED, EXPORT),
    ("snapshot", FLAT, download("snapshot", lambda body, size: len(body) > size * shapes.VALUE_BYTES)),
    ("delete-folder", FLAT, delete_folder),
    ("value", Data("items of a JSON value", 10_000), large_value),
    ("history", VERSIONS, call("history", lambda response, _: len(response["versions"]) > 1, key=KEY)),
    ("lives", VERSIONS, earlier_lives),
    ("watch", Data("changes", 5000), watch),
    ("changes", REWRITTEN, call("undoChanges", lambda response, _: response["changes"], prefix=PREFIX, isExhaustive=True)),
    ("undo", REWRITTEN, undo),
    ("leases", LEASES, LEASE_LIST),
    ("leases-distant", FEW_LEASES, LEASE_LIST),
    ("revoke", shapes.ONE_LEASE, call("revoke", lambda response, _: response == {}, lease="1")),
    ("users", shapes.MANY_ACCOUNTS, USERS),
    ("users-distant", shapes.ACCOUNTS, USERS),
    ("access", shapes.PERMISSIONS, call("access", lambda response, _: response["read"], USER, user=shapes.USER, key=KEY)),
    ("folder-access", shapes.PERMISSIONS, call("folderAccess", lambda response, _: not response["canWrite"], USER, prefix=PREFIX)),
    ("limits", LIMITED, call("limits", lambda response, size: len(response["limits"]) == size)),
]]
