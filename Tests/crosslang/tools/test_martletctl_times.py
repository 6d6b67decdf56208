"""`--at`, and the times and authors in `history`."""

import datetime
import json
import os
import pty
import subprocess

import pytest
from cluster_load import eventually
from harness import Member
from member_tools import martletctl, succeed, tool
from support.releases import member_without_times

pytestmark = pytest.mark.slow


def out(member, *words):
    return martletctl(member, "--command-timeout=60s", *words).stdout


def changes(member, *words):
    return json.loads(out(member, "history", "-w", "json", *words))


@pytest.fixture(scope="module")
def shop():
    """A member, and the times of four changes. Each is made by a process of its own, so they differ."""
    with Member("martlet") as member:
        for words in (["put", "shop/a", "1"], ["put", "shop/b", "2"], ["put", "shop/a", "3"],
                      ["del", "--prefix", "shop/"]):
            out(member, *words)
        times = sorted({change["time"] for change in changes(member, "--prefix", "shop/")})
        assert len(times) == 4
        yield member, times


def test_every_command_with_rev_takes_at(shop):
    member, times = shop
    second = changes(member, "shop/b")[0]["revision"]
    for words in (["get", "--prefix", "shop/"], ["get", "--tree", "shop/"], ["get", "shop/a", "--consistency=s"],
                  ["ls", "shop"], ["export", "shop/"], ["search", "1", "shop/"], ["diff", "shop/"],
                  ["endpoint", "hashkv"]):
        now = martletctl(member, *words, "--rev=0", check=False).stdout
        assert out(member, *words, f"--at={times[1]}") == out(member, *words, f"--rev={second}") != now, words
    assert out(member, "diff", "shop/", f"--at={times[1]}", f"--to-at={times[2]}") == "- shop/a = 1\n+ shop/a = 3\n"


def test_a_time_just_before_a_change_excludes_it(shop):
    member, times = shop
    before = datetime.datetime.fromisoformat(times[2]) - datetime.timedelta(milliseconds=1)
    assert out(member, "get", "shop/a", f"--at={before.isoformat()}") == "shop/a\n1\n"
    assert out(member, "get", "shop/a", f"--at={times[2]}") == "shop/a\n3\n"


def follow(member, *words):
    return subprocess.Popen([tool("martletctl"), f"--endpoints={member.endpoint}", *words],
                            stdout=subprocess.PIPE, text=True)


def test_watches_and_mirrors_begin_after_the_time(shop):
    member, times = shop
    with follow(member, "watch", "--prefix", "shop/", f"--at={times[1]}") as watch:
        lines = [watch.stdout.readline() for _ in range(3)]
        watch.kill()
    assert lines == ["PUT\n", "shop/a\n", "3\n"]
    with Member("martlet") as copy, follow(member, "make-mirror", "--prefix=shop/", f"--at={times[1]}",
                                           copy.endpoint) as mirror:
        try:
            eventually("the deletion", lambda: len(changes(copy, "shop/a")) >= 2)
        finally:
            mirror.kill()
        assert [change.get("value") for change in changes(copy, "--prefix", "shop/")] == ["3", None]


def test_history_of_a_prefix(shop):
    member, times = shop
    first = changes(member, "shop/a")[0]["revision"]
    lines = [f"{first} {times[0]} - PUT shop/a = 1", f"{first + 1} {times[1]} - PUT shop/b = 2",
             f"{first + 2} {times[2]} - PUT shop/a = 3", f"{first + 3} {times[3]} - DELETE shop/a",
             f"{first + 3} {times[3]} - DELETE shop/b"]
    assert out(member, "history", "--prefix", "shop/").splitlines() == lines
    assert out(member, "history", "--prefix", "shop/", "--limit=2").splitlines() == lines[3:]
    assert out(member, "history", "--prefix", "shop/", f"--at={times[1]}").splitlines() == lines[2:]
    assert out(member, "history", "--prefix", "", f"--rev={first + 1}").splitlines() == lines[1:]


def test_scripts_get_the_short_form_and_terminals_the_long_one(shop):
    member, times = shop
    revision = changes(member, "shop/b")[0]["revision"]
    assert out(member, "history", "shop/b").startswith(f"{revision} PUT 2\n")
    assert out(member, "history", "shop/b", "--long").startswith(f"{revision} {times[1]} - PUT 2\n")
    ours, theirs = pty.openpty()
    with open(ours, "rb", 0) as screen, open(theirs, "wb", 0) as terminal:
        subprocess.run([tool("martletctl"), f"--endpoints={member.endpoint}", "history", "shop/b"],
                       stdout=terminal, check=True, timeout=120)
        assert screen.readline() == f"{revision} {times[1]} - PUT 2\r\n".encode()


@pytest.mark.parametrize("flags,code,cause", [
    (["--at=2025-10-26T02:30"], 128, "ambiguous: it occurred twice"),
    (["--at=2025-03-30T02:30"], 128, "does not exist"),
    (["--at=5"], 128, "use --rev"),
    (["--at=1m", "--rev=2"], 128, "cannot be used together"),
    (["--at=2001-01-01"], 1, "does not reach back to 2000-12-31T23:00:00.000Z: it begins at 20")])
def test_invalid_times(shop, monkeypatch, flags, code, cause):
    monkeypatch.setitem(os.environ, "TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
    done = martletctl(shop[0], "get", "shop/a", *flags, check=False)
    assert (done.returncode, done.stdout) == (code, "") and cause in done.stderr, done.stderr


def test_a_time_before_the_history(shop):
    member, _ = shop
    everything = changes(member, "--prefix", "")
    assert changes(member, "--prefix", "", "--at=2001-01-01") == everything
    assert changes(member, "shop/a", "--at=2001-01-01") == changes(member, "shop/a")
    first = next(change["revision"] for change in everything if "time" in change)
    for command, revision in [("get", first - 1), ("undo", first - 1), ("watch", first)]:
        errors = martletctl(member, command, "shop/", "--at=2001-01-01", check=False).stderr
        assert f"--rev {revision} " in errors and "--from" in errors, errors


def test_the_last_revision_without_a_time(tmp_path):
    with member_without_times(tmp_path) as member:
        last = json.loads(out(member, "get", "k9", "-w", "json"))["header"]["revision"]

        def errors():
            return martletctl(member, "get", "k9", "--at=2001-01-01", check=False).stderr

        assert "does not reach back" in errors() and f"--rev {last} " in errors()
        out(member, "put", "k9", "new")
        assert f"--rev {last} " in errors()
        out(member, "compact", str(last + 1))
        assert "--rev" not in errors() and "--from" in errors()
        assert "has been compacted" in martletctl(member, "history", "k9", "--at=2001-01-01").stderr


def test_authors_and_expiry():
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        for name in ("root", "a b"):
            out(member, "user", "add", f"{name}:secret")
            out(member, "user", "grant-role", name, "root")
        out(member, "auth", "enable")
        root = "--user=root:secret"
        out(member, root, "put", "k", "1")
        succeed(member, "--user=a b:secret", "put", "k", "2", "--ttl=2")
        eventually("the expiry", lambda: not out(member, root, "get", "k"))
        authors = [line.split(" ", 2)[2] for line in out(member, root, "history", "k", "--long").splitlines()]
        assert authors == ["root PUT 1", '"a b" PUT 2', "(expired) DELETE"]
        assert [(change.get("author"), change.get("expired")) for change in changes(member, root, "k")] == [
            ("root", None), ("a b", None), (None, True)]


@pytest.mark.etcd
def test_etcd_has_no_times():
    with Member("etcd") as member:
        out(member, "put", "k", "v")
        assert out(member, "history", "--prefix", "k") == "2 - - PUT k = v\n"
        assert "does not record the times" in martletctl(member, "get", "k", "--at=1m", check=False).stderr
