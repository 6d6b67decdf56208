"""Snapshots of Martlet in the hands of etcd's tools: saved under load, restored by etcd 3.4 and 3.5 and by Martlet."""

import gzip
import hashlib
import itertools
import json
import threading
import time

import grpc
import pytest

from harness import ETCD_FOLDERS, ROOT, Member, etcdctl
from member_tools import wait_for_log
from stores import (KEYS, Api, check_logins, everything, founding, martletutl, offline, save,
                    served, set_up)

RELEASES = sorted(ETCD_FOLDERS)
# For answers of more than 4 MiB.
LARGE = [("grpc.max_receive_message_length", -1)]


@pytest.fixture(scope="module")
def api(stubs):
    return Api()


class Writers:
    """Threads that put and delete keys of their own until the block ends."""

    def __init__(self, api, member, login=None):
        self.api, self.member, self.login = api, member, login
        self.stop = threading.Event()
        self.counts = [0, 0, 0]
        self.threads = [threading.Thread(target=self.write, args=(number,))
                        for number in range(len(self.counts))]

    def write(self, number):
        pb = self.api.pb
        with grpc.insecure_channel(self.member.endpoint) as channel:
            token = []
            if self.login:
                name, password = self.login
                answer = self.api.stubs.AuthStub(channel).Authenticate(
                    pb.AuthenticateRequest(name=name, password=password))
                token = [("token", answer.token)]
            kv = self.api.stubs.KVStub(channel)
            for turn in itertools.count():
                if self.stop.is_set():
                    return
                key = b"load/%d/%d" % (number, turn % 50)
                if turn % 10 == 9:
                    kv.DeleteRange(pb.DeleteRangeRequest(key=key), metadata=token)
                else:
                    kv.Put(pb.PutRequest(key=key, value=b"%d" % turn * 300), metadata=token)
                self.counts[number] = turn

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        while not all(self.counts):
            assert all(thread.is_alive() for thread in self.threads)
            time.sleep(0.01)
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()


def statuses(path):
    """What each tool says of a snapshot."""
    said = [offline(release, "snapshot", "status", path, "-w", "json").stdout
            for release in RELEASES]
    return [*said, martletutl("snapshot", "status", path, "-w", "json").stdout]


@pytest.mark.parametrize("auth", [False, True], ids=["open", "auth"])
def test_under_load_and_restored_by_all(api, tmp_path, auth):
    """Every pair at five revisions, the hash, leases and users are the same in what etcd 3.4, etcd 3.5 and Martlet make
    of one snapshot, and in the member that goes on."""
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        revisions, leases = set_up(api, member, KEYS, auth)
        with Writers(api, member, ("root", "root-password") if auth else None) as writers:
            before = sum(writers.counts)
            snapshot = save(member, tmp_path / "martlet.db")
            said = statuses(snapshot)
            assert sum(writers.counts) > before
        for text in ("sending database snapshot to client",
                     "successfully sent database snapshot to client"):
            wait_for_log(member, text)
        assert len(set(said)) == 1, said
        newest = json.loads(said[0])["revision"]
        assert newest > revisions[-1]
        revisions = [*revisions[:2], revisions[3], revisions[4], newest]
        expected = everything(member, revisions, leases)

    for kind, release in [*(("etcd", release) for release in RELEASES), ("martlet", "3.5")]:
        restored = served(kind, tmp_path / f"{kind}-{release}", auth, release)
        if kind == "etcd":
            offline(release, "snapshot", "restore", snapshot, *founding(restored))
        else:
            martletutl("snapshot", "restore", snapshot, "--keep-revision", *founding(restored))
        with restored:
            assert everything(restored, revisions, leases) == expected
            check_logins(restored, auth)
            put = json.loads(etcdctl(restored, "put", "next", "x", "-w", "json").stdout)
            assert put["header"]["revision"] > newest
            if (kind, release) == ("etcd", "3.5"):
                back = save(restored, tmp_path / "back.db")
    # And back again, from etcd's own snapshot.
    again = served("martlet", tmp_path / "again", auth)
    martletutl("snapshot", "restore", back, "--keep-revision", *founding(again))
    with again:
        assert everything(again, revisions, leases) == expected


def test_what_happens_while_it_is_sent_is_not_in_it(api, tmp_path):
    """A client that takes its time gets the store as it was, although all of it is changed, compacted and moved to
    another file meanwhile. Its size is said before."""
    pb = api.pb
    with Member("martlet") as member, grpc.insecure_channel(member.endpoint, LARGE) as channel:
        kv, maintenance = api.stubs.KVStub(channel), api.stubs.MaintenanceStub(channel)
        for number in range(60):
            kv.Put(pb.PutRequest(key=b"k%02d" % (number % 40), value=b"%d," % number * 100_000))
        expected = kv.Range(pb.RangeRequest(key=b"k", range_end=b"l"))
        hashed = maintenance.HashKV(pb.HashKVRequest())

        parts = maintenance.Snapshot(pb.SnapshotRequest())
        first = next(parts)
        size = first.remaining_bytes + len(first.blob)
        for number in range(60):
            revision = kv.Put(pb.PutRequest(key=b"k%02d" % number, value=b"w" * 300_000)).header.revision
        kv.Compact(pb.CompactionRequest(revision=revision, physical=True))
        maintenance.Defragment(pb.DefragmentRequest())
        kv.DeleteRange(pb.DeleteRangeRequest(key=b"k", range_end=b"l"))
        content = first.blob
        last = None
        for part in parts:
            content += part.blob
            assert part.remaining_bytes == max(size - len(content), 0)
            last = part
    assert last.blob == hashlib.sha256(content[:-32]).digest() and len(content) == size + 32
    snapshot = tmp_path / "s.db"
    snapshot.write_bytes(content)
    assert len(set(statuses(snapshot))) == 1
    restored = served("etcd", tmp_path / "etcd", release="3.5")
    offline("3.5", "snapshot", "restore", snapshot, *founding(restored))
    with restored, grpc.insecure_channel(restored.endpoint, LARGE) as channel:
        found = api.stubs.KVStub(channel).Range(pb.RangeRequest(key=b"k", range_end=b"l"))
        assert found.kvs == expected.kvs
        assert api.stubs.MaintenanceStub(channel).HashKV(pb.HashKVRequest()).hash == hashed.hash


def test_a_stopped_members_snapshot(api, tmp_path):
    """`martletutl snapshot save` writes what the member would have sent."""
    with Member("martlet") as member:
        revisions, _ = set_up(api, member, 300, auth=False)
        sent = save(member, tmp_path / "sent.db")
        assert member.stop() == 0
        data = f"--data-dir={member.directory}/data"
        done = martletutl("snapshot", "save", tmp_path / "written.db", data)
        assert done.stdout.startswith(f"saved to {tmp_path}/written.db: revision {revisions[-1]}, ")
    hashes = [martletutl(*words, path).stdout for path in (sent, tmp_path / "written.db")
              for words in (["hashkv"], ["snapshot", "hashkv"])]
    assert len(set(hashes)) == 1, hashes


@pytest.mark.parametrize("folder", sorted((ROOT / "Tests/released").glob("*/snap.db.gz")),
                         ids=lambda path: path.parent.name)
def test_an_older_snapshot_is_written_anew_for_etcd(folder, tmp_path):
    older = tmp_path / "older.db"
    older.write_bytes(gzip.decompress(folder.read_bytes()))
    martletutl("snapshot", "save", tmp_path / "s.db", f"--snapshot={older}")
    assert martletutl("hashkv", tmp_path / "s.db").stdout == martletutl("hashkv", older).stdout
    assert len(set(statuses(tmp_path / "s.db"))) == 1
    for release in RELEASES:
        offline(release, "snapshot", "restore", tmp_path / "s.db", f"--data-dir={tmp_path}/{release}")


def test_a_snapshot_of_etcd_3_6(tmp_path):
    """No 3.6 can be installed beside it, so what it said of its store is in a file."""
    folder = ROOT / "Tests/etcd-3.6"
    snapshot = tmp_path / "s.db"
    snapshot.write_bytes(gzip.decompress((folder / "snap.db.gz").read_bytes()))
    status = json.loads(martletutl("snapshot", "status", snapshot, "-w", "json").stdout)
    assert (status["version"], status["revision"], status["totalKey"]) == ("3.6.0", 205, 52)
    assert martletutl("hashkv", snapshot).stdout == "3027768595, 205, 60\n"
    restored = served("martlet", tmp_path / "restored")
    martletutl("snapshot", "restore", snapshot, *founding(restored))
    with restored:
        found = json.loads(etcdctl(restored, "get", "", "--from-key", "-w", "json").stdout)
    expected = json.loads(gzip.decompress((folder / "expected.json.gz").read_bytes()))
    assert found["kvs"] == expected["kvs"]
