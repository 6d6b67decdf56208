"""Clusters with one member whose disk is full, hangs, or holds damaged data. The others go on; the
member acknowledges nothing that it does not have, leads no longer, and is healed as documented.

The gate runs a short form of each; MARTLET_LONG=1 the long one.
"""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import urllib.request

import grpc
import pytest

import damage
from cluster_load import (API, Load, change_members, check_equal_stores, check_linearizable,
                          eventually, leader_among)
from harness import Cluster, Member, etcdctl
from support.status import remedy
from test_disk import FULL_DISK_MEBIBYTES, MEBIBYTE, fill, first_segment, frames, patch

LONG = os.environ.get("MARTLET_LONG") == "1"
# Changes of the membership need not wait until all have been connected for five seconds;
# test_membership.py has that.
QUICK = ["--heartbeat-interval=50", "--election-timeout=500", "--strict-reconfig-check=false"]
HUNG_DISK_MEBIBYTES = 400


@pytest.fixture(scope="module")
def api(stubs):
    return API()


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        raise OSError(f"{' '.join(command)}: {done.stderr.strip()}")
    return done.stdout.strip()


class Disk:
    """A disk of its own: a small tmpfs, or a file system in a file, which can be frozen."""

    def __init__(self, kind: str):
        self.path = tempfile.mkdtemp(prefix="martlet-test-disk-")
        self.image: str | None = None
        self.is_frozen = self.is_mounted = False
        try:
            if kind == "tmpfs":
                run("mount", "-t", "tmpfs", "-o", f"size={FULL_DISK_MEBIBYTES}m", "tmpfs",
                    self.path)
            else:
                self.image = self.path + ".image"
                with open(self.image, "wb") as file:
                    file.truncate(HUNG_DISK_MEBIBYTES << 20)
                run("mkfs.ext4", "-q", "-F", self.image)
                run("mount", "-o", "loop", self.image, self.path)
            self.is_mounted = True
        except OSError as error:
            self.close()
            pytest.skip(f"no disk of its own: {error}")

    def freeze(self) -> None:
        """From now on writes and syncs of this disk do not return."""
        run("fsfreeze", "--freeze", self.path)
        self.is_frozen = True

    def thaw(self) -> None:
        if self.is_frozen:
            run("fsfreeze", "--unfreeze", self.path)
            self.is_frozen = False

    def close(self) -> None:
        self.thaw()
        if self.is_mounted:
            subprocess.run(["umount", "-l", self.path], check=False)
        shutil.rmtree(self.path, ignore_errors=True)
        if self.image is not None:
            os.remove(self.image)


class ThinDisk:
    """A volume that promises more than lies behind it, as thin provisioning does: writes are taken,
    and fail on their way to the disk once the pool is full."""

    def __init__(self, mebibytes: int, pool_mebibytes: int):
        self.folder = tempfile.mkdtemp(prefix="martlet-test-thin-")
        self.pool, self.path = self.folder + "/pool", self.folder + "/volume"
        self.image = self.pool + "/image"
        os.mkdir(self.pool)
        os.mkdir(self.path)
        try:
            run("mount", "-t", "tmpfs", "-o", f"size={pool_mebibytes}m", "tmpfs", self.pool)
            with open(self.image, "wb") as file:
                file.truncate(mebibytes << 20)
            run("mkfs.ext4", "-q", "-F", "-O", "^has_journal", "-N", "1024", self.image)
            with open(self.image, "r+b") as file:
                # What the file system notes of itself has its place already.
                os.posix_fallocate(file.fileno(), 0, 8 * MEBIBYTE)
            self.mount()
        except OSError as error:
            self.close()
            pytest.skip(f"no thin volume: {error}")

    def mount(self) -> None:
        run("mount", "-o", "loop", self.image, self.path)
        # A loop device says nothing of a write that was done in part, so each is to be of one page.
        device = pathlib.Path(run("findmnt", "-n", "-o", "SOURCE", self.path)).name
        pathlib.Path(f"/sys/block/{device}/queue/max_sectors_kb").write_text("4")

    def remount(self) -> None:
        """From here on all is read from the disk."""
        run("umount", self.path)
        self.mount()

    def is_full(self) -> bool:
        return os.statvfs(self.pool).f_bavail == 0

    def grow(self, pool_mebibytes: int) -> None:
        run("mount", "-o", f"remount,size={pool_mebibytes}m", self.pool)

    def close(self) -> None:
        for path in (self.path, self.pool):
            subprocess.run(["umount", "-l", path], check=False, capture_output=True)
        shutil.rmtree(self.folder, ignore_errors=True)


class ClusterOnDisk(Cluster):
    """A cluster whose first member has a disk of its own."""

    def __init__(self, kind: str):
        self.disk = Disk(kind)
        super().__init__("martlet", flags=list(QUICK))
        first = self.members[0]
        self.own_directory = first.directory
        # Its messages go to the other disk, where they block nothing.
        first.log_name = os.path.join(first.directory, "server.log")
        first.directory = self.disk.path

    def close(self) -> None:
        self.disk.thaw()
        self.members[0].owns_directory = False
        super().close()
        self.disk.close()
        shutil.rmtree(self.own_directory, ignore_errors=True)


def make_leader(api, cluster, member: Member) -> None:
    """Moves the leadership to a member."""
    def move():
        leader = leader_among(api, cluster.members)
        if leader is member:
            return True
        etcdctl(leader, "move-leader", cluster.id_of(member), check=False)
        return False
    eventually("the leadership moves", move)


def make_follower(api, cluster, member: Member) -> None:
    make_leader(api, cluster, next(other for other in cluster.members if other is not member))


def clients_elsewhere(load, member):
    return [client for client in load.clients if client.members[client.at] is not member]


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_full_disk_of_a(api, tmp_path, role):
    """D2: it stops leading and says why, the others go on, and with space it is a member again."""
    with ClusterOnDisk("tmpfs") as cluster:
        member, *others = cluster.members
        with Load(api, cluster.members) as load:
            load.wait_for_progress("the first writes")
            (make_leader if role == "leader" else make_follower)(api, cluster, member)
            filler = fill(cluster.disk.path)
            ballast = os.urandom(700_000)
            acknowledged = 0

            # The log has some space of its own, which must be used up first.
            with api.patient(others[0]) as channel:
                kv = api.grpc.KVStub(channel)

                def write_on():
                    nonlocal acknowledged
                    for _ in range(8):
                        try:
                            kv.Put(api.pb.PutRequest(key=b"ballast/%d" % acknowledged,
                                                     value=ballast), timeout=10)
                            acknowledged += 1
                        except grpc.RpcError:
                            break
                    return "the log cannot be written" in member.whole_log()
                eventually("the member notices", write_on)
            assert "space" in member.whole_log()
            new = leader_among(api, others, but=member)
            load.wait_for_progress("writes without the full one", clients_elsewhere(load, member))
            assert member.process.poll() is None, member.log()
            # It has what it acknowledged, and still says so.
            with api.patient(member) as channel:
                api.grpc.KVStub(channel).Range(api.pb.RangeRequest(
                    key=b"ballast/0", serializable=True, keys_only=True), timeout=60)
            remedy(cluster, "m1 cannot write to its disk", {"Free space": lambda _: os.remove(filler)})
            eventually("the member can write", lambda: "can be written again" in member.whole_log())
            with api.patient(new) as channel:
                count = api.grpc.KVStub(channel).Range(api.pb.RangeRequest(
                    key=b"ballast/", range_end=b"ballast0", count_only=True), timeout=60).count
            assert count >= acknowledged
            load.wait_for_progress("writes with all members")
            history = load.stop()
        print(load.failures(), acknowledged, "large puts")
        check_equal_stores(api, cluster.members)
        check_linearizable(api, history, member, tmp_path / "history")


def test_hung_disk_of_the_leader(api, tmp_path):
    """D3: the disk takes no write and gives no error. The leader steps down, no lease is revoked,
    and all goes on when the disk does."""
    pb = api.pb
    with ClusterOnDisk("ext4") as cluster:
        member, *others = cluster.members
        with Load(api, cluster.members) as load, \
                api.patient(others[0]) as channel:
            load.wait_for_progress("the first writes")
            kv, leases = api.grpc.KVStub(channel), api.grpc.LeaseStub(channel)
            for _ in range(5 if LONG else 1):
                make_leader(api, cluster, member)
                # Long enough for the waits between its renewals on a busy machine.
                lease = leases.LeaseGrant(pb.LeaseGrantRequest(TTL=30), timeout=60).ID
                kv.Put(pb.PutRequest(key=b"leased", value=b"v", lease=lease), timeout=60)
                cluster.disk.freeze()
                begin = time.monotonic()
                leader_among(api, others, but=member)
                print(f"another leader after {time.monotonic() - begin:.2f} s")
                load.wait_for_progress("writes without it", clients_elsewhere(load, member))
                for _ in range(3):
                    answer = next(leases.LeaseKeepAlive(
                        iter([pb.LeaseKeepAliveRequest(ID=lease)]), timeout=60))
                    assert answer.TTL > 0, "a lease that was renewed is gone"
                    time.sleep(0.3)
                assert member.process.poll() is None, member.log()
                remedy(cluster, "m1 cannot write to its disk", {"repair the disk": lambda _: cluster.disk.thaw()})
                load.wait_for_progress("writes with all members")
                assert kv.Range(pb.RangeRequest(key=b"leased"), timeout=60).count == 1
                leases.LeaseRevoke(pb.LeaseRevokeRequest(ID=lease), timeout=60)
            history = load.stop()
        print(load.failures())
        check_linearizable(api, history, member, tmp_path / "history")
        check_equal_stores(api, cluster.members)


def test_snapshot_to_a_disk_that_is_full_for_a_moment(api):
    """The pool behind a joining member's volume is full while a snapshot comes, and then grows: what
    could not be written is not installed but sent again."""
    disk = ThinDisk(mebibytes=600, pool_mebibytes=32)
    cluster = Cluster("martlet", size=1, flags=list(QUICK))
    try:
        first, = cluster.start().members
        with api.patient(first) as channel:
            kv = api.grpc.KVStub(channel)
            for number in range(96):
                kv.Put(api.pb.PutRequest(key=b"k%d" % number, value=os.urandom(MEBIBYTE)),
                       timeout=60)
        joiner = cluster.joiner()
        own = joiner.directory
        try:
            # The volume has the store alone.
            joiner.flags.append(f"--wal-dir={own}/wal")
            joiner.log_name = f"{own}/server.log"
            joiner.directory, joiner.owns_directory = disk.path, False
            etcdctl(first, "member", "add", joiner.name, "--learner",
                    f"--peer-urls={joiner.peer_url}")
            joiner.start(wait=False)
            eventually("the pool is full", disk.is_full, pause=0.001)
            time.sleep(0.15)
            disk.grow(600)
            change_members(first, "promote", cluster.id_of(joiner, first))
            joiner.wait_until_healthy()
            assert joiner.stop() == 0
            disk.remount()
            joiner.start()
            check_equal_stores(api, cluster.members)
        finally:
            joiner.close()
            shutil.rmtree(own, ignore_errors=True)
    finally:
        cluster.close()
        disk.close()


def store_commits(member: Member) -> int:
    """How often the member has written to its store."""
    name = "etcd_disk_backend_commit_duration_seconds_count "
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=60) as answer:
        return next(int(float(line.split()[1])) for line in answer.read().decode().splitlines()
                    if line.startswith(name))


def test_writes_to_a_disk_that_is_full_for_a_moment(api):
    """The pool behind a lone member's volume is full while it writes, and then grows. What was
    acknowledged is on the disk, not only in the system's memory."""
    disk = ThinDisk(mebibytes=600, pool_mebibytes=160)
    member = Member("martlet", data_dir=disk.path)
    own = tempfile.mkdtemp(prefix="martlet-test-thin-log-")
    member.log_name = f"{own}/server.log"
    acknowledged = {}
    try:
        member.start()
        with api.channel(member) as channel:
            kv = api.grpc.KVStub(channel)

            def put() -> bool:
                key, value = b"k%d" % time.monotonic_ns(), os.urandom(700_000)
                try:
                    kv.Put(api.pb.PutRequest(key=key, value=value), timeout=2)
                except grpc.RpcError:
                    return False
                acknowledged[key] = value[:20]
                return True
            # A write may also time out while there is still space.
            eventually("a write fails for want of space", pause=0, body=lambda: (
                not put() and "no space left on device" in member.whole_log()))
            assert disk.is_full()
            before = store_commits(member)
            disk.grow(600)
            eventually("it takes writes again", put)
            # Most of it goes to the store as soon as that can be written, too.
            eventually("the store is written", lambda: store_commits(member) > before + 1 or not put())
        member.kill()
        disk.remount()
        member.start()
        with api.patient(member) as channel:
            kv = api.grpc.KVStub(channel)
            for key, start in acknowledged.items():
                found = kv.Range(api.pb.RangeRequest(key=key), timeout=60).kvs
                assert found and found[0].value[:20] == start, f"{key} is lost"
        assert member.stop() == 0
        print(f"{len(acknowledged)} writes acknowledged")
    finally:
        member.close()
        disk.close()
        shutil.rmtree(own, ignore_errors=True)


def test_flipped_byte_in_the_log(api, tmp_path):
    """D1 between members: it names file and offset, and repairs itself."""
    with Cluster("martlet", flags=list(QUICK)) as cluster:
        member, *others = cluster.members
        with Load(api, others) as load:
            load.wait_for_progress("the first writes")
            with api.patient(others[0]) as channel:
                for number in range(200):
                    api.grpc.KVStub(channel).Put(
                        api.pb.PutRequest(key=b"k%d" % number), timeout=60)
            member.kill()
            segment = first_segment(member)
            found = [(offset, size) for offset, size in frames(segment) if size > 40]
            offset, _ = found[len(found) // 2]
            patch(segment, offset + 40, lambda byte: byte ^ 4)
            member.start()
            text = damage.logged(member, "repairing it from its peers")[0]["damage"]
            assert segment.name in text and str(offset) in text, text
            load.wait_for_progress("writes with the repaired one")
            history = load.stop()
        check_linearizable(api, history, member, tmp_path / "history")
        check_equal_stores(api, cluster.members)


def etcd_put(api, member, key, value=b"v"):
    with api.patient(member) as channel:
        api.grpc.KVStub(channel).Put(api.pb.PutRequest(key=key, value=value), timeout=60)


def api_hash(api, member) -> int:
    """HashKV at a revision that all members have."""
    with api.patient(member) as channel:
        return api.grpc.MaintenanceStub(channel).HashKV(
            api.pb.HashKVRequest(revision=2), timeout=60).hash


def flip_value(member: Member, value: bytes, wait: bool = True) -> None:
    """Stops a member, makes the value another one in its store's file alone, and starts it."""
    assert member.stop() == 0
    damage.forge(member, value, value.swapcase())
    member.start(wait)


@pytest.mark.parametrize("role", ["follower", "leader"])
def test_flipped_byte_in_the_store(api, role):
    """P3, P4: a value is another one on one member's disk. As soon as it makes a difference to what
    an entry does there, the hashes differ: the alarm is raised for that member, which stops
    serving, says which index, and repairs itself."""
    pb = api.pb
    secret = b"a value that is easy to find in a file " + os.urandom(16).hex().encode()
    with Cluster("martlet", flags=QUICK) as cluster:
        member, *others = cluster.members
        etcd_put(api, member, b"decides", secret)
        flip_value(member, secret)
        (make_leader if role == "leader" else make_follower)(api, cluster, member)
        with api.patient(member) as channel:
            kv = api.grpc.KVStub(channel)
            read = kv.Range(pb.RangeRequest(key=b"decides", serializable=True), timeout=60)
            assert read.kvs[0].value != secret, "the damage is not there"
            hashes = {api_hash(api, other) for other in cluster.members}
            assert len(hashes) == 2, "HashKV does not tell the stores apart"
            # The others put one thing, the damaged member another.
            with api.patient(others[0]) as whole:
                api.grpc.KVStub(whole).Txn(pb.TxnRequest(
                    compare=[pb.Compare(result=0, target=3, key=b"decides", value=secret)],
                    success=[pb.RequestOp(request_put=pb.PutRequest(key=b"r", value=b"yes"))],
                    failure=[pb.RequestOp(request_put=pb.PutRequest(key=b"r", value=b"no"))]),
                    timeout=60)
        eventually("the repair", lambda: damage.repairs(member) == {"hash": 1})
        member.wait_until_healthy()
        damaged = cluster.id_of(member, others[0])
        eventually("the end of the alarm", lambda: etcdctl(others[0], "alarm", "list").stdout == "")
        # Who found it says so, and whom it is about.
        for text, logs in [("a member's data differs from the others'", cluster.members),
                           ("this member's data differs from the others'", [member])]:
            told = [line for one in logs for line in damage.logged(one, text)]
            assert told and int(told[0]["index"]) > 0 and damaged in told[0]["hashes"], told
        with api.patient(member) as channel:
            assert api.grpc.KVStub(channel).Range(
                pb.RangeRequest(key=b"r"), timeout=60).kvs[0].value == b"yes"
        etcd_put(api, cluster.members[-1], b"after")
        check_equal_stores(api, cluster.members)
