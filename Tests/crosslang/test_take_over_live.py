"""Etcd 3.4 and 3.5 whose data Martlet takes over after they were killed in the middle of everything: nothing
that was acknowledged is lost, and the result is what etcd itself makes of the same files.

With MARTLET_LONG=1 there are 20 rounds of killed clusters.
"""

import os
import random
import shutil
import threading
import time
import urllib.error
import urllib.request

import grpc
import pytest

from cluster_load import API, PATIENCE_SECONDS, eventually
from harness import Cluster, Member, etcdctl
from seeds import IS_LONG, make_seed
from test_released import ROOT_LOGIN, answer

RELEASES = ["3.4", "3.5"]
ROUNDS = 10 if IS_LONG else 1
# With these, etcd writes nothing to its database for a long time, so that a killed one has it all in its log.
LAZY_DATABASE = ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]


@pytest.fixture(scope="module")
def api(stubs):
    return API()


class Writer(threading.Thread):
    """Puts growing numbers at its keys, one call after the other, by whichever member answers."""

    def __init__(self, api, members, number, seed):
        super().__init__(daemon=True)
        self.api, self.members, self.number = api, members, number
        self.chance = random.Random(seed)
        self.acknowledged: dict[bytes, int] = {}
        self.revision = 0
        self.is_over = False

    def run(self):
        pb, value = self.api.pb, 0
        channels = [self.api.channel(member) for member in self.members]
        stubs = [self.api.grpc.KVStub(channel) for channel in channels]
        while not self.is_over:
            value += 1
            key = b"load/%d/%d" % (self.number, self.chance.randrange(50))
            ballast = b" " * self.chance.choice([0, 0, 100, 5000])
            put = pb.PutRequest(key=key, value=b"%d" % value + ballast)
            try:
                done = self.chance.choice(stubs).Put(put, timeout=1)
            except grpc.RpcError:
                continue
            self.acknowledged[key] = value
            self.revision = max(self.revision, done.header.revision)
        for channel in channels:
            channel.close()


def check_numbers(api, member, writers) -> None:
    with api.patient(member) as channel:
        answer = api.grpc.KVStub(channel).Range(
            api.pb.RangeRequest(key=b"load/", range_end=b"load0"), timeout=PATIENCE_SECONDS)
    found = {pair.key: int(pair.value) for pair in answer.kvs}
    lost = {key: (value, found.get(key)) for writer in writers
            for key, value in writer.acknowledged.items() if found.get(key, -1) < value}
    assert not lost


def equal_hashes(members, revision: int) -> bool:
    return len({answer(member, "endpoint", "hashkv", f"--rev={revision}")[0]["HashKV"]["hash"]
                for member in members}) == 1


@pytest.mark.parametrize("round_", range(ROUNDS))
@pytest.mark.parametrize("release", RELEASES)
def test_cluster_killed_under_load(api, release, round_):
    chance = random.Random(make_seed(round_))
    # Snapshots of etcd's old store now and then, and databases of different ages.
    cluster = Cluster("etcd", release=release, flags=[f"--snapshot-count={chance.choice([50, 1000, 100000])}"])
    cluster.members[1].flags += LAZY_DATABASE
    with cluster:
        writers = [Writer(api, cluster.members, number, chance.random()) for number in range(4)]
        for writer in writers:
            writer.start()
        eventually("the first writes", lambda: all(writer.acknowledged for writer in writers))
        time.sleep(chance.uniform(0.5, 3))
        # One may have been gone for a while, so that it lacks what the others have.
        late = chance.choice([None, *cluster.members])
        if late:
            late.kill()
            time.sleep(chance.uniform(0.1, 2))
        for member in chance.sample(cluster.members, 3):
            if member is not late:
                member.kill()
        for writer in writers:
            writer.is_over = True
        for writer in writers:
            writer.join()
        for member in cluster.members:
            member.kind, member.log_name = "martlet", "martlet.log"
            member.flags = [flag for flag in member.flags if flag not in LAZY_DATABASE]
        cluster.start()
        for member in cluster.members:
            check_numbers(api, member, writers)
        eventually("a put", lambda: etcdctl(cluster.members[2], "put", "after", "etcd"))
        newest = answer(cluster.members[0], "get", "after")["header"]["revision"]
        eventually("equal hashes", lambda: equal_hashes(cluster.members, newest))
        time.sleep(2)
        assert etcdctl(cluster.members[0], "alarm", "list").stdout == ""


class Requests:
    """Random requests of every kind that goes through the log, also such that etcd refuses."""

    def __init__(self, member: Member, chance: random.Random):
        self.member, self.chance = member, chance
        self.login = []
        self.leases: list[str] = []

    def ctl(self, *words: str, stdin: str | None = None) -> str:
        return etcdctl(self.member, *self.login, *words, stdin=stdin, check=False).stdout

    def key(self) -> str:
        return f"k{self.chance.randrange(9)}"

    def put(self):
        lease = [f"--lease={self.chance.choice(self.leases)}"] if self.leases and self.chance.random() < .3 else []
        self.ctl("put", self.key(), str(self.chance.random()), *lease)

    def delete(self):
        self.ctl("del", self.key(), self.key())

    def txn(self):
        self.ctl("txn", stdin=f'version("{self.key()}") > "1"\n\nput {self.key()} yes\ndel {self.key()}\n\n'
                              f"put {self.key()} no\nget {self.key()}\n\n")

    def grant(self):
        words = self.ctl("lease", "grant", str(self.chance.choice([1000, 5000]))).split()
        if len(words) > 1:
            self.leases.append(words[1])

    def revoke(self):
        if self.leases:
            self.ctl("lease", "revoke", self.chance.choice(self.leases))

    def compact(self):
        revision = answer(self.member, *self.login, "get", "k0")["header"]["revision"]
        self.ctl("compact", str(self.chance.randrange(revision + 2)))

    def user(self):
        name = f"u{self.chance.randrange(4)}"
        self.ctl(*self.chance.choice([
            ["user", "add", f"{name}:first"], ["user", "delete", name],
            ["user", "grant-role", name, "r1"], ["user", "revoke-role", name, "r1"]]))

    def password(self):
        self.ctl("user", "passwd", f"u{self.chance.randrange(4)}", "--interactive=false", stdin="second\n")

    def role(self):
        self.ctl(*self.chance.choice([
            ["role", "add", "r1"], ["role", "add", "r2"], ["role", "delete", "r2"],
            ["role", "grant-permission", "r1", "readwrite", self.key()],
            ["role", "revoke-permission", "r1", self.key()]]))

    def run(self, count: int):
        kinds = [self.put] * 6 + [self.delete, self.txn, self.txn, self.grant, self.revoke, self.compact,
                                  self.user, self.user, self.password, self.role, self.role]
        for _ in range(count):
            self.chance.choice(kinds)()


def all_state(member: Member, login: list[str]) -> dict:
    """What clients can see."""
    def ask(*words: str):
        found = answer(member, *login, *words)
        found.pop("header", None)
        return found

    def lease_state(lease: int) -> tuple:
        found = ask("lease", "timetolive", f"{lease:x}", "--keys")
        # etcd lists the keys in an order that differs from call to call.
        return found.get("granted-ttl"), sorted(found.get("keys") or [])

    revision = answer(member, *login, "get", "k0")["header"]["revision"]
    leases = sorted(row["id"] for row in ask("lease", "list").get("leases") or [])
    users = ask("user", "list").get("users") or []
    roles = ask("role", "list").get("roles") or []
    return {
        "revision": revision,
        "pairs": ask("get", "", "--from-key"),
        "hash": answer(member, *login, "endpoint", "hashkv")[0]["HashKV"]["hash"],
        "leases": {lease: lease_state(lease) for lease in leases},
        "users": {user: ask("user", "get", user) for user in users},
        "roles": {role: ask("role", "get", role) for role in roles},
        "can log in": {f"{user}:{password}": etcdctl(
            member, f"--user={user}:{password}", "get", "k0", check=False).returncode == 0
            for user in users for password in ("first", "second", "rootpw")} if login else None,
    }


@pytest.mark.parametrize("with_users", [False, True])
@pytest.mark.parametrize("release", RELEASES)
def test_the_same_as_etcd(release, with_users):
    """Etcd and Martlet start on copies of the same directory, whose database has next to nothing yet."""
    member = Member("etcd", release=release, flags=LAZY_DATABASE)
    try:
        member.start()
        requests = Requests(member, random.Random(make_seed(7)))
        requests.run(30)
        if with_users:
            for words in (["user", "add", "root:rootpw"], ["user", "grant-role", "root", "root"],
                          ["auth", "enable"]):
                etcdctl(member, *words)
            requests.login = [ROOT_LOGIN]
            requests.run(30)
        member.kill()
        data, copy = f"{member.directory}/data", f"{member.directory}/copy"
        shutil.copytree(data, copy)
        member.start()
        expected = all_state(member, requests.login)
        member.kill()
        shutil.rmtree(data)
        os.rename(copy, data)
        member.kind, member.flags, member.log_name = "martlet", [], "martlet.log"
        member.start()
        found = all_state(member, requests.login)
        assert found == expected
    finally:
        member.close()


@pytest.mark.parametrize("release", RELEASES)
def test_mixed_cluster(release):
    """A member that is Martlet already finds nobody as long as the others are etcd. All of them say why."""
    with Cluster("etcd", release=release) as cluster:
        first, *others = cluster.members
        eventually("a put", lambda: etcdctl(first, "put", "k", "1"))
        first.stop()
        first.kind, first.log_name = "martlet", "martlet.log"
        first.start(wait=False)
        eventually("Martlet says why", lambda: "probably still etcd" in first.whole_log()
                   and "a member of this cluster is still etcd" in first.whole_log())
        eventually("etcd says why", lambda: all(
            "server version incompatib" in open(member.log_path).read() for member in others))
        with pytest.raises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(f"{first.peer_url}/raft/stream/message/1", timeout=PATIENCE_SECONDS)
        assert b"start Martlet on its data directory" in refused.value.read()
        eventually("a put", lambda: etcdctl(others[0], "put", "k", "2"))
        for member in others:
            member.stop()
            member.kind, member.log_name = "martlet", "martlet.log"
            member.start(wait=False)
        for member in cluster.members:
            member.wait_until_healthy()
            assert etcdctl(member, "get", "k", "--print-value-only").stdout == "2\n"


def test_etcd_runs(tmp_path):
    """While it does, its directory is not taken over; nor does Martlet go on when etcd has run again."""
    with Member("etcd") as etcd:
        etcdctl(etcd, "put", "k", "etcd")
        ours = Member("martlet", data_dir=etcd.directory)
        ours.log_name = "martlet.log"

        def refusal() -> str:
            ours.start(wait=False)
            assert ours.process.wait(60) != 0
            return ours.log()
        assert "etcd is running on" in refusal()
        etcd.stop()
        with ours:
            etcdctl(ours, "put", "k", "martlet")
            ours.stop()
        database = f"{etcd.directory}/data/member/snap/db"
        os.rename(f"{database}.taken-over", database)
        etcd.start()
        assert etcdctl(etcd, "get", "k", "--print-value-only").stdout == "etcd\n"
        etcdctl(etcd, "put", "k", "etcd again")
        etcd.stop()
        text = refusal()
        assert "two histories" in text and "member/IDENTITY" in text
        os.unlink(f"{etcd.directory}/data/member/IDENTITY")
        with ours:
            assert etcdctl(ours, "get", "k", "--print-value-only").stdout == "etcd again\n"


@pytest.mark.parametrize("release", RELEASES)
def test_received_snapshot(release):
    """A member that was killed after it had received the leader's database, and before this one had the
    place of its own: that is how etcd leaves it."""
    member = Member("etcd", release=release, flags=["--snapshot-count=20"])
    try:
        member.start()
        etcdctl(member, "put", "k", "old")
        member.stop()
        snap = f"{member.directory}/data/member/snap"
        shutil.copy(f"{snap}/db", f"{member.directory}/old")
        member.start()
        for number in range(60):
            etcdctl(member, "put", "k", str(number))
        member.stop()
        newest = max(name for name in os.listdir(snap) if name.endswith(".snap"))
        os.rename(f"{snap}/db", f"{snap}/{newest.split('-')[1]}.db")
        shutil.copy(f"{member.directory}/old", f"{snap}/db")
        member.kind, member.flags, member.log_name = "martlet", [], "martlet.log"
        member.start()
        assert etcdctl(member, "get", "k", "--print-value-only").stdout == "59\n"
    finally:
        member.close()


def test_alarm():
    """One that etcd has raised stays until it is disarmed."""
    member = Member("etcd", flags=["--quota-backend-bytes=2000000"])
    try:
        member.start()
        while "space exceeded" not in etcdctl(member, "put", "k", "x" * 100_000, check=False).stderr:
            pass
        member.kill()
        member.kind, member.flags, member.log_name = "martlet", [], "martlet.log"
        # With this alarm, a member is not healthy.
        member.start(wait=False)
        eventually("the alarm", lambda: "alarm:NOSPACE" in etcdctl(member, "alarm", "list").stdout)
        assert "space exceeded" in etcdctl(member, "put", "k", "y", check=False).stderr
        etcdctl(member, "alarm", "disarm")
        etcdctl(member, "put", "k", "y")
    finally:
        member.close()
