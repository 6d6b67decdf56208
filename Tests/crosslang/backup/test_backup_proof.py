"""The backup proves itself: immutable objects, keys, verification, and pruning only behind a verified base snapshot."""

import contextlib
import copy
import ctypes
import datetime
import json
import pathlib
import queue
import re
import signal
import struct
import threading
import urllib.request
from collections.abc import Iterator

import pytest
from backups import BackupObject, backup, objects, revision, wait_for_backup
from cluster_load import eventually
from damage import crc32c
from harness import Cluster, Member
from member_tools import succeed
from s3_servers import Exchange, Relay, error, no_fault, s3_server
from support.archives import extract
from support.fixtures import api  # noqa: F401
from support.status import Operator, remedy, update_peer_url

pytestmark = pytest.mark.slow

RELEASED = pathlib.Path(__file__).parents[2] / "released/ed468cf7/encrypted-and-backup.tar.gz"
SECRET = "Zq8vKx3mWp7TfR2c"
FAILED = "the verification of the backup has failed"


@pytest.fixture
def target(tmp_path: pathlib.Path) -> pathlib.Path:
    return tmp_path / "backup"


@pytest.fixture
def key(tmp_path: pathlib.Path) -> pathlib.Path:
    path = tmp_path / "member.key"
    path.write_text("1a" * 32)
    return path


def bases(target: pathlib.Path) -> list[BackupObject]:
    return [item for item in objects(target) if item.start is None]


def is_encrypted(item: BackupObject) -> bool:
    return item.path.read_bytes()[12:20] != bytes(8)


def metric(member: Member, name: str) -> float:
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=30) as response:
        return float(re.search(rf"\nmartlet_backup_{name} (\S+)", response.read().decode())[1])


def put(member: Member, value: str = "value") -> int:
    """Repeats the request, because an election may fail it."""
    done = eventually("a put", lambda: succeed(member, "put", "key", value, "-w", "json"))
    return json.loads(done.stdout)["header"]["revision"]


def wait_until_verified(operator: Operator, wanted: int) -> dict:
    def verified() -> dict | None:
        found = operator.wait_until_healthy()["backup"]["verified"]
        return found if found["revision"] >= wanted else None
    return eventually(f"the verification of revision {wanted}", verified)


def restored(url: str, *flags: str, env: dict[str, str] | None = None) -> str:
    """The value of the test's key at the latest point, which must not need a detour around any object."""
    done = backup("get", "key", f"--from={url}", *flags, env=env)
    assert "other objects were used" not in done.stderr
    return done.stdout.split()[1]


@contextlib.contextmanager
def unreplaced(target: pathlib.Path) -> Iterator[None]:
    """Asserts that no file is replaced within the block."""
    seen: set[tuple[pathlib.Path, int]] = set()
    is_done = threading.Event()

    def observe() -> None:
        while not is_done.wait(0.01):
            seen.update((item.path, item.path.stat().st_ino) for item in objects(target))
    thread = threading.Thread(target=observe)
    thread.start()
    try:
        yield
    finally:
        is_done.set()
        thread.join()
    assert seen and len(seen) == len(dict(seen))


@pytest.mark.exhaustive
def test_a_stopping_leader_leaves_its_successors_objects_alone(api, target, key):  # noqa: F811
    cluster = Cluster("martlet", flags=[f"--backup-url=file://{target}"])

    def start_with_key(member: Member) -> None:
        member.flags = [*member.flags, f"--encryption-key-file={key}"]
        member.start()

    with cluster, unreplaced(target):
        leader = cluster.leader()
        others = [member for member in cluster.members if member is not leader]
        put(leader)
        wait_for_backup(leader, target)
        for member in others:
            member.stop()
            start_with_key(member)
        # The server waits for this call while it stops.
        requests: queue.Queue = queue.Queue()
        with api.patient(leader) as channel:
            call = channel.stream_unary("/etcdserverpb.KV/Put").future(iter(requests.get, None))
            api.grpc.KVStub(channel).Range(api.pb.RangeRequest(key=b"key"), timeout=60)
            leader.process.send_signal(signal.SIGTERM)
            eventually("the stop", lambda: put(others[0]) and leader.process.poll() is not None, pause=0.7)
            requests.put(None)
            call.cancel()
        start_with_key(leader)
        put(others[0], SECRET)
        wait_for_backup(others[0], target)
        Operator(cluster).wait_until_healthy()
    encrypted = [is_encrypted(item) for item in objects(target)]
    assert encrypted == sorted(encrypted) and encrypted[-1]
    assert restored(f"file://{target}", f"--backup-key-file={key}") == SECRET
    backup("verify", f"--from=file://{target}", f"--backup-key-file={key}")


@pytest.mark.tools
@pytest.mark.exhaustive
def test_requests_that_finish_after_their_sender_gave_up_replace_nothing(monkeypatch):
    late: list[Exchange] = []
    bodies: dict[str, set[bytes]] = {}

    def store(exchange: Exchange) -> None:
        """The first name of each kind is refused, and executed only at the end."""
        bodies.setdefault(exchange.path, set()).add(exchange.body)
        same_kind = [other for other in late if ("/base/" in other.path) == ("/base/" in exchange.path)]
        if same_kind and (same_kind[0].path, same_kind[0].body) != (exchange.path, exchange.body):
            return no_fault(exchange)
        # The next request on this connection reuses the object.
        late.append(copy.copy(exchange))
        return error(400, "InvalidRequest")(exchange)

    with s3_server() as s3, Relay(s3) as relay:
        for name, value in relay.environment().items():
            monkeypatch.setenv(name, value)
        relay.inject(store, method="PUT")
        url = s3.url("late")
        with Member("martlet", [f"--backup-url={url}", "--backup-verify-interval=1s"]) as member:
            Operator(member).wait_until_healthy()
            wait_until_verified(Operator(member), put(member, "last"))
        assert {"/base/" in exchange.path for exchange in late} == {False, True}
        assert [path for path, sent in bodies.items() if len(sent) > 1] == []
        assert {exchange.forward()[0] for exchange in late} == {200}
        backup("verify", f"--from={url}", env=s3.environment())
        assert restored(url, env=s3.environment()) == "last"


def test_a_rotated_key_is_used_without_a_restart(target, key, tmp_path):
    old, new = tmp_path / "old.key", tmp_path / "new.key"
    old.write_text(key.read_text())
    new.write_text("2b" * 32)
    with Member("martlet", [f"--backup-url=file://{target}", f"--encryption-key-file={key}"]) as member:
        put(member)
        wait_for_backup(member, target)
        command = (f"martletutl key rotate --data-dir {member.directory}/data "
                   f"--encryption-key-file {key} --new-key-file {new}")
        assert Operator(member).run(command).returncode == 0
        remedy(member, "a key that may be outdated", {"Put the current key": lambda _: new.rename(key)})
        put(member, SECRET)
        wait_for_backup(member, target)
    assert restored(f"file://{target}", f"--backup-key-file={key}") == SECRET
    backup("verify", f"--from=file://{target}", f"--backup-key-file={key}")
    assert backup("verify", f"--from=file://{target}", f"--backup-key-file={old}", check=False).returncode != 0


def first_value(target, key) -> str:
    return backup("get", "first", "--rev=2", "--print-value-only", f"--from=file://{target}", f"--backup-key-file={key}").stdout


def test_the_current_key_restores_every_point_after_rotations_of_a_stopped_member(target, key, tmp_path):
    new = tmp_path / "new.key"
    with Member("martlet", [f"--backup-url=file://{target}", f"--encryption-key-file={key}"]) as member:
        Operator(member).wait_until_healthy()
        succeed(member, "put", "first", SECRET)
        for number in (2, 3):
            wait_for_backup(member, target)
            member.stop()
            for letter in "bc":
                new.write_text(f"{number}{letter}" * 32)
                command = f"martletutl key rotate --data-dir {member.directory}/data --encryption-key-file {key} --new-key-file {new}"
                assert Operator(member).run(command).returncode == 0
                new.rename(key)
            put(member.start())
            eventually("a base snapshot with the new key", lambda number=number: len(bases(target)) >= number)
            Operator(member).wait_until_healthy()
    assert SECRET in first_value(target, key)
    backup("verify", f"--from=file://{target}", f"--backup-key-file={key}")


def test_a_key_that_the_members_no_longer_know_is_reported(target, key, tmp_path):
    new = tmp_path / "new.key"
    new.write_text("2b" * 32)
    with Member("martlet", [f"--backup-url=file://{target}", f"--backup-key-file={key}"]) as member:
        Operator(member).wait_until_healthy()
        succeed(member, "put", "first", SECRET)
        wait_for_backup(member, target)

        def restart(keys: str) -> None:
            member.stop()
            member.flags[-1] = f"--backup-key-file={keys}"
            put(member.start())

        restart(str(new))
        remedy(member, "does not restore the backup's earlier points", {"CURRENT,EARLIER": lambda _: restart(f"{new},{key}")})
        eventually("a base snapshot that carries it", lambda: len(bases(target)) >= 3)
    assert SECRET in first_value(target, new)


def test_a_new_base_snapshot_shows_no_gap(target, key, tmp_path):
    old, new = tmp_path / "old.key", tmp_path / "new.key"
    old.write_text(key.read_text())
    new.write_text("2b" * 32)
    flags = [f"--backup-url=file://{target}", f"--backup-key-file={key}", "--backup-upload-interval=8s"]
    with Member("martlet", flags) as member:
        put(member)
        wait_for_backup(member, target)
        put(member, "not uploaded yet")
        new.rename(key)
        eventually("a base snapshot with the new key", lambda: len(bases(target)) == 2)
        backup("verify", f"--from=file://{target}", f"--backup-key-file={key},{old}")


def test_a_leader_without_the_key_uploads_nothing(target, key):
    with Member("martlet", [f"--backup-url=file://{target}", f"--backup-key-file={key}"]) as member:
        Operator(member).wait_until_healthy()
        member.stop()
        key_flag = member.flags.pop()
        before = objects(target)
        member.start()
        put(member, SECRET)

        def restart_with_key(_) -> None:
            assert metric(member, "failing") == 1
            member.stop()
            assert objects(target) == before
            member.flags.append(key_flag)
            member.start()
        remedy(member, "the backup fails: m1 has no key", {"Restart m1 with the backup's key": restart_with_key})
        wait_for_backup(member, target)
    assert all(map(is_encrypted, objects(target)))
    assert restored(f"file://{target}", key_flag) == SECRET


def decompressed(frame: bytes, length: int) -> bytes:
    content = ctypes.create_string_buffer(length)
    zstd = ctypes.CDLL("libzstd.so.1")
    assert zstd.ZSTD_decompress(content, ctypes.c_size_t(length), frame, ctypes.c_size_t(len(frame))) == length
    return content.raw


def replace_value(item: BackupObject, target: pathlib.Path) -> None:
    """Changes `SECRET` in a plain object, and corrects the checksums, as a fault before the upload would."""
    data = item.path.read_bytes()
    result, rest, number = data[:40], data[40:], 0
    while rest:
        length, stored = struct.unpack("<II", rest[:8])
        body, rest = rest[8:][:stored], rest[8 + stored + 4:]
        body = (decompressed(body, length) if stored < length else body).replace(SECRET.encode(), SECRET.lower().encode())
        head = struct.pack("<II", length, length)
        binding = data[:40] + str(item.path.relative_to(target)).encode() + struct.pack("<Q", number) + head
        result, number = result + head + body + struct.pack("<I", crc32c(binding + body)), number + 1
    assert SECRET.lower().encode() in result
    # A verification must not see the file while it is incomplete.
    changed = target.with_name("changed")
    changed.write_bytes(result)
    changed.rename(item.path)


def test_a_verification_compares_the_values_with_the_clusters(target):
    with Member("martlet") as member:
        put(member, SECRET)
        member.stop()
        member.flags += [f"--backup-url=file://{target}", "--backup-verify-interval=300ms"]
        member.start()
        operator = Operator(member)
        assert wait_until_verified(operator, 2)["is_rebuilt"]
        replace_value(bases(target)[-1], target)
        failures = eventually("the failure", lambda: [line for line in member.records() if FAILED in line["msg"]])
        assert "differ from the cluster's" in failures[0]["cause"]
        wait_until_verified(operator, put(member, "later"))
        assert metric(member, "verification_failures_total") == 1 and metric(member, "verified_revision") == 3
        assert " ago, at revision 3" in operator.run("martletctl status").stdout
        member.stop()
        assert not list(pathlib.Path(member.directory).glob("data/member/verification-*"))
    assert restored(f"file://{target}") == "later"


def test_a_compaction_that_is_not_uploaded_yet_does_not_hide_a_wrong_value(target):
    with Member("martlet") as member:
        put(member, SECRET)
        member.stop()
        member.flags += [f"--backup-url=file://{target}", "--backup-verify-interval=300ms", "--backup-upload-interval=30s"]
        member.start()
        wait_until_verified(Operator(member), 2)
        eventually("the first segment", lambda: metric(member, 'uploaded_objects_total{kind="segment"}'))
        succeed(member, "compaction", "1")
        replace_value(bases(target)[-1], target)
        replaced = datetime.datetime.now(datetime.UTC)
        eventually("the failure", lambda: FAILED in member.whole_log())
        later = [line["msg"] for line in member.records() if datetime.datetime.fromisoformat(line["ts"]) > replaced]
        # One verification may have read the object before.
        assert "\n".join(later).split(FAILED)[0].count("verified the backup") <= 1


@pytest.mark.tools
@pytest.mark.exhaustive
def test_a_failed_verification_outlasts_the_leader_until_a_new_base_is_verified(monkeypatch):
    with s3_server() as s3, Relay(s3) as relay:
        for name, value in relay.environment().items():
            monkeypatch.setenv(name, value)
        url = s3.url("failed")
        with Cluster("martlet", flags=[f"--backup-url={url}", "--backup-verify-interval=500ms"]) as cluster:
            operator = Operator(cluster)
            operator.wait_until_healthy()
            last = wait_until_verified(operator, put(cluster.members[0]))
            relay.inject(error(403, "AccessDenied"), method="PUT", path="/base/")
            name = next(name for name in s3.objects("failed/") if f"/{last['index']:020}-" in name)
            s3.client.put_object(Bucket=url.split("/")[2], Key=name, Body=b"damaged")
            assert name.split("/")[-1] in operator.wait_for_problem(FAILED)["cause"]
            eventually("the record", lambda: all(metric(member, "verification_failed") for member in cluster.members))

            leader = cluster.leader()
            leader.kill()
            leader.start()
            put(leader, "last")
            operator.wait_for_problem(FAILED)
            assert operator.status()["backup"]["verified"]["revision"] == last["revision"]
            assert "restorable" not in operator.run("martletctl status").stdout
            remedy(operator, FAILED, {"Wait until": lambda _: relay.heal()})
            wait_until_verified(operator, revision(leader))
        assert restored(url, env=s3.environment()) == "last"


@pytest.mark.tools
@pytest.mark.exhaustive
def test_an_object_that_the_target_cannot_read_is_replaced_by_a_new_base(monkeypatch):
    with s3_server() as s3, Relay(s3) as relay:
        for name, value in relay.environment().items():
            monkeypatch.setenv(name, value)
        with Member("martlet", [f"--backup-url={s3.url('unreadable')}", "--backup-verify-interval=300ms"]) as member:
            operator = Operator(member)
            operator.wait_until_healthy()
            last = wait_until_verified(operator, put(member))
            name = next(name for name in s3.objects("unreadable/") if f"/{last['index']:020}-" in name)
            # This status is not retried, which saves time.
            relay.inject(error(400, "InvalidRequest"), method="GET", path=name)
            eventually("the failure", lambda: metric(member, "verification_failures_total"))
            wait_until_verified(operator, put(member))


def test_nothing_is_pruned_before_a_later_base_is_verified(target):
    flags = [f"--backup-url=file://{target}", "--backup-retention=1s", "--backup-verify-interval=0"]
    with Member("martlet", flags) as member:
        first = eventually("a base snapshot", lambda: bases(target))[0]
        eventually("expired base snapshots", lambda: put(member) and len(bases(target)) >= 4, pause=0.2)
        assert first.path.exists()
        text = Operator(member).run("martletctl status").stdout
        assert "neither verified nor pruned" in text and "restorable" not in text
        member.stop()
        member.flags.pop()
        member.start()
        eventually("pruning", lambda: not first.path.exists())
        assert bases(target)[0].index <= Operator(member).wait_until_healthy()["backup"]["verified"]["index"]


@pytest.mark.exhaustive
def test_new_bases_and_pruning_fail_no_verification(target):
    flags = [f"--backup-url=file://{target}", "--backup-retention=1s", "--backup-verify-interval=1ms"]
    with Member("martlet", flags) as member:
        eventually("base snapshots", lambda: put(member) and member.whole_log().count("uploaded a base snapshot") >= 5)
        wait_until_verified(Operator(member), put(member))
        assert metric(member, "verification_failures_total") == 0


def test_a_former_leader_reports_no_failure_for_objects_that_its_successor_has_pruned(target):
    flags = [f"--backup-url=file://{target}", "--backup-retention=1s", "--backup-verify-interval=1ms"]
    with Cluster("martlet", flags=flags) as cluster:
        operator = Operator(cluster)
        operator.wait_until_healthy()
        former = cluster.leader()
        other = next(member for member in cluster.members if member is not former)
        former.process.send_signal(signal.SIGSTOP)
        try:
            last = bases(target)[-1]
            eventually("pruning", lambda: put(other) and not last.path.exists(), pause=0.2)
        finally:
            former.process.send_signal(signal.SIGCONT)
        wait_until_verified(operator, put(former))
        assert metric(former, "verification_failures_total") == 0


def test_an_upgraded_member_continues_the_backup_of_0_3_0(target, tmp_path):
    extract(RELEASED, tmp_path)
    (tmp_path / "encrypted").rename(tmp_path / "data")
    source = (f"--from=file://{target}", f"--backup-key-file={tmp_path}/test.key")
    released = {item: item.path.read_bytes() for item in objects(target)}
    old_revision, old_bases = objects(target)[-1].revision, bases(target)
    old_pairs = json.loads(backup("get", "", *source, "-w", "json").stdout)["kvs"]

    flags = [f"--backup-url=file://{target}", f"--encryption-key-file={tmp_path}/test.key", "--backup-retention=0"]
    with Member("martlet", flags, data_dir=str(tmp_path)) as member:
        assert json.loads(succeed(member, "get", "", "--from-key", "-w", "json").stdout)["kvs"] == old_pairs
        update_peer_url(member)
        # A prefix at its limit is a warning.
        succeed(member, "limit", "remove", "--prefix=limited/")
        assert wait_until_verified(Operator(member), old_revision)["is_rebuilt"]
        put(member, "new")
        wait_for_backup(member, target)
        assert metric(member, "gaps_total") == 0
    assert {item.history for item in objects(target)} == {old_bases[0].history}
    assert all(item.path.read_bytes() == data for item, data in released.items())
    backup("verify", *source)
    assert restored(f"file://{target}", source[1]) == "new"
    assert json.loads(backup("get", "", *source, f"--rev={old_revision}", "-w", "json").stdout)["kvs"] == old_pairs
