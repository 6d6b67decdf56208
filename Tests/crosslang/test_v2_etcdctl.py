"""Every command of Debian's etcdctl with ETCDCTL_API=2: it prints what it prints with etcd."""

import concurrent.futures
import os
import re
import signal
import subprocess
import time

import pytest

import certificates
import harness
import v2_requests
from member_tools import catch_up

# In order: each goes on with what the earlier ones left. IDs stand for what `member list` says.
KEYS = [
    "mk /app/a 1", "mk /app/a 1", "set /app/a 2", "set /app/a 3 --swap-with-value 2",
    "set /app/a 3 --swap-with-value x", "set /app/t x --ttl 300", "get /app/a", "get /app/none",
    "-o extended get /app/a", "-o json get /app/a", "-o extended set /app/e 1", "get /app",
    "get --sort --quorum /app/a", "mkdir /dir", "mkdir /dir", "mkdir /ttl --ttl 300", "setdir /dir2",
    "setdir /dir2 --ttl 300", "updatedir /dir --ttl 200", "updatedir /none --ttl 200",
    "update /app/a 5", "update /none 5", "mk --in-order /queue one", "mk --in-order /queue two",
    "ls --sort /", "ls --sort -r -p /", "ls /none", "ls /app/a", "ls --quorum --sort /app",
    "rm /app/a --with-value x", "rm /app/a --with-value 5", "rm /app/a", "rm /app", "rm --dir /app",
    "rmdir /app", "rmdir /dir", "rm -r /app", "ls --sort -r /", "--debug get /queue",
    "watch /queue --after-index 1 -r", "exec-watch", "exec-watch /queue", "--no-sync ls --sort",
    "set", "get", "set /", "set / 1", "rm /", "unknown",
]
# Of three members; the one that is added never starts.
CLUSTER = [
    "cluster-health", "member list", "member add m4 http://127.0.0.1:1",
    "member update NEW http://127.0.0.1:3", "member list", "member remove NEW", "member remove NEW",
    "member remove abc", "member update abc http://127.0.0.1:3", "member",
]
USERS = [
    "user list", "role list", "auth enable", "user add u:pass", "user add u:pass", "user add root:secret",
    "role add r", "role add r", "role grant r --path /app/* --readwrite",
    "role grant r --path /app/* --readwrite", "role grant r --path /b --read", "role get r",
    "role revoke r --path /b --read", "role get r", "role get none", "role list", "user grant u --roles r",
    "user grant u --roles r", "user get u", "user get none", "user list", "set /app/x 1",
    "auth enable", "auth enable", "get /app/x", "user list",
    "-u root:secret role revoke guest --path /* --readwrite",
    "get /app/x", "-u u:pass get /app/x", "-u u:bad get /app/x", "-u u:pass set /app/x 2",
    "-u u:pass set /other 2", "-u u:pass ls --sort /app/", "-u u:pass user list", "-u root:secret user list",
    "-u root:secret get /app/x", "-u root:secret user revoke u --roles r", "-u u:pass get /app/x",
    "-u root:secret role remove r", "-u root:secret user remove u", "-u root:secret user remove u",
    "-u root:secret auth disable", "-u root:secret auth disable", "auth", "user", "role",
]


def run(member, command, endpoint=None, stdin=None, flags=()):
    environment = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
    return subprocess.run(
        [harness.etcd_program("etcdctl", "3.4"), "--endpoints", endpoint or f"http://{member.endpoint}",
         "--timeout=25s", "--total-timeout=50s", *flags, *(command.split() if isinstance(command, str) else command)],
        capture_output=True, text=True, timeout=60, input=stdin, env=environment | {"ETCDCTL_API": "2"})


def plain(member, done, base) -> tuple:
    """What was printed, without what is each server's own."""
    text = f"{done.stdout}\n-- {done.stderr}"
    for port, name in ((member.port, "CLIENT"), (member.peer_port, "PEER")):
        text = text.replace(f"127.0.0.1:{port}", f"127.0.0.1:{name}")
    text = re.sub(r"\b[0-9a-f]{12,16}\b", "ID", text)
    text = re.sub(r'"expiration":"[^"]*"|"ttl":\d+', "", text)
    text = re.sub(r'((?:Index|index)"?: ?| \[)(\d+)', lambda m: m[1] + str(int(m[2]) and int(m[2]) - base), text)
    text = re.sub(r"\b0{9}\d{11}\b", lambda m: f"+{int(m[0]) - base}", text)
    return done.returncode, text


def same(members, commands, **options):
    """The same commands to both servers, which run them at the same time."""
    bases = [v2_requests.Server(member).base for member in members]
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for command in commands:
            running = [pool.submit(run, member, command, **options) for member in members]
            ours, theirs = (plain(member, done.result(), base)
                            for member, done, base in zip(members, running, bases))
            assert ours == theirs, command


@pytest.fixture
def members():
    theirs = v2_requests.v2_etcd()
    theirs.flags.append("--bcrypt-cost=4")
    with harness.Member("martlet", ["--bcrypt-cost=4"]) as ours, theirs:
        yield ours, theirs


def test_keys(members):
    same(members, KEYS)


def test_users(members):
    same(members, USERS)


def test_cluster():
    flags = ["--strict-reconfig-check=false", harness.STEADY]
    printed = []
    for kind, more in (("martlet", []), ("etcd", ["--enable-v2"])):
        with harness.Cluster(kind, flags=[*flags, *more]) as cluster:
            member, new, lines = cluster.members[0], "", []
            catch_up([member])
            for command in CLUSTER:
                done = run(member, command.replace("NEW", new))
                if kind == "etcd" and "Internal Server Error" in done.stdout + done.stderr:
                    # It drops a change that comes before its leader has noted the last one as applied.
                    done = run(member, command.replace("NEW", new))
                if added := re.search(r"with ID (\w+) to cluster", done.stdout):
                    new = added[1]
                text = plain(member, done, 0)[1]
                for other in cluster.members:
                    text = text.replace(f":{other.port}", ":P").replace(f":{other.peer_port}", ":P")
                # IDs, and with them the order, depend on the ports; who leads is chance.
                text = re.sub(r"isLeader=\w+|CLIENT|PEER", "P", text)
                text = re.sub(r'CLUSTER="([^"]*)"', lambda m: str(sorted(m[1].split(","))), text)
                lines.append((command, done.returncode, sorted(text.splitlines())))
        printed.append(lines)
    for ours, theirs in zip(*printed):
        assert ours == theirs


def test_watches(members):
    """`watch` and `exec-watch` print each change, until they are interrupted."""
    printed = []
    for member in members:
        watches = [start(member, command) for command in ("watch --forever -r /w", "watch /w/a")]
        watches.append(start(member, ["exec-watch", "-r", "/w", "--", "sh", "-c",
                                      "echo $ETCD_WATCH_ACTION $ETCD_WATCH_KEY $ETCD_WATCH_VALUE"]))
        deadline = time.monotonic() + 60
        while b'"watchers":3' not in v2_requests.Server(member).raw("GET", "/v2/stats/store")[2]:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        run(member, "set /w/a 1")
        lines = [[watch.stdout.readline() for _ in range(2)] for watch in watches[:2]]
        lines.append([watches[2].stdout.readline()])
        run(member, "set /w/b 2")
        lines[0] += [watches[0].stdout.readline() for _ in range(2)]
        lines[2].append(watches[2].stdout.readline())
        for watch in watches:
            watch.send_signal(signal.SIGINT)
            watch.wait(60)
        printed.append(lines)
    assert printed[0] == printed[1]
    assert printed[0][2] == ["set /w/a 1\n", "set /w/b 2\n"]


def start(member, command):
    environment = {k: v for k, v in os.environ.items() if not k.startswith("ETCD")}
    return subprocess.Popen(
        [harness.etcd_program("etcdctl", "3.4"), "--endpoints", f"http://{member.endpoint}",
         *(command.split() if isinstance(command, str) else command)],
        stdout=subprocess.PIPE, text=True, env=environment | {"ETCDCTL_API": "2"})


def test_tls(tmp_path):
    """With certificates on both sides."""
    authority = certificates.Authority(tmp_path)
    server, client = authority.issue("server"), authority.issue("client")
    flags = [f"--cert-file={server[0]}", f"--key-file={server[1]}", "--client-cert-auth",
             f"--trusted-ca-file={authority.certificate}"]
    printed = []
    for kind, more in (("martlet", []), ("etcd", ["--enable-v2"])):
        member = harness.Member(kind, [*flags, *more])
        endpoint = f"https://{member.endpoint}"
        member.flags += [f"--listen-client-urls={endpoint}", f"--advertise-client-urls={endpoint}"]
        known = ["--ca-file", authority.certificate, "--cert-file", client[0], "--key-file", client[1]]
        member.start(wait=False)
        try:
            deadline = time.monotonic() + 60
            while run(member, "cluster-health", endpoint, flags=known).returncode != 0:
                assert time.monotonic() < deadline, member.log()
                time.sleep(0.1)
            printed.append([plain(member, run(member, command, endpoint, flags=known), 0)
                            for command in ("cluster-health", "member list", "set /a/b 1", "get /a/b",
                                            "ls -r /", "rm -r /a", "get /a/b")])
            assert run(member, "get /a", endpoint, flags=known[:2]).returncode != 0
        finally:
            member.close()
    strip = [[re.sub(r"\[\d+\]", "", text) for _, text in lines] for lines in printed]
    assert strip[0] == strip[1]


def test_a_password_is_typed(members):
    """`user add` and `user passwd` ask for it in a terminal."""
    printed = []
    for member in members:
        program = f"{harness.etcd_program('etcdctl', '3.4')} --endpoints http://{member.endpoint}"
        seen = []
        for command, typed in (("user add root", "first\n"), ("user passwd root", "second\n")):
            done = subprocess.run(
                ["script", "-qec", f"{program} {command}", "/dev/null"], input=typed,
                capture_output=True, text=True, timeout=60, env=os.environ | {"ETCDCTL_API": "2"})
            seen.append((done.returncode, done.stdout.replace(typed.strip(), "").split()))
        run(member, "auth enable")
        seen += [run(member, f"-u root:{word} user list").stdout for word in ("first", "second")]
        printed.append(seen)
    assert printed[0] == printed[1]
    assert printed[0][2:] == ["", "root\n"]
