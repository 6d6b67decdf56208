"""Members with damaged files never send a wrong response, and repair themselves from their peers.

MARTLET_LONG=1 makes 1,000 random injections instead of 20, and times the repair of 1 GB;
MARTLET_INJECTIONS sets another number. `pytest -s` shows the tally.
"""

import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import tempfile
import time

import damage
import grpc
import pytest
from cluster_load import API, check_equal_stores, eventually, leader_among
from harness import STEADY, Cluster, Member, etcdctl, martlet_binary
from seeds import IS_LONG, make_seed
from sidecars import proxy
from support import fixtures
from support.damage_model import LEASE, ROOT, Clients, Injections, Session
from support.releases import run_release
from support.repairs import key_flag, start_all
from support.status import Operator, Step, remedy
from support.unlinted import (
    etcd_put,
    first_segment,
    frames,
    make_follower,
    patch,
    refused,
)

pytestmark = pytest.mark.slow

INJECTIONS = int(os.environ.get("MARTLET_INJECTIONS", "1000" if IS_LONG else "20"))
FLAGS = ["--heartbeat-interval=25", "--election-timeout=300", "--snapshot-count=40",
         "--snapshot-catchup-entries=20", "--bcrypt-cost=4"]

api = fixtures.api


def tool(name: str, *arguments: str) -> subprocess.CompletedProcess:
    program = pathlib.Path(martlet_binary()).with_name(name)
    return subprocess.run([program, *arguments], capture_output=True, text=True, timeout=300,
                          check=False)


@contextlib.contextmanager
def started(api: API, given: Cluster | None = None):
    """A cluster with one key that all members have, and whose first member is a follower."""
    with given or Cluster("martlet", flags=list(FLAGS)) as cluster:
        make_follower(api, cluster, cluster.members[0])
        etcd_put(api, cluster.members[0], b"first")
        check_equal_stores(api, cluster.members)
        yield cluster


def value(member: Member, key: str) -> str:
    return eventually("a read", lambda: etcdctl(member, "get", key, "--print-value-only")).stdout.strip()


def check_repaired(api: API, cluster: Cluster, member: Member, **causes: int) -> None:
    # A member that has just reported damage can still be healthy.
    eventually("the repair begins", lambda: not causes or damage.repairs(member))
    member.wait_until_healthy()
    assert damage.repairs(member) == causes, member.log()
    eventually("the repair ends", lambda: not (damage.folder(member) / "REPAIR").exists())
    assert value(member, "first") == "v"
    etcd_put(api, member, b"after")
    check_equal_stores(api, cluster.members)
    Operator(cluster).wait_until_healthy()


def check_awaits_repair(member: Member) -> None:
    eventually("/livez", lambda: damage.get(member, "/livez")[0] == 200)
    # A member without a leader opens its port also before it knows that it needs a repair.
    eventually("the repair", lambda: damage.metrics(member).get("martlet_repair_in_progress") == 1)
    assert damage.get(member, "/readyz")[0] == 503
    assert damage.get(member, "/health?serializable=true")[0] == 503
    status, body = damage.get(member, "/v2/keys/x")
    assert status == 500 and "is being repaired" in body
    with Session(API(), member) as session, pytest.raises(grpc.RpcError) as rejected:
        session.check_read()
    assert rejected.value.code() == grpc.StatusCode.UNAVAILABLE


# Random damage

@pytest.mark.seeded
@pytest.mark.exhaustive
@pytest.mark.parametrize("files", ["plain", "encrypted"])
def test_random_damage(api, tmp_path, files):
    # No write may fail while a follower is damaged, so the leader must stay.
    flags = [*FLAGS, STEADY] + ([key_flag(tmp_path / "key")] if files == "encrypted" else [])
    with Cluster("martlet", flags=flags) as cluster:
        victim, *others = cluster.members
        with api.patient(victim) as channel:
            api.grpc.LeaseStub(channel).LeaseGrant(api.pb.LeaseGrantRequest(ID=LEASE, TTL=10**6))
        etcdctl(victim, "user", "add", ":".join(ROOT))
        etcdctl(victim, "auth", "enable")
        with Clients(api, victim, others) as clients:
            injections = Injections(api, cluster, clients, make_seed(gate=len(files)))
            count, start = (INJECTIONS + 1) // 2, time.monotonic()
            for _ in range(count):
                injections.run_one()
            print(f"{count} injections, {(time.monotonic() - start) / count:.2f} s each: "
                  f"{dict(injections.tally)}; checked {clients.checked}; of {clients.revision} "
                  f"writes, {len(clients.failed_writes)} failed while the leader was damaged")
            eventually("reads and watches", lambda: all(clients.checked.values()))
            assert not clients.faults
        assert set(injections.tally) != {"harmless"}
        assert all(member.process.poll() is None for member in cluster.members)
        assert not any(damage.repairs(member) for member in others)
        with Session(api, victim) as session:
            request = api.pb.LeaseTimeToLiveRequest(ID=LEASE)
            leases = api.grpc.LeaseStub(session.channel)
            assert session.call(leases.LeaseTimeToLive, request).TTL > 0


@pytest.mark.long
def test_repair_of_a_gigabyte(api):
    with started(api, Cluster("martlet")) as cluster:
        victim, other, _ = cluster.members
        with api.patient(other) as channel:
            kv = api.grpc.KVStub(channel)
            for batch in range(2500):
                kv.Txn(api.pb.TxnRequest(success=[
                    api.pb.RequestOp(request_put=api.pb.PutRequest(
                        key=b"large/%d/%d" % (batch, number), value=os.urandom(4000)))
                    for number in range(100)]), timeout=60)
        assert victim.stop() == 0
        size = damage.store(victim).stat().st_size
        patch_at = size // 2 // damage.PAGE * damage.PAGE
        with open(damage.store(victim), "r+b") as file:
            os.pwrite(file.fileno(), bytes(1 << 20), patch_at)
        start = time.monotonic()
        victim.start(wait=False)

        def is_repaired():
            # The start of a large store verifies only its index.
            if not damage.repairs(victim):
                tool("martletctl", "scrub", f"--endpoints={victim.endpoint}")
            return damage.repairs(victim) and victim.is_healthy()
        eventually("the repair", is_repaired, seconds=600, pause=0.5)
        print(f"a store of {size / 1e9:.2f} GB was repaired in {time.monotonic() - start:.1f} s")
        assert damage.repairs(victim) == {"store": 1}
        # Hashing a store that is not in the page cache is slow.
        check_equal_stores(api, cluster.members, timeout=300)


def test_a_repair_before_the_first_commit(api):
    # Without pre-votes, a member gets a term by itself. A log without one would tell the repair nothing.
    cluster = Cluster("martlet", size=2, flags=[*FLAGS, "--pre-vote=false"])
    victim, other = cluster.members
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        victim.start(wait=False)
        eventually("the member list", (damage.folder(victim) / "MEMBERS").exists)
        eventually("a term", lambda: frames(first_segment(victim))[1:])
        victim.kill()
        damage.ruin(damage.store(victim))
        start_all(cluster.members)
        etcd_put(api, other, b"first")
        check_repaired(api, cluster, victim, store=1)


# Scrubs

@pytest.mark.fast
def test_scrub_command(api):
    with started(api) as cluster:
        victim, other, _ = cluster.members
        done = tool("martletctl", "scrub", "--cluster", f"--endpoints={other.endpoint}", "-w=json")
        assert done.returncode == 0, done.stderr
        assert [row["Scrub"]["verified_bytes"] > 0 for row in json.loads(done.stdout)] == [True] * 3
        damage.ruin(first_segment(victim))
        done = tool("martletctl", "scrub", f"--endpoints={victim.endpoint},{other.endpoint}")
        assert done.returncode == 1
        assert f"Found damage in member[{victim.endpoint}]" in done.stderr, done.stderr
        assert done.stdout.startswith(f"No damage in member[{other.endpoint}]")
        check_repaired(api, cluster, victim, log=1)
        assert (damage.folder(victim) / "log/damaged" / first_segment(victim).name).exists()
        assert (damage.folder(victim) / "db/damaged/store.mdb").exists()


def test_scrub_names_the_damage_of_a_defragmented_leader(api):
    with started(api, Cluster("martlet", flags=[*FLAGS, "--store-compression=false"])) as cluster:
        leader = cluster.leader()
        for number in range(50):
            etcdctl(leader, "put", f"k{number}", "marked" + os.urandom(8).hex())
        etcdctl(leader, "defrag")
        for found in re.finditer(b"marked", damage.store(leader).read_bytes()):
            patch(damage.store(leader), found.start(), lambda byte: byte ^ 1)
        done = tool("martletctl", "scrub", f"--endpoints={leader.endpoint}")
        assert "Found damage" in done.stderr, done.stderr
        eventually("the repair", lambda: damage.repairs(leader))
        assert "store.mdb.defrag" not in done.stderr + leader.whole_log()


def test_scrub_requires_root():
    with Member("martlet") as member:
        for arguments in ("user add root:r", "user add alice:a", "auth enable"):
            etcdctl(member, *arguments.split())
        scrub = ["scrub", f"--endpoints={member.endpoint}"]
        assert "permission denied" in tool("martletctl", *scrub, "--user=alice:a").stderr
        assert tool("martletctl", *scrub, "--user=root:r").returncode == 0
        with proxy(member.endpoint) as sidecar:
            done = tool("martletctl", "scrub", f"--endpoints={sidecar.endpoint}", "--user=root:r")
            assert done.returncode == 0, done.stderr


def test_background_scrub(api):
    with started(api, Cluster("martlet", flags=[*FLAGS, "--scrub-interval=300ms"])) as cluster:
        victim = cluster.members[0]
        before = eventually("a scrub", lambda: damage.metrics(victim)["martlet_scrub_bytes_total"])
        damage.ruin(damage.store(victim))
        eventually("the repair", lambda: damage.repairs(victim))
        check_repaired(api, cluster, victim, store=1)
        assert victim.stop() == 0
        victim.flags.append("--scrub-interval=0")
        after = damage.metrics(victim.start())
        assert after["martlet_scrub_bytes_total"] >= before
        assert after["martlet_scrub_last_timestamp_seconds"] > 0
        assert damage.repairs(victim) == {"store": 1}


# Refusals

@pytest.mark.parametrize("name", ["db/store.mdb", "log/0000000000000001.log", "IDENTITY"])
def test_a_single_member_refuses(api, name):
    with Member("martlet") as member:
        etcd_put(api, member, b"first")
        damage.ruin(damage.folder(member) / name)
        assert tool("martletctl", "scrub", f"--endpoints={member.endpoint}").returncode == 1
        assert member.process.wait(60) == 1
        assert "martletutl snapshot restore" in member.log()
        before = damage.contents(member)
        assert "martletutl snapshot restore" in refused(member)
        assert damage.contents(member) == before


@pytest.mark.exhaustive
def test_configuration_mistakes_cause_no_repair(api, tmp_path):
    cluster = Cluster("martlet", flags=list(FLAGS))
    member, other, third = cluster.members
    common, key = list(member.flags), key_flag(tmp_path / "key")
    other.flags.append(key)
    third.flags.append(key)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as apart:
        log = f"--wal-dir={apart}/log"
        member.flags = right = [*common, key, log]
        with started(api, cluster):
            assert member.stop() == other.stop() == 0
            before = damage.contents(member)
            shutil.copytree(damage.folder(other) / "log", tmp_path / "foreign")
            for flags in ([log], [log, key_flag(tmp_path / "wrong")], [key],
                          [key, f"--wal-dir={tmp_path}/empty"],
                          [key, f"--wal-dir={tmp_path}/foreign"]):
                member.flags = common + flags
                refused(member)
                assert damage.contents(member) == before, flags
            member.flags = right
            os.rename(f"{apart}/log", f"{apart}/unmounted")
            assert "is mounted" in refused(member)
            os.rename(f"{apart}/unmounted", f"{apart}/log")
            remedy(cluster, "m3 cannot reach m1 and m2",
                   {"Start m1 and m2": lambda _: start_all([member, other])})
            check_repaired(api, cluster, member)
            # Real damage is repaired, although the log is on another file system.
            member.kill()
            damage.ruin(damage.folder(member) / "DATA-KEY")
            check_repaired(api, cluster, member.start(), data_key=1)


def test_a_store_of_another_cluster_is_refused():
    with Member("martlet") as member, Member("martlet") as other:
        assert member.stop() == other.stop() == 0
        shutil.copy(damage.store(other), damage.store(member))
        assert "belongs to cluster" in refused(member)


def check_is_no_survivor(member: Member) -> None:
    """Kills a member under repair, which must then yield neither a new cluster nor a snapshot."""
    member.kill()
    member.flags.append("--force-new-cluster")
    text = refused(member)
    assert "awaits repair" in text and "martletutl snapshot restore" in text, text
    assert damage.store(member).exists() and not (damage.folder(member) / "db/damaged").exists()
    saved = tool("martletutl", "snapshot", "save", f"{member.directory}/backup",
                 f"--data-dir={member.directory}/data")
    assert "awaits repair" in saved.stderr, saved.stderr


@pytest.mark.exhaustive
def test_no_safe_repair(api):
    """Only the two damaged members had the last write."""
    with started(api) as cluster:
        behind, *damaged = cluster.members
        behind.kill()
        etcd_put(api, damaged[0], b"acknowledged")
        for member in damaged:
            member.kill()
        for member in damaged:
            damage.ruin(damage.store(member))
        for member in cluster.members:
            member.start(wait=False)
        eventually("the reason", lambda: damage.logged(damaged[0], "rejecting candidate"))
        for member in damaged:
            check_awaits_repair(member)
        assert not behind.is_healthy()

        def recover(step: Step) -> None:
            check_is_no_survivor(damaged[0])
            damaged[1].kill()
            behind.kill()
            step.run(typed="yes\n")
            behind.start()
        remedy(behind, "m2 and m3 cannot write", {"no leader is elected to repair m2 and m3": recover})
        assert (value(behind, "first"), value(behind, "acknowledged")) == ("v", "")


# Repairs

@pytest.mark.exhaustive
def test_two_of_three_members(api):
    with started(api) as cluster:
        # The intact member leads, so that no other has an entry that it lacks.
        intact = leader_among(api, cluster.members)
        damaged = [member for member in cluster.members if member is not intact]
        for member in damaged:
            member.kill()
        for member in damaged:
            damage.ruin(damage.store(member))
            member.start(wait=False)
        for member in damaged:
            member.wait_until_healthy()
        for member in damaged:
            check_repaired(api, cluster, member, store=1)


@pytest.mark.fast
def test_a_damaged_leader_hands_over(api):
    with started(api, Cluster("martlet", flags=[STEADY])) as cluster:
        leader = leader_among(api, cluster.members)
        others = [member for member in cluster.members if member is not leader]
        offsets = [os.path.getsize(member.log_path) for member in others]
        damage.ruin(damage.store(leader))
        tool("martletctl", "scrub", f"--endpoints={leader.endpoint}")
        check_repaired(api, cluster, leader, store=1)
        # Without a transfer, the winner would have begun with a pre-vote. The other member may
        # begin one, because it sees the leader's port close.
        roles = [" ".join(line["msg"] for line in damage.logged(member, " became ", offset))
                 for member, offset in zip(others, offsets)]
        assert any("became leader" in own and "pre-candidate" not in own for own in roles), roles


@pytest.mark.exhaustive
def test_damage_in_the_last_batch_of_the_log(api):
    """The only other copy of an acknowledged write is down: the cluster waits for it."""
    with started(api) as cluster:
        leader = leader_among(api, cluster.members)
        victim, behind = (member for member in cluster.members if member is not leader)
        behind.kill()
        etcd_put(api, victim, b"acknowledged")
        victim.kill()
        leader.kill()
        segment = first_segment(victim)
        position = segment.read_bytes().rindex(b"acknowledged")
        assert position > frames(segment)[-3][0]
        patch(segment, position, lambda byte: byte ^ 1)
        victim.start(wait=False)
        behind.start(wait=False)
        eventually("the reason", lambda: damage.logged(victim, "this member is being repaired"))
        check_awaits_repair(victim)
        assert not behind.is_healthy()
        remedy(behind, f"cannot reach {leader.name}", {f"Start {leader.name}": lambda _: leader.start()})
        check_repaired(api, cluster, victim, log=1)
        assert value(victim, "acknowledged") == "v"


def test_an_older_copy_of_the_directory(api, tmp_path):
    # The leader must stay in office, because only it knows what the member has acknowledged.
    with started(api, Cluster("martlet", flags=[STEADY])) as cluster:
        victim = cluster.members[0]
        victim.kill()
        shutil.copytree(damage.folder(victim), tmp_path / "copy")
        victim.start()
        for _ in range(5):
            etcd_put(api, victim, b"later")
        victim.kill()
        shutil.rmtree(damage.folder(victim))
        shutil.copytree(tmp_path / "copy", damage.folder(victim))
        check_repaired(api, cluster, victim.start(), lost_entries=1)


@pytest.mark.exhaustive
def test_a_deleted_directory_while_the_peers_are_down(api):
    with started(api) as cluster:
        victim, behind, other = cluster.members
        behind.kill()
        etcd_put(api, victim, b"acknowledged")
        victim.kill()
        other.kill()
        shutil.rmtree(damage.folder(victim))
        victim.start(wait=False)
        eventually("its start", (damage.folder(victim) / "MEMBERS").exists)
        behind.start(wait=False)
        check_awaits_repair(victim)
        assert not behind.is_healthy()
        remedy(behind, "cannot reach m3", {"Start m3": lambda _: other.start()})
        check_repaired(api, cluster, victim, lost_entries=1)
        assert value(victim, "acknowledged") == "v"


@pytest.mark.parametrize("names, cause", [
    (["db"], "store"), (["log"], "lost_entries"), (["db", "log"], "lost_entries"),
    (["IDENTITY"], "identity")])
def test_missing_files(api, names, cause):
    with started(api) as cluster:
        victim = cluster.members[0]
        assert victim.stop() == 0
        for name in names:
            os.rename(damage.folder(victim) / name, pathlib.Path(victim.directory, name))
        check_repaired(api, cluster, victim.start(), **{cause: 1})


def test_peers_from_the_flags(api):
    with started(api) as cluster:
        victim = cluster.members[0]
        victim.kill()
        damage.ruin(damage.store(victim))
        damage.ruin(damage.folder(victim) / "MEMBERS")
        check_repaired(api, cluster, victim.start(), store=1)


@pytest.mark.seeded
@pytest.mark.exhaustive
def test_kills_during_a_repair(api):
    rng = random.Random(make_seed(gate=1))
    with started(api) as cluster:
        victim, other, _ = cluster.members
        record = damage.folder(victim) / "REPAIR"
        for number in range(20 if IS_LONG else 3):
            victim.kill()
            damage.allow_repairs(victim)
            damage.ruin(damage.store(victim))
            for pause in (0, rng.random() * 0.02, rng.random() * 0.2):
                victim.start(wait=False)
                eventually("the record", lambda: record.exists() or victim.is_healthy(), pause=0)
                time.sleep(pause)
                victim.kill()
                etcd_put(api, other, b"k%d" % number)
            victim.start()
            assert value(victim, f"k{number}") == "v"
        check_equal_stores(api, cluster.members)


@pytest.mark.root
@pytest.mark.exhaustive
def test_damaged_files_make_room_for_the_repair(api):
    cluster = Cluster("martlet", flags=list(FLAGS))
    victim, other, _ = cluster.members
    disk = pathlib.Path(victim.directory, "data")
    disk.mkdir()
    if subprocess.call(["mount", "-t", "tmpfs", "-o", "size=400m", "none", disk]):
        pytest.skip("mounting a file system needs root")
    try:
        with started(api, cluster):
            for number in range(20):
                etcd_put(api, other, b"large/%d" % number, os.urandom(10**6))
            check_equal_stores(api, cluster.members)
            assert victim.stop() == 0
            damage.ruin(damage.store(victim))
            with open(damage.store(victim), "ab") as file:
                os.posix_fallocate(file.fileno(), file.tell(), shutil.disk_usage(disk).free)
            check_repaired(api, cluster, victim.start(), store=1)
            assert not (damage.folder(victim) / "db/damaged").exists()
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)
        cluster.close()


@pytest.mark.exhaustive
def test_frequent_repairs_are_delayed(api):
    with started(api, Cluster("martlet", flags=[*FLAGS, STEADY])) as cluster:
        victim = cluster.members[0]
        for count in range(1, 5):
            victim.wait_until_healthy()
            damage.ruin(damage.store(victim))
            tool("martletctl", "scrub", f"--endpoints={victim.endpoint}")
            eventually("the repair", lambda n=count: damage.repairs(victim) == {"store": n})
        eventually("the warning", lambda: damage.logged(victim, "the repair is delayed"))
        check_awaits_repair(victim)
        # etcd's client takes the endpoints in turn, and repeats a write that the member rejects.
        for _ in range(6):
            etcdctl(victim, "put", "k", "v", endpoint=cluster.endpoints)
        # Lifting the rate limit stands for the end of the delay.
        remedy(Operator(cluster, "--command-timeout=2s"), "m1 is repairing",
               {"recovers by itself": lambda _: damage.allow_repairs(victim)})
        check_repaired(api, cluster, victim, store=4)
        eventually("four lines", lambda: len(damage.logged(victim, "the repair has finished")) == 4)


@pytest.mark.release
def test_repair_from_released_members(api):
    cluster = Cluster("martlet", flags=list(FLAGS))
    victim, *others = cluster.members
    for member in others:
        run_release(member)
    with cluster:
        make_follower(api, cluster, victim)
        etcd_put(api, victim, b"first")
        victim.kill()
        damage.ruin(damage.store(victim))
        check_repaired(api, cluster, victim.start(), store=1)
        # The repaired directory is still one that the release can use.
        assert victim.stop() == 0
        assert value(run_release(victim).start(), "after") == "v"
