"""Settings take effect without a restart, reach later members, and yield to a member's own flags."""

import json
import os
import pathlib
import re
import shlex
import threading

import backups
import grpc
import pytest
from cluster_load import eventually
from harness import STEADY, Cluster, Member
from managed import ManagedCluster, ManagedMember
from member_tools import fail, martletctl, succeed
from support import fixtures
from support.settings import audit_lines, make_key, parse, values
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

api = fixtures.api


class Writer(threading.Thread):
    """Puts at one member without retries, until the end of `with`."""

    def __init__(self, api, home: pathlib.Path, member: ManagedMember):
        super().__init__(daemon=True)
        files = [(home / name).read_bytes() for name in ("ca.pem", "root-key.pem", "root.pem")]
        self.channel = grpc.secure_channel(f"{member.host}:{member.port}", grpc.ssl_channel_credentials(*files),
                                           [("grpc.enable_http_proxy", 0)])
        self.api, self.count, self.failures, self.stopping = api, 0, [], threading.Event()

    def run(self) -> None:
        stub = self.api.grpc.KVStub(self.channel)
        while not self.stopping.wait(0.01):
            try:
                stub.Put(self.api.pb.PutRequest(key=b"load", value=b"%d" % self.count), timeout=60)
                self.count += 1
            except grpc.RpcError as error:
                self.failures.append(error)

    def __enter__(self):
        self.start()
        eventually("the first write", lambda: self.count)
        return self

    def __exit__(self, *_) -> None:
        self.stopping.set()
        self.join()
        self.channel.close()


@pytest.mark.exhaustive
def test_a_successor_has_the_backup_and_the_audit_log(api, tmp_path):
    url = f"file://{tmp_path}/backup"
    with ManagedCluster(3, flags=[f"--setting-dirs={tmp_path}", STEADY]) as cluster:
        a, b, c = cluster.members
        cluster.eventually("user", "certificate", "root")
        with Writer(api, cluster.home, a) as first, Writer(api, cluster.home, b) as second:
            assert cluster.ctl("setting", "set", "backup-url", url).stderr == ""
            assert cluster.ctl("setting", "set", "audit-log", "audit.log").stderr == ""
            Operator(cluster).wait_until_healthy()
            cluster.members.remove(c)
            c.close()
            advice = eventually("the replacement", lambda: cluster.ctl("member", "replace", "c", at=a)).stderr
            _, _, _, name, token, *printed = shlex.split(re.search("martlet join .*", advice)[0])
            assert printed == [STEADY, f"--setting-dirs={tmp_path}"]
            successor = cluster.member(name, token).start()
            # The very first request is audited.
            cluster.ctl("put", "first", "request", at=successor)
            cluster.ctl("setting", "set", "backup-retention", "30d", at=a)
            written = first.count
            eventually("further writes", lambda: first.count > written)
        assert first.failures == second.failures == []
        eventually("the line", lambda: any(line.get("key") == "first" for line in audit_lines(successor)))
        assert any(line.get("key") == "load" and line["user"] == "root" for line in audit_lines(b))
        listing = cluster.ctl("setting", "list", "-w", "json").stdout
        assert parse(listing, "backup-url") == dict.fromkeys("abc", (url, "setting"))
        assert parse(listing, "auto-compaction-mode") == dict.fromkeys("abc", ("space", "default"))

        eventually("the transfer", lambda: cluster.ctl("move-leader", "c", at=a))
        put = json.loads(cluster.eventually("put", "last", "write", "-w", "json", at=successor))
        eventually("the upload", lambda: backups.latest_revision(tmp_path / "backup") >= put["header"]["revision"])
        Operator(cluster).wait_until_healthy()
        assert "uploaded by c" in cluster.ctl("status").stdout
        assert "the backup has a gap" not in a.whole_log() + successor.whole_log()
        backups.backup("verify", f"--from={url}")

        # The derived mode of a managed member is no flag of its own.
        assert cluster.ctl("setting", "set", "auto-compaction-mode", "periodic").stderr == ""
        cluster.ctl("setting", "set", "audit-reads", "/hidden/")
        cluster.ctl("user", "add", "app", "--no-password")
        cluster.ctl("user", "certificate", "app")
        app = ("--cacert=ca.pem", "--cert=app.pem", "--key=app-key.pem")
        for words in (["list"], ["set", "audit-log", "other.log"], ["unset", "audit-log"]):
            assert "permission denied" in cluster.ctl(*app, "setting", *words, at=a, check=False).stderr
        files = [(cluster.home / name).read_bytes() for name in ("ca.pem", "app-key.pem", "app.pem")]
        with grpc.secure_channel(f"{a.host}:{a.port}", grpc.ssl_channel_credentials(*files),
                                 [("grpc.enable_http_proxy", 0)]) as channel:
            report = channel.unary_unary("/martletpb.Reports/ClusterReport")(b"", timeout=60)
        assert b"audit-reads" in report and b"/hidden/" not in report

        cluster.ctl("setting", "unset", "audit-log", at=a)
        for member in cluster.members:
            eventually("the last line", lambda m=member: audit_lines(m)[-1]["event"] == "closed")
            assert audit_lines(member)[-1].items() >= {"setting": "audit-log", "user": "root"}.items()


def test_the_quota_and_compaction(tmp_path):
    with Member("martlet") as member:
        def quota() -> int:
            status = json.loads(succeed(member, "endpoint", "status", "-w", "json").stdout)
            return status[0]["Status"]["dbSizeQuota"]

        def fill() -> bool:
            return "space exceeded" in martletctl(member, "put", os.urandom(4).hex(), os.urandom(30_000).hex(),
                                                  check=False).stderr

        succeed(member, "put", "k", "1")
        fail(member, "all writes would be rejected", "setting", "set", "quota-backend-bytes", "1")
        succeed(member, "setting", "set", "quota-backend-bytes", "128KiB")
        assert quota() == 128 << 10
        eventually("a full store", fill, pause=0)

        # The worst value neither keeps the member from starting, nor from accepting a better one.
        succeed(member, "setting", "set", "--force", "quota-backend-bytes", "1")
        fail(member, "space exceeded", "put", "k", "2")
        Operator(member).wait_for_problem("NOSPACE", "martletctl setting set quota-backend-bytes")
        member.kill()
        member.start(wait=False)
        eventually("the quota after the restart", lambda: quota() == 1)
        succeed(member, "setting", "set", "quota-backend-bytes", str(2 ** 63 - 1))
        succeed(member, "put", "k", "2")
        succeed(member, "setting", "unset", "quota-backend-bytes")
        assert quota() == 2 << 30

        assert succeed(member, "get", "k", "--rev=2").stdout == "k\n1\n"
        succeed(member, "setting", "set", "auto-compaction-retention", "200ms")
        eventually("a compaction", lambda: "compacted" in martletctl(member, "get", "k", "--rev=2", check=False).stderr)
        fail(member, "a number of revisions", "setting", "set", "auto-compaction-mode", "revision")


@pytest.mark.exhaustive
def test_a_flag_wins_and_the_status_reports_it(tmp_path):
    cluster = Cluster("martlet", 2, [f"--setting-dirs={tmp_path}"])
    first, second = cluster.members
    first.flags.append(f"--audit-log={tmp_path}/audit.log")
    second.flags.append("--quota-backend-bytes=0")
    with cluster:
        remedy(cluster, "requests are not audited at m2", {"Set it for all members": Step.run})
        done = succeed(first, "setting", "set", "quota-backend-bytes", "1GiB")
        assert "--quota-backend-bytes=0 takes precedence at m2" in done.stderr
        assert values(second, "quota-backend-bytes") == {"m1": ("1073741824", "setting"), "m2": ("0", "flag")}
        assert re.search(r"quota-backend-bytes +0 +flag +m2\n", succeed(first, "setting", "list").stdout)

        def restart_without(_: Step) -> None:
            second.stop()
            second.flags.pop()
            second.start()
        remedy(cluster, "a flag of m2 overrides the setting quota-backend-bytes", {"Restart m2": restart_without})

        second.stop()
        first.stop()
        for member in cluster.members:
            member.flags = []
        cluster.start()
        # Without --setting-dirs, the stored path is no longer allowed.
        problem = Operator(cluster).wait_for_problem("the setting audit-log is not in effect at m1 and m2")
        assert "--setting-dirs" in problem["cause"]
        succeed(first, "setting", "set", "audit-log", "audit.log")
        Operator(cluster).wait_until_healthy()


def test_a_member_without_a_key_cannot_be_added(tmp_path):
    key = make_key(tmp_path / "key")
    with Cluster("martlet", 1) as cluster:
        first = cluster.members[0]
        fail(first, "at m1: it has no --encryption-key-file", "setting", "set", "require-encryption", "true")
        succeed(first, "setting", "set", "--force", "require-encryption", "true")

        def restart_with_key(_: Step) -> None:
            first.stop()
            first.flags.append(key)
            first.start()
        remedy(cluster, "the cluster requires encryption", {"Restart m1": restart_with_key})
        succeed(first, "put", "secret", "plain-text-value")
        joiner = cluster.joiner()
        succeed(first, "member", "add", "m2", "--learner", f"--peer-urls={joiner.peer_url}")
        assert joiner.start(wait=False).process.wait(60) == 1
        assert "the cluster requires encryption" in joiner.whole_log()
        assert not list(pathlib.Path(joiner.directory).rglob("store.mdb"))
        joiner.flags.append(key)
        joiner.start(wait=False)
        eventually("the data", lambda: "plain-text-value" in succeed(joiner, "get", "secret", "--consistency=s").stdout)


def test_a_member_without_a_key_cannot_join(tmp_path):
    key = make_key(tmp_path / "key")
    with ManagedCluster(1, init_flags=[key]) as cluster:
        joiner = cluster.member("b", cluster.invite())
        assert "the cluster requires encryption" in joiner.fails()
        assert cluster.roles() == [("a", "voter")]
        joiner.flags.append(key)
        joiner.start()


def test_hours_of_a_setting_do_not_become_revisions_unasked():
    change = ("setting", "set", "auto-compaction-mode", "revision")
    with Member("martlet") as member:
        succeed(member, "setting", "set", "auto-compaction-retention", "24")
        fail(member, "would become one of 24 revisions", *change)
        succeed(member, "setting", "set", "auto-compaction-retention", "1000")
        succeed(member, *change)


def test_members_with_different_v2_prefixes_are_reported():
    with Cluster("martlet", 2, flags=["--enable-v2", "--experimental-enable-v2v3=/v2"]) as cluster:
        first, second = cluster.members
        Operator(first).wait_until_healthy()
        second.stop()
        second.flags = [flag for flag in second.flags if "v2v3" not in flag]
        second.start()
        eventually("the problem", lambda: "another prefix for v2 keys" in martletctl(first, "status", check=False).stdout)


def test_hours_of_a_flag_do_not_become_revisions_unasked():
    change = ("setting", "set", "auto-compaction-mode", "revision")
    with Member("martlet", ["--auto-compaction-retention=1"]) as member:
        fail(member, "would count revisions instead of hours", *change)
        succeed(member, *change, "--force")
        succeed(member, *change)
