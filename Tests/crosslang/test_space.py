"""The store does not run into its quota: history makes room by itself, and before the end there is a warning.

MARTLET_LONG=1 writes for as long as a busy client would in an hour.
"""

import json
import os
import pathlib
import re
import subprocess
import threading
import urllib.request

import grpc
import pytest

from cluster_load import API, check_equal_stores, eventually, status
from harness import STEADY, Cluster, Member, martlet_binary

QUOTA_BYTES = 64 << 20
# One MiB of live keys.
KEYS = 1024
VALUE_BYTES = 1024
WRITES = 20_000_000 if os.environ.get("MARTLET_LONG") else 300_000
FLAGS = [f"--quota-backend-bytes={QUOTA_BYTES}"]
SPACE_FLAGS = [*FLAGS, "--auto-compaction-mode=space"]


@pytest.fixture(scope="module")
def api(stubs):
    return API()


def overwrite(endpoints: str, total: int) -> dict:
    """Puts random ones of the keys as fast as they go; returns the report."""
    program = str(pathlib.Path(martlet_binary()).parent / "martlet-bench")
    done = subprocess.run(
        [program, "put", f"--endpoints={endpoints}", f"--total={total}", "--conns=4", "--clients=200",
         f"--key-space-size={KEYS}", f"--val-size={VALUE_BYTES}", "--json"],
        capture_output=True, text=True, timeout=7200)
    return json.loads(done.stdout.strip().splitlines()[-1])


class FileSizes(threading.Thread):
    """The largest size that the store's file of each member had while the block ran."""

    def __init__(self, members: list[Member]):
        super().__init__()
        self.members = members
        self.largest = {member.name: 0 for member in members}
        self.ended = threading.Event()

    def run(self):
        while not self.ended.wait(0.02):
            for member in self.members:
                for path in pathlib.Path(member.directory, "data").rglob("*"):
                    # Defragmentation writes a copy beside it.
                    if path.name == "store.mdb":
                        self.note(member, path)

    def note(self, member: Member, path: pathlib.Path):
        try:
            size = path.stat().st_size
        except FileNotFoundError:
            return
        self.largest[member.name] = max(self.largest[member.name], size)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.join()


def alarms(api: API, member: Member) -> int:
    with api.patient(member) as channel:
        return len(api.grpc.MaintenanceStub(channel).Alarm(api.pb.AlarmRequest(), timeout=60).alarms)


def test_overwrites_never_fill_the_store(api):
    with Member("martlet", SPACE_FLAGS) as member, FileSizes([member]) as sizes:
        report = overwrite(member.endpoint, WRITES)
        assert report["failed"] == 0, report
        assert alarms(api, member) == 0
    print("largest file:", sizes.largest, "puts a second:", report["rate"])
    assert 0 < sizes.largest[member.name] <= QUOTA_BYTES, sizes.largest


def test_etcd_stops(api):
    """What the same writes do to etcd, which has no such mode."""
    with Member("etcd", FLAGS) as member:
        assert overwrite(member.endpoint, 100_000)["failed"] > 0
        assert alarms(api, member) == 1


def test_a_cluster_with_a_member_away(api):
    with Cluster("martlet", flags=[*SPACE_FLAGS, STEADY]) as cluster:
        *others, away = cluster.members
        endpoints = ",".join(member.endpoint for member in others)
        with FileSizes(cluster.members) as sizes:
            first = overwrite(endpoints, WRITES // 3)
            away.kill()
            cluster.leader()
            second = overwrite(endpoints, WRITES // 3)
            away.start(wait=False)
            third = overwrite(endpoints, WRITES // 3)
            away.wait_until_healthy()
            check_equal_stores(api, cluster.members)
        for report in (first, second, third):
            assert report["failed"] == 0, report
        assert alarms(api, others[0]) == 0
        print("largest files:", sizes.largest)
        assert max(sizes.largest.values()) <= QUOTA_BYTES, sizes.largest


def test_the_fullest_member_decides(api):
    """One member has a quarter of the others' quota: history makes room for it too."""
    cluster = Cluster("martlet", flags=["--auto-compaction-mode=space", STEADY])
    cluster.members[2].flags.append(f"--quota-backend-bytes={QUOTA_BYTES // 4}")
    with cluster:
        for member in cluster.members:
            report = overwrite(member.endpoint, WRITES // 10)
            assert report["failed"] == 0, report
        assert alarms(api, cluster.members[0]) == 0
        check_equal_stores(api, cluster.members)

        def kept(member):
            answer = status(api, member)
            return answer.dbSizeLive + answer.dbSizeHistory
        eventually("it fits on all members", lambda: max(map(kept, cluster.members)) < QUOTA_BYTES // 4)


def metrics(member: Member) -> str:
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=60) as answer:
        return answer.read().decode()


def test_a_warning_names_what_grows(api):
    """At 80 % of the quota the log and the metrics say whose keys take the space, and where to compact."""
    with Member("martlet", FLAGS) as member, api.patient(member) as channel:
        kv = api.grpc.KVStub(channel)
        for number in range(28):
            kv.Put(api.pb.PutRequest(key=b"/registry/events/one", value=os.urandom(1_000_000)), timeout=60)
            kv.Put(api.pb.PutRequest(key=b"/registry/pods/%d" % number, value=os.urandom(500_000)), timeout=60)
        for number in range(14):
            kv.Put(api.pb.PutRequest(key=b"/registry/events/one", value=os.urandom(1_000_000)), timeout=60)

        def warned():
            return "of its quota" in pathlib.Path(member.log_path).read_text()

        eventually("there is a warning", warned)
        line, = [line for line in pathlib.Path(member.log_path).read_text().splitlines()
                 if "of its quota" in line]
        assert "80 %" in line and "/registry/events/" in line and "a compaction would free" in line
        eventually("the metric", lambda: "martlet_store_prefix_bytes{" in metrics(member))
        text = metrics(member)
        history = re.search(
            r'martlet_store_prefix_bytes\{kind="history",prefix="/registry/events/"\} (\S+)', text)
        assert float(history[1]) > 35e6, text
        revision = int(float(re.search(r"(?m)^martlet_store_compact_to_revision (\S+)", text)[1]))
        kv.Compact(api.pb.CompactionRequest(revision=revision), timeout=60)
        eventually("the warning ends", lambda: "martlet_store_prefix_bytes{" not in metrics(member))
        sizes = status(api, member)
        assert sizes.dbSizeLive > 14e6
        assert sizes.dbSizeLive + sizes.dbSizeHistory < QUOTA_BYTES // 2 + (2 << 20)


def test_young_history_stays_while_there_is_room(api):
    with Member("martlet", [*SPACE_FLAGS, "--auto-compaction-retention=1h"]) as member:
        with api.patient(member) as channel:
            kv = api.grpc.KVStub(channel)
            first = kv.Put(api.pb.PutRequest(key=b"k", value=os.urandom(1_000_000)), timeout=60)
            for _ in range(25):
                kv.Put(api.pb.PutRequest(key=b"k", value=os.urandom(1_000_000)), timeout=60)
            old = api.pb.RangeRequest(key=b"k", revision=first.header.revision)
            assert kv.Range(old, timeout=60).kvs[0].version == 1
            for _ in range(40):
                kv.Put(api.pb.PutRequest(key=b"k", value=os.urandom(1_000_000)), timeout=60)
            with pytest.raises(grpc.RpcError, match="compacted"):
                kv.Range(old, timeout=60)
            assert kv.Range(api.pb.RangeRequest(key=b"k"), timeout=60).count == 1
