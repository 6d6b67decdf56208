"""The uploader of `--backup-url`: failovers, restarts, targets that fail, histories, pruning and its status."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator

import pytest
from backups import backup, latest_revision, objects, wait_for_backup
from cluster_load import API, eventually
from harness import Cluster, Member, free_port, martlet_binary
from member_tools import martletctl, succeed
from s3_servers import Exchange, Relay, S3Member, S3Server, hang_up, no_fault, s3_server
from support.status import Operator, remedy, update_peer_url

pytestmark = pytest.mark.slow

DIVERGED = "beginning a new history"


@pytest.fixture
def target(tmp_path: pathlib.Path) -> pathlib.Path:
    path = tmp_path / "mount" / "backup"
    path.mkdir(parents=True)
    return path


@contextlib.contextmanager
def cut_off(target: pathlib.Path) -> Iterator[Callable[[], object]]:
    """Moves the parent away, because a member that starts would create the directory itself.
    Yields a function that ends the outage early."""
    away = target.parent.rename(target.parent.with_name("away"))
    yield lambda: away.rename(target.parent)
    if away.exists():
        away.rename(target.parent)


def backed_up(target: pathlib.Path, *flags: str) -> Member:
    return Member("martlet", [f"--backup-url=file://{target}", *flags])


def metric(member: Member, name: str) -> float:
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=30) as response:
        return float(re.search(rf"\nmartlet_backup_{name} (\S+)", response.read().decode())[1])


def status(member: Member) -> dict:
    return json.loads(martletctl(member, "status", "-w", "json", check=False).stdout)


def wait_until_restorable(member: Member) -> None:
    """Waits until the member is Healthy, has no note about the backup, and has nothing to upload."""
    def is_done() -> bool:
        report = status(member)
        latest = report.get("backup", {}).get("latest", {})
        return (latest.get("revision") == report.get("revision", -1) and report["health"] == "healthy"
                and not any("backup" in problem["summary"] for problem in report["problems"]))
    eventually("a complete backup", is_done)


def put(member: Member, target: pathlib.Path, value: str = "value") -> int:
    succeed(member, "put", "key", value)
    return wait_for_backup(member, target)


def histories(target: pathlib.Path) -> set[str]:
    return {item.history for item in objects(target)}


def bases(target: pathlib.Path) -> list:
    return [item for item in objects(target) if item.start is None]


def has_gap(target: pathlib.Path) -> bool:
    """Whether the segments fail to continue the oldest base snapshot up to the newest object."""
    found = objects(target)
    reached = next(item.index for item in found if item.start is None)
    for item in found:
        if item.start is not None and item.start <= reached:
            reached = max(reached, item.index)
    return reached < found[-1].index


@pytest.mark.exhaustive
def test_a_new_leader_continues_without_a_gap(target):
    with Cluster("martlet", flags=[f"--backup-url=file://{target}"]) as cluster:
        put(cluster.members[0], target)
        for outage in (contextlib.nullcontext(), cut_off(target)):
            leader = cluster.leader()
            survivor = next(member for member in cluster.members if member is not leader)
            with outage:
                succeed(survivor, "put", "key", "not uploaded yet")
                leader.kill()
                succeed(survivor, "put", "key", "after the failover")
            wait_for_backup(survivor, target)
            remedy(cluster, leader.name, {"Start it": lambda _, m=leader: m.start()})
        wait_until_restorable(cluster.members[0])
        assert len(histories(target)) == 1 and not has_gap(target)
        assert not any(DIVERGED in member.whole_log() for member in cluster.members)
        eventually("the backup in the status", lambda: re.search(
            rf"Backup +file://{target}/history-", martletctl(cluster.members[0], "status", check=False).stdout))
    backup("verify", f"--from=file://{target}")


def test_a_member_continues_after_an_outage_a_crash_and_a_stop(target):
    with backed_up(target, "--snapshot-count=1") as member:
        put(member, target)
        with cut_off(target):
            for number in range(3):
                succeed(member, "put", "key", str(number))
            assert str(target) in Operator(member).wait_for_problem("the backup fails")["cause"]
            eventually("the lag", lambda: metric(member, "lag_seconds") > 0)
            eventually("the failure's metric", lambda: metric(member, "failures_total") > 0)
            eventually("the log line", lambda: "the backup has failed" in member.whole_log())
            member.kill()
        member.start()
        wait_until_restorable(member)
        succeed(member, "put", "key", "last")
        member.stop()
        # On an overloaded machine the last upload may miss its deadline, which the member must then log.
        assert latest_revision(target) >= 6 or "stopping before the last changes" in member.whole_log()
        member.start()
        put(member, target)
        assert (len(histories(target)), len(bases(target)), has_gap(target)) == (1, 1, False)
    backup("verify", f"--from=file://{target}")


def test_an_idle_member_uploads_nothing_and_notices_an_emptied_target(target):
    with backed_up(target) as member:
        put(member, target)
        wait_until_restorable(member)

        def unchanged_objects() -> list | None:
            # A member that has just started still logs entries of its own, such as the cluster version.
            before = objects(target)
            time.sleep(1.5)
            return before if objects(target) == before else None
        before = eventually("an idle period", unchanged_objects, seconds=30)
        shutil.rmtree(target / before[0].history)
        put(member, target)
        assert histories(target) == {before[0].history}


def test_a_full_buffer_leads_to_a_new_base(target):
    with backed_up(target, f"--backup-buffer-bytes={1 << 20}") as member:
        first = put(member, target)
        wait_until_restorable(member)
        with cut_off(target) as reconnect:
            for _ in range(10):
                succeed(member, "put", "key", "x" * 100_000)
            eventually("the gap", lambda: "the backup has a gap" in member.whole_log())
            eventually("the gap's metric", lambda: metric(member, "gaps_total") > 0)
            eventually("the buffer's limit", lambda: metric(member, "held_bytes") <= 1 << 20)
            remedy(member, "the backup fails", {"Check the target": lambda _: reconnect()})
        wait_until_restorable(member)
        assert has_gap(target) and bases(target)[-1].revision > first
        assert len(histories(target)) == 1


def test_a_hung_target_delays_neither_clients_nor_the_stop(monkeypatch):
    port = free_port()
    with socket.create_server(("127.0.0.1", port)) as silent:
        for name, value in S3Server(port, "the-id", "the-secret").environment().items():
            monkeypatch.setenv(name, value)
        with Member("martlet", ["--backup-url=s3://bucket/prefix"]) as member:
            silent.settimeout(60)
            with silent.accept()[0]:
                succeed(member, "put", "key", "value")
                eventually("the lag", lambda: status(member).get("backup", {}).get("lag_milliseconds"))
                Operator(member).wait_for_problem("the backup")
                assert "the-secret" not in json.dumps(status(member))
                member.stop()
            assert "the-secret" not in member.whole_log()


@pytest.mark.exhaustive
def test_the_lag_outlasts_a_restart():
    is_over = threading.Event()

    def block(exchange: Exchange) -> None:
        is_over.wait(300)
        hang_up(exchange)

    with (s3_server() as s3, Relay(s3) as relay, contextlib.ExitStack() as stack,
          S3Member(relay.environment(), f"--backup-url={s3.url('lag')}") as member):
        stack.callback(is_over.set)
        wait_until_restorable(member)
        relay.inject(block, method="PUT")
        succeed(member, "put", "key", "value")
        member.kill()
        time.sleep(12)
        member.start()
        assert status(member)["health"] != "healthy"
        eventually("the listing", lambda: status(member).get("backup", {}).get("latest"))
        assert metric(member, "lag_seconds") >= 12

        member.kill()
        relay.inject(block)
        member.start()
        assert status(member)["health"] != "healthy"
        relay.heal()
        is_over.set()
        wait_until_restorable(member)


@pytest.mark.long
def test_a_base_completes_although_the_target_is_too_slow_for_the_store(stubs, monkeypatch):
    """The store cancels the first base snapshot, and the second goes through a local file."""
    api, is_blocked, may_continue = API(), threading.Event(), threading.Event()

    def block(exchange: Exchange) -> None:
        is_blocked.set()
        may_continue.wait(300)
        no_fault(exchange)

    def rewrite(rounds: int) -> None:
        with api.patient(member) as channel:
            kv = api.grpc.KVStub(channel)
            for _ in range(rounds):
                for key in range(12):
                    request = api.pb.PutRequest(key=b"%d" % key, value=os.urandom(1 << 20))
                    revision = kv.Put(request, timeout=60).header.revision
                kv.Compact(api.pb.CompactionRequest(revision=revision, physical=True), timeout=60)

    with s3_server() as s3, Relay(s3) as relay, Member("martlet", [f"--quota-backend-bytes={64 << 20}"]) as member:
        rewrite(1)
        member.stop()
        for name, value in relay.environment().items():
            monkeypatch.setenv(name, value)
        relay.inject(block, method="PUT", path="/base/")
        member.flags.append(f"--backup-url={s3.url('slow')}")
        member.start()
        assert is_blocked.wait(60)
        rewrite(12)
        assert json.loads(succeed(member, "endpoint", "status", "-w", "json").stdout)[0]["Status"]["dbSize"] < 120 << 20
        Operator(member).wait_for_problem("the backup")
        may_continue.set()
        wait_until_restorable(member)
        assert "the store has cancelled a base snapshot" in member.whole_log()


def test_clusters_under_one_url_have_their_own_histories(target):
    with backed_up(target) as original, backed_up(target) as other:
        for member in (original, other):
            wait_until_restorable(member)
        assert len(histories(target)) == 2
        other.kill()
        original.stop()
        shutil.rmtree(f"{other.directory}/data")
        shutil.copytree(f"{original.directory}/data", f"{other.directory}/data")
        original.start()
        succeed(original, "put", "key", "original")
        wait_until_restorable(original)
        url = status(original)["backup"]["url"]

        # The copy reaches the same term and a higher index before it sees the target.
        with cut_off(target):
            other.start()
            for _ in range(3):
                succeed(other, "put", "key", "copy")
        update_peer_url(other)
        wait_until_restorable(other)
        assert DIVERGED in other.whole_log() and len(histories(target)) == 3
        assert status(original)["backup"]["url"] == url != status(other)["backup"]["url"]

        original.kill()
        original.flags.append("--force-new-cluster")
        original.start()
        eventually("a fourth history", lambda: len(histories(target)) == 4)
        assert DIVERGED not in original.whole_log()


def test_retention_prunes_only_the_own_history(target):
    foreign = target / "history-0000000000000001/base/00000000000000000001-1-1000"
    foreign.parent.mkdir(parents=True)
    foreign.touch()
    with backed_up(target, "--backup-retention=1s") as member:
        def has_pruned() -> bool:
            succeed(member, "put", "key", "value")
            own = [item for item in objects(target) if item.path != foreign]
            return len(own) > 1 and own[0].revision > 3
        eventually("pruning", has_pruned, pause=0.2)
        wait_until_restorable(member)

        def reports_the_oldest_base() -> bool:
            report = json.loads(martletctl(member, "status", "-w=json", check=False).stdout)["backup"]
            oldest = next(item for item in objects(target) if item.path != foreign and item.start is None)
            return report.get("earliest", {}).get("revision") == oldest.revision
        eventually("the earliest restore point in the status", reports_the_oldest_base, pause=0.2)
    assert foreign.exists()


def test_objects_are_encrypted_and_a_new_key_gets_a_new_base(target, tmp_path):
    old, new = tmp_path / "old.key", tmp_path / "new.key"
    old.write_text("1a" * 32)
    new.write_text("2b" * 32)
    secret = "Zq8vKx3mWp7TfR2c"

    def is_plain() -> bool:
        return any(secret.encode() in item.path.read_bytes() for item in objects(target))
    with backed_up(target) as member:
        wait_until_restorable(member)
        put(member, target, secret)
        assert is_plain()
    shutil.rmtree(target)
    with backed_up(target, f"--encryption-key-file={old}") as member:
        put(member, target, secret)
        member.stop()
        member.flags.append(f"--backup-key-file={new},{old}")
        member.start()
        eventually("a second base", lambda: len(bases(target)) == 2)
        put(member, target, secret)
        assert not is_plain() and not has_gap(target)
        fingerprints = [item.path.read_bytes()[12:20] for item in bases(target)]
        assert len({bytes(8), *fingerprints}) == 3
    backup("verify", f"--from=file://{target}", f"--backup-key-file={new},{old}")


def test_init_saves_the_backup_flags(target, tmp_path):
    (tmp_path / "a.key").write_text("1a" * 32)
    (tmp_path / "b.key").write_text("2b" * 32)
    command = [martlet_binary(), "init", "--name=a", "--data-dir=data", "--address=127.0.0.1",
               f"--client-port={free_port()}", f"--peer-port={free_port()}", "--admin-config=admin.yaml",
               f"--backup-url=file://{target}", "--backup-key-file=a.key,b.key"]
    with subprocess.Popen(command, cwd=tmp_path, stdin=subprocess.DEVNULL) as process:
        try:
            eventually("a base", lambda: bases(target) or process.poll() is not None)
            assert process.poll() is None
        finally:
            process.kill()
    assert f"--backup-key-file={tmp_path}/a.key,{tmp_path}/b.key" in (tmp_path / "data/settings").read_text()


@pytest.mark.parametrize(("flags", "message"), [
    (["--backup-url=/srv/backup"], "put file:// before the path"),
    (["--backup-url=s3://user:hunter2@bucket/prefix"], "credentials do not belong in the URL"),
    (["--backup-url=file://{0}", "--backup-key-file={0}/missing"], "cannot read the backup's key"),
])
def test_a_bad_setting_fails_the_start(target, flags, message):
    member = Member("martlet", [flag.format(target) for flag in flags])
    try:
        assert member.start(wait=False).process.wait(60) != 0
        assert message in member.log() and "hunter2" not in member.log()
    finally:
        member.close()
