"""Empty arguments, durations, control characters, and commands that used to succeed without their effect."""

import contextlib
import json
import os
import pathlib
import pty
import shlex
import socket
import subprocess
import threading

import backups
import managed
import pytest
import stores
import terminals
from cluster_load import eventually
from harness import Cluster, Member
from member_tools import fail, martletctl, succeed, tool
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

ROOT = "--user=root:secret"
HOSTILE = "a\x1b[2J\nb"
QUOTED = r'"a\x1b[2J\nb"'


@pytest.fixture
def member():
    with Member("martlet", ["--bcrypt-cost=4"]) as running:
        yield running


def enable_authentication(member: Member) -> None:
    succeed(member, "user", "add", "root:secret")
    succeed(member, "user", "grant-role", "root", "root")
    succeed(member, "auth", "enable")


def on_terminal(member: Member, *words: str) -> str:
    seen = terminals.run([tool("martletctl"), f"--endpoints={member.endpoint}", "--command-timeout=60s", *words],
                         "err out", NO_COLOR="1")
    assert seen.code == 0, seen
    return seen.terminal


def test_empty_arguments(member):
    limit = ["limit", "set", "--prefix", "", "--keys", "2"]
    fail(member, "--allow-empty", *limit)
    assert succeed(member, "limit", "list").stdout == "No limits are set.\n"
    succeed(member, *limit, "--allow-empty")
    succeed(member, "limit", "remove", "--prefix", "")

    succeed(member, "role", "add", "r")
    assert "covers all keys" in on_terminal(member, "role", "grant-permission", "r", "read", "", "--prefix")
    succeed(member, "put", "k", "1")
    for flag in ("--prefix", "--from-key"):
        assert "--allow-empty" in martletctl(member, "del", "", flag, check=False).stderr
    assert "--allow-empty" in subprocess.run([tool("martletctl"), f"--endpoints={member.endpoint}", "txn"], text=True, check=False,
                                             input='\ndel "" --prefix\n\n\n', capture_output=True).stderr
    assert succeed(member, "del", "", "--prefix", "--allow-empty").stdout == "1\n"
    assert "means minutes" in martletctl(member, "setting", "set", "backup-retention", "6m", check=False).stderr


def test_every_duration_takes_days():
    flags = ["--certificate-validity=30d", "--scrub-interval=7d", "--auto-compaction-mode=periodic",
             "--auto-compaction-retention=1d12h", "--election-timeout=1s", "--auth-token-ttl=1d"]
    with managed.ManagedCluster(1, flags) as cluster:
        cluster.eventually("member", "invite", "--ttl=30d", "--keepalive-time=1d")
        cluster.eventually("member", "invite", "--ttl=3600")
        cluster.eventually("user", "certificate", "root", "--ttl=3600")
        cluster.eventually("user", "certificate", "root", "--ttl=30d", "--force")
        for days, code in ((29, 0), (31, 1)):
            check = ["openssl", "x509", "-in", cluster.home / "root.pem", "-checkend", str(days * 86400)]
            assert subprocess.run(check, capture_output=True, check=False).returncode == code
        assert "TTL(129600s)" in cluster.eventually("lease", "grant", "1d12h")
        cluster.eventually("lock", "l", "--ttl=1d", "true")


@pytest.mark.parametrize("kind", ["martlet", "etcd"])
def test_passwd_fails_for_a_user_without_a_password(kind):
    with Member(kind, ["--bcrypt-cost=4"], release="3.5") as member:
        def passwd(user: str, *flags: str) -> subprocess.CompletedProcess:
            command = f"martletctl user passwd {user} --interactive=false --command-timeout=60s"
            return Operator(member, *flags).run(command, "new\n")

        succeed(member, "user", "add", "bob:old")
        succeed(member, "user", "add", "carol", "--no-password")
        refused = [passwd("carol")] if kind == "martlet" else []
        enable_authentication(member)
        for done in (*refused, passwd("carol", ROOT)):
            assert (done.returncode, done.stdout) == (1, "") and "was not set" in done.stderr, done
        assert fail(member, "no password user", "--user=carol:new", "user", "get", "carol").returncode == 2
        assert passwd("bob", ROOT).stdout == "Password updated\n"
        succeed(member, "--user=bob:new", "user", "get", "bob")


def test_passwd_does_not_log_in_as_the_user(tmp_path):
    log = tmp_path / "audit.log"
    with Member("martlet", ["--bcrypt-cost=4", f"--audit-log={log}"]) as member:
        succeed(member, "user", "add", "bob:old")
        enable_authentication(member)
        command = "martletctl user passwd bob --interactive=false --command-timeout=60s"
        assert Operator(member, ROOT).run(command, "new\n").stdout == "Password updated\n"
        assert member.stop() == 0
    records = [json.loads(line) for line in log.read_text().splitlines()]
    assert {record["user"] for record in records if record["event"] == "login"} == {"root"}


@pytest.mark.parametrize("mistake", [["del", "app/k"], ["put", "app/k", "2"]])
def test_undo_to_the_revision_of_the_mistake(member, mistake):
    succeed(member, "put", "app/k", "1")
    succeed(member, *mistake)
    revision = backups.revision(member)
    succeed(member, "put", "other", "1")
    assert succeed(member, "undo", "app/", f"--rev={revision + 1}").stderr == ""
    done = succeed(member, "undo", "app/", f"--rev={revision}")
    assert "nothing to change" in done.stdout and f"use --rev {revision - 1}" in done.stderr


def test_key_commands_slow_down_to_the_rate(member):
    lease = succeed(member, "lease", "grant", "1000").stdout.split()[1]
    succeed(member, "put", "app/k", "1", f"--lease={lease}")
    revision = backups.revision(member)
    succeed(member, "del", "app/k")
    enable_authentication(member)
    succeed(member, ROOT, "limit", "set", "--for-user=root", "--rate=5")
    for words in (["undo", "app/", f"--rev={revision}", "--yes"], ["cp", "app/", "copy/"], ["history", "app/k"]):
        martletctl(member, ROOT, "--command-timeout=60s", *words)
    assert len(json.loads(martletctl(member, ROOT, "--command-timeout=60s", "export").stdout)) == 2


def test_control_characters_are_escaped(tmp_path):
    with Member("martlet", name="m\x1b[2J") as member:
        for words in (["user", "add", HOSTILE, "--no-password"], ["role", "add", HOSTILE],
                      ["user", "grant-role", HOSTILE, HOSTILE], ["role", "grant-permission", HOSTILE, "read", HOSTILE],
                      ["member", "list"], ["member", "list", "-w", "table"], ["status"]):
            assert "\x1b" not in succeed(member, *words).stdout
        for kind in ("user", "role"):
            assert succeed(member, kind, "list").stdout == QUOTED + "\n"
            shown = succeed(member, kind, "get", HOSTILE).stdout
            assert QUOTED in shown and "\x1b" not in shown

        # Programs get keys and values unchanged.
        lease = succeed(member, "lease", "grant", "1000").stdout.split()[1]
        succeed(member, "put", HOSTILE, "\x9b2J", f"--lease={lease}")
        assert succeed(member, "get", HOSTILE).stdout == f"{HOSTILE}\n\x9b2J\n"
        escaped = "a\\x1b[2J\r\nb\r\n\\u009b2J\r\n"
        assert on_terminal(member, "get", HOSTILE) == escaped
        assert "\x1b" not in on_terminal(member, "lease", "timetolive", lease, "--keys")
        stores.save(member, tmp_path / "snapshot")
    dump = [tool("martletutl"), "db", "keys", f"--snapshot={tmp_path}/snapshot"]
    assert terminals.run(dump, "out").terminal == escaped


def recover_as_printed(survivor: Member, step: Step) -> None:
    """Stops the survivor, runs the command on a terminal, and confirms."""
    survivor.kill()
    ours, theirs = pty.openpty()
    with os.fdopen(ours, "wb", buffering=0) as keyboard, os.fdopen(theirs) as terminal:
        keyboard.write(b"yes\n")
        name, *words = shlex.split(step.command)
        done = subprocess.run([tool(name), *words], stdin=terminal, capture_output=True, timeout=120, check=False)
    assert done.returncode == 0, done
    step.has_run = True


def key_flag(folder: pathlib.Path) -> str:
    stores.martletutl("key", "generate", folder / "key")
    return f"--encryption-key-file={folder}/key"


def test_recovery_of_an_encrypted_member_that_has_joined(tmp_path):
    with managed.ManagedCluster(1, flags=[key_flag(tmp_path)]) as cluster:
        survivor = cluster.member("b", cluster.invite(), [f"--wal-dir={tmp_path}/log"]).start()
        cluster.eventually("put", "k", "1", at=survivor)
        cluster.members[0].kill()

        def recover(step: Step) -> None:
            recover_as_printed(survivor, step)
            survivor.token = None
            survivor.start(command=[*survivor.command(), "--keep-data"])
        remedy(survivor, "", {"last resort": recover})
        assert cluster.eventually("get", "k", at=survivor) == "k\n1\n"


def test_a_recovered_member_becomes_managed(tmp_path):
    key = key_flag(tmp_path)
    with Cluster("martlet", size=2, flags=[key]) as old, managed.ManagedCluster(0, flags=[key]) as cluster:
        survivor, lost = old.members
        succeed(survivor, "put", "k", "1")
        lost.kill()
        successor = cluster.member(survivor.name, flags=["--keep-data"])
        successor.data = pathlib.Path(survivor.directory, "data")
        survivor.kill()
        assert "single-member" in successor.fails()
        stores.martletutl("recover", f"--data-dir={successor.data}", key, "--yes")
        successor.start()
        assert cluster.eventually("get", "k") == "k\n1\n"


def test_https_for_a_plain_server_that_resets_the_connection():
    def serve():
        with contextlib.suppress(OSError):
            while True:
                # Closing a socket with unread data resets the connection.
                with listener.accept()[0] as connection, contextlib.suppress(OSError):
                    connection.recv(1)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        endpoint = f"--endpoints=https://127.0.0.1:{listener.getsockname()[1]}"

        def advises_http():
            done = subprocess.run([tool("martletctl"), endpoint, "--command-timeout=1s", "get", "k"],
                                  capture_output=True, text=True, timeout=60, check=False)
            assert "use http://" in done.stderr, done.stderr
            return True
        eventually("the advice", advises_http)
        listener.shutdown(socket.SHUT_RDWR)
