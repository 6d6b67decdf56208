"""etcdctl's watch, lease, lock, elect, auth, user, role, alarm, txn -i and make-mirror, end to end.

What etcdctl prints is written down here and holds for Debian's etcd, which is asked first; IDs and
keys that are made of them are put as <id>.
"""

import os
import queue
import re
import signal
import subprocess
import threading
import time

import pytest

from harness import LOGIN_SECONDS, etcd_program, etcdctl
from semantics import Server, wait_until
from test_etcdctl import run_both

LINE_SECONDS = 60
SERVER_FLAGS = ["--bcrypt-cost=4"]


def environment():
    kept = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
    return {**kept, "ETCDCTL_API": "3"}


class Running:
    """An etcdctl that goes on running; its lines are read with a deadline."""

    def __init__(self, server, *arguments, terminal=None):
        self.process = subprocess.Popen(
            [etcd_program("etcdctl", "3.4"), f"--endpoints={server.endpoint}", f"--dial-timeout={LOGIN_SECONDS}s",
             *server.ctl_flags, *arguments],
            stdin=terminal if terminal is not None else subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, env=environment(), text=terminal is None)
        self.queue: queue.Queue = queue.Queue()
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.queue.put(line.rstrip("\n") if isinstance(line, str) else line)
        self.queue.put(None)

    def line(self):
        try:
            return self.queue.get(timeout=LINE_SECONDS)
        except queue.Empty:
            raise AssertionError(f"etcdctl printed nothing in {LINE_SECONDS} s") from None

    def lines(self, count):
        return [self.line() for _ in range(count)]

    def say(self, text):
        self.process.stdin.write(text)
        self.process.stdin.flush()

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(LINE_SECONDS)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdout.close()
        if self.process.stdin:
            self.process.stdin.close()


class Watching(Running):
    """An etcdctl watch from now on. It is told the revision, so that it does not matter when the
    server comes to know of it."""

    def __init__(self, server, *arguments, **options):
        command = [] if "--" not in arguments else list(arguments[arguments.index("--"):])
        watch = arguments[:len(arguments) - len(command)]
        super().__init__(server, *watch, f"--rev={server.revision() + 1}", *command, **options)


def text_of(key):
    return key.decode()


# watch


def test_watch(server, key):
    k = text_of(key)
    with Watching(server, "watch", k) as watch:
        server.put(key, b"1")
        server.put(key + b"other", b"not this one")
        server.delete(key)
        server.put(key, b"2\n3")
        assert watch.lines(3) == ["PUT", k, "1"]
        assert watch.lines(3) == ["DELETE", k, ""]
        assert watch.lines(4) == ["PUT", k, "2", "3"]


def test_watch_from_whenever_it_is_known(server, key):
    with Running(server, "watch", text_of(key)) as watch:
        # Puts until the first one is seen; nothing is missed from there on.
        def seen():
            server.put(key, b"again")
            return not watch.queue.empty()

        wait_until(seen, "the watch shows a put")
        server.put(key, b"last")
        lines = watch.lines(3)
        while lines[2] != "last":
            assert lines == ["PUT", text_of(key), "again"]
            lines = watch.lines(3)


def test_watch_prefix_with_prev_kv(server, key):
    k = text_of(key)
    with Watching(server, "watch", k, "--prefix", "--prev-kv") as watch:
        server.put(key + b"a", b"1")
        server.put(key + b"a", b"2")
        server.delete(key + b"a")
        assert watch.lines(3) == ["PUT", k + "a", "1"]
        assert watch.lines(5) == ["PUT", k + "a", "1", k + "a", "2"]
        assert watch.lines(5) == ["DELETE", k + "a", "2", k + "a", ""]


def test_watch_from_a_revision(server, key):
    k = text_of(key)
    first = server.put(key + b"a", b"1").header.revision
    server.put(key + b"b", b"2")
    server.put(key + b"c", b"3")
    with Running(server, "watch", k + "a", k + "c", f"--rev={first}") as watch:
        assert watch.lines(6) == ["PUT", k + "a", "1", "PUT", k + "b", "2"]


def test_watch_of_a_compacted_revision(server, key):
    first = server.put(key, b"1").header.revision
    server.compact(server.put(key, b"2").header.revision)
    with Running(server, "watch", text_of(key), f"--rev={first}") as watch:
        assert "watch was canceled (etcdserver: mvcc: required revision has been compacted)" in (
            watch.line())
        assert watch.process.wait(LINE_SECONDS) != 0


def test_watch_as_json(server, key):
    import json
    with Watching(server, "watch", text_of(key), "-w", "json") as watch:
        revision = server.put(key, b"v").header.revision
        got = json.loads(watch.line())
        assert got["Header"]["revision"] == revision and not got["Canceled"]
        (event,) = got["Events"]
        assert event["kv"]["mod_revision"] == revision and event["kv"]["version"] == 1
        server.delete(key)
        assert json.loads(watch.line())["Events"][0]["type"] == 1


def test_watch_with_a_command(server, key):
    show = "echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY $ETCD_WATCH_VALUE $ETCD_WATCH_REVISION"
    k = text_of(key)
    with Watching(server, "watch", k, "--", "sh", "-c", show) as watch:
        first = server.put(key, b"v").header.revision
        assert watch.lines(4) == ["PUT", k, "v", f'"PUT" "{k}" "v" {first}']
        second = server.delete(key).header.revision
        assert watch.lines(4) == ["DELETE", k, "", f'"DELETE" "{k}" "" {second}']


def test_watch_with_a_command_and_a_range(server, key):
    k = text_of(key)
    with Watching(server, "watch", k + "a", k + "c", "--", "echo", "called") as watch:
        server.put(key + b"b", b"v")
        assert watch.lines(4) == ["PUT", k + "b", "v", "called"]


def test_watch_interactively(server, key):
    k = text_of(key)
    first = server.put(key + b"old", b"history").header.revision
    with Running(server, "watch", "-i") as watch:
        watch.say(f"watch {k}a --rev={first + 1}\n")
        watch.say(f"watch {k}b --prefix --rev={first + 1}\n")
        server.put(key + b"a", b"1")
        assert watch.lines(3) == ["PUT", k + "a", "1"]
        server.put(key + b"bb", b"2")
        assert watch.lines(3) == ["PUT", k + "bb", "2"]
        watch.say(f"watch {k}old --rev={first} -- echo called\n")
        assert watch.lines(4) == ["PUT", k + "old", "history", "called"]
        watch.say("progress\n")
        assert watch.line() == f"progress notify: {server.revision()}"


def test_watch_interactively_in_a_terminal(server, key):
    import pty
    k = text_of(key)
    ours, theirs = pty.openpty()
    try:
        with Running(server, "watch", "--interactive", terminal=theirs) as watch:
            os.write(ours, f"watch {k} --rev={server.revision() + 1}\n".encode())
            server.put(key, b"typed")
            assert watch.lines(3) == [b"PUT\n", f"{k}\n".encode(), b"typed\n"]
    finally:
        os.close(ours)
        os.close(theirs)


def test_watch_goes_on_after_a_restart(stubs, server, key):
    k = text_of(key)
    with Server(server.kind, SERVER_FLAGS) as member:
        with Watching(member, "watch", k) as watch:
            member.put(key, b"before")
            assert watch.lines(3) == ["PUT", k, "before"]
            member.restart(kill=True)
            member.put(key, b"after")
            assert watch.lines(3) == ["PUT", k, "after"]


# lease


def grant(server, ttl):
    (lease,) = re.fullmatch(rf"lease ([0-9a-f]+) granted with TTL\({ttl}s\)\n",
                            etcdctl(server, "lease", "grant", str(ttl)).stdout).groups()
    return lease


def test_lease(server, key):
    k = text_of(key)
    lease = grant(server, 600)
    assert lease in etcdctl(server, "lease", "list").stdout.split()
    for name in ("b", "a"):
        assert etcdctl(server, "put", k + name, "v", f"--lease={lease}").stdout == "OK\n"
    shown = etcdctl(server, "lease", "timetolive", lease).stdout
    assert re.fullmatch(rf"lease {lease} granted with TTL\(600s\), remaining\(\d+s\)\n", shown)
    shown = etcdctl(server, "lease", "timetolive", lease, "--keys").stdout
    assert re.fullmatch(rf"lease {lease} granted with TTL\(600s\), remaining\(\d+s\), "
                        rf"attached keys\(\[.*\]\)\n", shown)
    assert {k + "a", k + "b"} == set(re.search(r"\(\[(.*)\]\)", shown)[1].split())
    kept = etcdctl(server, "lease", "keep-alive", "--once", lease).stdout
    assert kept == f"lease {lease} keepalived with TTL(600)\n"
    assert etcdctl(server, "lease", "revoke", lease).stdout == f"lease {lease} revoked\n"
    assert etcdctl(server, "get", k, "--prefix").stdout == ""
    assert etcdctl(server, "lease", "timetolive", lease).stdout == f"lease {lease} already expired\n"
    again = etcdctl(server, "lease", "revoke", lease, check=False)
    assert again.returncode != 0 and "requested lease not found" in again.stderr
    kept = etcdctl(server, "lease", "keep-alive", "--once", lease, check=False)
    assert "requested lease not found" in kept.stderr + kept.stdout


def test_lease_list_counts(server):
    lease = grant(server, 600)
    lines = etcdctl(server, "lease", "list").stdout.splitlines()
    assert lines[0] == f"found {len(lines) - 1} leases" and lease in lines


def test_lease_keep_alive(server):
    """It keeps a short lease for longer than its TTL, and says so when the lease is gone."""
    lease = grant(server, 6)
    with Running(server, "lease", "keep-alive", lease) as keeping:
        for _ in range(5):
            assert keeping.line() == f"lease {lease} keepalived with TTL(6)"
        etcdctl(server, "lease", "revoke", lease)
        line = keeping.line()
        while "keepalived" in line:
            line = keeping.line()
        assert line == f"lease {lease} expired or revoked."


def test_lease_errors(server):
    for arguments, text in (
            (["grant", "9000000001"], "too large lease TTL"),
            (["revoke", "1234abcd"], "requested lease not found"),
            (["grant", "x"], "bad TTL"), (["revoke", "zz"], "bad lease ID")):
        done = etcdctl(server, "lease", *arguments, check=False)
        assert done.returncode != 0 and text in done.stderr, done


# lock and elect: made of leases, txns and watches by the client.


def test_lock(server, key):
    name = text_of(key) + "lock"
    with Running(server, "lock", name) as holder:
        held = holder.line()
        assert re.fullmatch(re.escape(name) + r"/[0-9a-f]+", held)
        with Running(server, "lock", name) as waiting:
            wait_until(lambda: server.get(name.encode() + b"/", name.encode() + b"0").count == 2,
                       "a second one waits")
            assert holder.interrupt() == 0
            assert re.fullmatch(re.escape(name) + r"/[0-9a-f]+", waiting.line()) and held
            assert waiting.interrupt() == 0
    wait_until(lambda: server.get(name.encode() + b"/", name.encode() + b"0").count == 0,
               "the lock is free")


def test_lock_with_a_command(server, key):
    name = text_of(key) + "lock"
    done = etcdctl(server, "lock", name, "--", "sh", "-c", "echo $ETCD_LOCK_KEY $ETCD_LOCK_REV; exit 3",
                   check=False)
    assert re.fullmatch(re.escape(name) + r"/[0-9a-f]+ \d+\n", done.stdout), done
    assert server.get(name.encode() + b"/", name.encode() + b"0").count == 0


def test_lock_of_a_client_that_was_killed(server, key):
    """Its lease ends, and the next one gets the lock."""
    name = text_of(key) + "lock"
    with Running(server, "lock", name, "--ttl=5") as holder:
        assert holder.line().startswith(name)
        with Running(server, "lock", name) as waiting:
            wait_until(lambda: server.get(name.encode() + b"/", name.encode() + b"0").count == 2,
                       "a second one waits")
            holder.process.kill()
            assert waiting.line().startswith(name)


def test_elect(server, key):
    name = text_of(key) + "election"
    with Running(server, "elect", name, "first") as first:
        leader = first.lines(2)
        assert leader[0].startswith(name + "/") and leader[1] == "first"
        with Running(server, "elect", "-l", name) as listener:
            assert listener.lines(2) == leader
            with Running(server, "elect", name, "second") as second:
                wait_until(lambda: server.get(
                    name.encode() + b"/", name.encode() + b"0").count == 2, "a second candidate")
                assert first.interrupt() == 0
                shown = second.lines(2)
                assert shown[0].startswith(name + "/") and shown[1] == "second"
                assert listener.lines(2) == shown


# auth, user, role, alarm, txn: the same commands on a fresh member of either kind.

ROOT = "--user=root:rootpw"
BOB = "--user=bob:bobpw"

SCRIPTS = {
    "users and roles": [
        ["user", "add", "root:rootpw"], ["user", "add", "root:rootpw"], ["user", "add", ":x"],
        (["user", "add", "bob", "--interactive=false"], "bobpw\n"),
        ["user", "add", "nopass", "--no-password"], ["user", "list"], ["user", "get", "bob"],
        ["user", "get", "nobody"], ["user", "get", "bob", "--detail"],
        (["user", "passwd", "bob", "--interactive=false"], "bobpw\n"),
        (["user", "passwd", "nobody", "--interactive=false"], "x\n"),
        ["role", "add", "root"], ["role", "add", "r"], ["role", "add", "r"], ["role", "list"],
        ["role", "get", "r"], ["role", "get", "nothing"],
        ["role", "grant-permission", "r", "read", "a"],
        ["role", "grant-permission", "r", "readwrite", "b", "d"],
        ["role", "grant-permission", "r", "write", "p", "--prefix"],
        ["role", "grant-permission", "r", "read", "x", "--from-key"],
        ["role", "grant-permission", "nothing", "read", "x"],
        ["role", "grant-permission", "r", "fly", "x"],
        ["role", "get", "r"], ["role", "get", "r", "-w", "json"],
        ["role", "revoke-permission", "r", "a"], ["role", "revoke-permission", "r", "a"],
        ["role", "revoke-permission", "r", "x", "--from-key"], ["role", "get", "r"],
        ["user", "grant-role", "bob", "r"], ["user", "grant-role", "bob", "nothing"],
        ["user", "grant-role", "nobody", "r"], ["user", "get", "bob"],
        ["user", "get", "bob", "--detail"], ["user", "get", "bob", "-w", "json"],
        ["user", "revoke-role", "bob", "r"], ["user", "revoke-role", "bob", "r"],
        ["role", "delete", "r"], ["role", "delete", "r"], ["user", "delete", "nopass"],
        ["user", "delete", "nopass"], ["user", "list"], ["role", "list"],
        ["user", "list", "-w", "json"], ["role", "list", "-w", "json"],
    ],
    "auth": [
        ["auth", "disable"], ["user", "add", "root:rootpw"],
        ["user", "grant-role", "root", "root"],
        ["user", "add", "bob:bobpw"], ["role", "add", "r"],
        ["role", "grant-permission", "r", "readwrite", "b", "d"],
        ["user", "grant-role", "bob", "r"],
        ["auth", "enable"], ["put", "a", "x"], ["get", "a"], ["user", "list"],
        ["put", "a", "x", "--user=root:wrong"], ["put", "a", "x", "--user=nobody:x"],
        ["put", "a", "x", ROOT], ["put", "b", "x", BOB], ["put", "a", "x", BOB],
        ["get", "a", BOB], ["get", "b", BOB], ["get", "b", "d", BOB], ["get", "b", "e", BOB],
        ["get", "", "--prefix", BOB], ["get", "", "--prefix", ROOT],
        ["del", "b", "--prev-kv", BOB], ["del", "a", BOB], ["user", "list", BOB],
        ["user", "get", "bob", BOB], ["user", "get", "root", BOB], ["role", "get", "r", BOB],
        ["role", "get", "root", BOB], ["user", "list", ROOT], ["role", "list", ROOT],
        (["txn", BOB], 'value("b") = "x"\n\nput c 1\n\nget b\n\n'),
        (["txn", BOB], 'value("a") = "x"\n\nput c 1\n\nget b\n\n'),
        (["txn", BOB], '\nput c 1\nget a\n\n\n'),
        ["compaction", "2", ROOT], ["user", "delete", "root", ROOT],
        ["user", "revoke-role", "root", "root", ROOT], ["role", "delete", "root", ROOT],
        ["user", "delete", "bob", ROOT], ["get", "b", BOB],
        ["auth", "disable", BOB], ["auth", "disable", ROOT], ["get", "b"],
        ["get", "b", "--user=bob:bobpw"], ["auth", "enable"], ["get", "b"],
    ],
    "watch without permission": [
        ["user", "add", "root:rootpw"], ["user", "grant-role", "root", "root"],
        ["user", "add", "bob:bobpw"], ["auth", "enable"],
        ["watch", "a", BOB], ["watch", "a", "--prefix", BOB], ["watch", "a"],
    ],
    "alarms": [
        ["alarm", "list"], ["alarm", "disarm"], ["alarm", "list", "-w", "table"],
    ],
    "txn -i": [
        ["put", "a", "1"],
        (["txn", "-i"], 'value("a") = "1"\n\nput b 2\nget a\n\nput c 3\n\n'),
        (["txn", "--interactive"], 'value("a") = "2"\nmod("a") > "0"\n\nput b 2\n\nget b\n\n'),
        (["txn", "-i"], 'wrong\n\n'), (["txn", "-i"], 'version("a") = "1"\n\nfly b\n\n\n'),
        (["txn", "-i"], '\n\n\n'), ["get", "", "--prefix", "-w", "json"],
    ],
    "endpoints and moving": [
        ["move-leader", "123"], ["member", "remove", "123"], ["member", "promote", "123"],
        ["member", "update", "123", "--peer-urls=http://127.0.0.1:1"],
    ],
}


@pytest.mark.parametrize("name", sorted(SCRIPTS))
def test_same_as_etcd(stubs, name):
    with Server("etcd", SERVER_FLAGS) as theirs, Server("martlet", SERVER_FLAGS) as ours:
        run_both((ours, theirs), SCRIPTS[name])


@pytest.mark.parametrize("name", sorted(SCRIPTS))
def test_scripts_against_etcd_alone(stubs, name):
    """That the scripts do what they were written for: most steps work on etcd."""
    with Server("etcd", SERVER_FLAGS) as theirs:
        codes = []
        for step in SCRIPTS[name]:
            arguments, stdin = step if isinstance(step, tuple) else (step, None)
            codes.append(etcdctl(theirs, *arguments, stdin=stdin, check=False).returncode)
        assert name in ("watch without permission", "endpoints and moving") or (
            codes.count(0) * 2 > len(codes)), codes


def test_alarm_list_and_disarm(server):
    me = server.get(b"x").header.member_id
    server.maintenance.Alarm(server.pb.AlarmRequest(action=1, memberID=me, alarm=1))
    line = f"memberID:{me} alarm:NOSPACE \n"
    assert etcdctl(server, "alarm", "list").stdout == line
    refused = etcdctl(server, "put", "a", "x", check=False)
    assert "etcdserver: mvcc: database space exceeded" in refused.stderr
    shown = etcdctl(server, "endpoint", "status", "-w", "json").stdout
    assert "NOSPACE" in shown
    assert etcdctl(server, "alarm", "disarm").stdout == line
    assert etcdctl(server, "alarm", "list").stdout == ""
    assert etcdctl(server, "put", "a", "x").stdout == "OK\n"


def test_password_typed_in_a_terminal(stubs, server):
    """--user without a password asks for it."""
    import pty
    with Server(server.kind, SERVER_FLAGS) as member:
        etcdctl(member, "user", "add", "root:typed")
        etcdctl(member, "user", "grant-role", "root", "root")
        etcdctl(member, "auth", "enable")
        ours, theirs = pty.openpty()
        try:
            with Running(member, "get", "x", "--user=root", terminal=theirs) as get:
                os.write(ours, b"typed\n")
                assert get.process.wait(LINE_SECONDS) == 0
        finally:
            os.close(ours)
            os.close(theirs)


# make-mirror: from a server of one kind to one of the other.


@pytest.mark.parametrize("source, target", [("etcd", "etcd"), ("etcd", "martlet"),
                                            ("martlet", "etcd"), ("martlet", "martlet")])
def test_make_mirror(stubs, source, target):
    with Server(source) as first, Server(target) as second:
        for i in range(30):
            first.put(b"m/%02d" % i, b"before")
        first.put(b"not/mirrored", b"x")
        with Running(first, "make-mirror", "--prefix=m/", "--dest-prefix=copy/", second.endpoint):
            def copied():
                return {kv.key: kv.value for kv in second.get(b"copy/", b"copy0").kvs}

            wait_until(lambda: len(copied()) == 30, "what was there before")
            first.put(b"m/00", b"after")
            first.delete(b"m/01")
            first.txn(first.op_put(b"m/02", b"txn"), first.op_delete(b"m/03"),
                      first.op_put(b"m/new", b"txn"))
            for i in range(200):
                first.put(b"m/many", b"%d" % i)
            wanted = {b"copy/%02d" % i: b"before" for i in range(30)}
            wanted.update({b"copy/00": b"after", b"copy/02": b"txn", b"copy/new": b"txn",
                           b"copy/many": b"199"})
            del wanted[b"copy/01"], wanted[b"copy/03"]
            wait_until(lambda: copied() == wanted, "the changes")
            assert second.get(b"not/mirrored").count == 0


# snapshot: `save` is in test_etcdctl.py; under writes, and with auth on, here.


def test_snapshot_save_under_writes(server, key, tmp_path):
    stop = threading.Event()

    def write():
        while not stop.is_set():
            server.put(key, b"v" * 1000)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        path = tmp_path / "s.db"
        done = etcdctl(server, "snapshot", "save", str(path), timeout=60)
        assert "Snapshot saved at" in done.stdout + done.stderr
        assert path.stat().st_size % 512 == 32
    finally:
        stop.set()
        writer.join()


@pytest.mark.skipif("MARTLET_LONG" not in os.environ, reason="half a minute: set MARTLET_LONG")
def test_check_datascale(server):
    begin = time.monotonic()
    done = etcdctl(server, "check", "datascale", "--load=s", timeout=300, check=False)
    assert "PASS" in done.stdout, done
    print(f"{server.kind}: {time.monotonic() - begin:.1f} s")
