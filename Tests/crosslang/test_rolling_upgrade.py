"""A cluster of the last release whose members are replaced by this one, one after the other, under
load; then all go back in the same way. No call of etcdctl or of the client library fails, nothing
acknowledged is lost or done twice, and the stores are equal in the end. Each version leads members
of the other meanwhile, and sends them snapshots."""

import os
import pathlib
import subprocess
import threading

import pytest

from cluster_load import (API, LeaseKeeper, Load, check_equal_stores, check_linearizable,
                          eventually, leader_among)
from harness import Cluster, Member, etcdctl, martlet_binary

RELEASED = os.environ.get("MARTLET_RELEASED_BIN_DIR", "")
# Whoever was away for a moment needs a snapshot. No call may fail, so a stall must not cause an election. Nor may a
# leader that hands over need a snapshot from its successor, which would leave its writes without a result.
# The level is held, so that the way back stays open.
FLAGS = ["--max-feature-level=8", "--heartbeat-interval=50", "--election-timeout=3000", "--snapshot-count=100",
         "--snapshot-catchup-entries=400"]


@pytest.fixture(scope="module")
def api(stubs):
    return API()


def newest_revision(load: Load) -> int:
    return max(row.revision or 0 for client in load.clients for row in client.rows[-50:])


class ReplaceableMember(Member):
    """Runs the released version until it is told otherwise."""

    is_released = True

    def command(self) -> list[str]:
        words = super().command()
        if self.is_released:
            words[0] = str(pathlib.Path(RELEASED) / "martlet")
        return words

    def replace(self, is_released: bool, load: Load) -> None:
        """Stops it, and starts the other version with its data, once it is needed no more."""
        load.wait_for_progress("writes before")
        assert self.stop() == 0, self.log()
        load.wait_for_progress(f"writes without {self.name}")
        start = newest_revision(load)
        eventually("more writes than the log keeps", lambda: newest_revision(load) > start + 640)
        self.is_released = is_released
        self.start()
        load.wait_for_progress(f"writes with the other {self.name}")


class ReleasedCluster(Cluster):
    def _member(self, number: int) -> Member:
        return ReplaceableMember(self.kind, list(self.flags), name=f"m{number}")


class Puts(threading.Thread):
    """Puts again and again until it is told to end; every one must succeed."""

    def __init__(self, cluster: Cluster):
        super().__init__(daemon=True)
        self.cluster, self.count = cluster, 0
        self.faults: list[str] = []
        self.stopping = threading.Event()

    def run(self):
        while not self.stopping.is_set() and not self.faults:
            self.put()

    def put(self):
        raise NotImplementedError

    def finish(self) -> int:
        self.stopping.set()
        self.join()
        assert not self.faults, self.faults
        assert self.count > 0
        return self.count


class ControlPuts(Puts):
    """By etcdctl, one process each."""

    KEY = b"by/etcdctl"

    def put(self):
        done = etcdctl(self.cluster.members[0], "put", self.KEY.decode(), str(self.count),
                       "--command-timeout=20s", check=False, endpoint=self.cluster.endpoints)
        if done.returncode != 0:
            self.faults.append(done.stderr)
        self.count += 1


class LibraryPuts(Puts):
    """By the client library: a program of some seconds at a time."""

    KEY = b"00000000"

    def put(self):
        program = str(pathlib.Path(martlet_binary()).parent / "martlet-bench")
        done = subprocess.run(
            [program, "library", "put", f"--endpoints={self.cluster.endpoints}", "--clients=3", "--patient",
             "--total=1000", f"--key-size={len(self.KEY)}", "--key-space-size=1"],
            capture_output=True, text=True, timeout=300)
        if done.returncode != 0:
            self.faults.append(done.stdout + done.stderr)
            return
        # "1000 calls in 2.5 s", and the one that connects it.
        self.count += int(done.stdout.split()[0]) + 1


def version_of(api: API, member: Member, key: bytes) -> int:
    """How often the key was put."""
    with api.patient(member) as channel:
        pair, = api.grpc.KVStub(channel).Range(api.pb.RangeRequest(key=key), timeout=60).kvs
        return pair.version


def installed(member: Member) -> int:
    """How many snapshots of a leader it has installed, by its log."""
    text = pathlib.Path(member.log_path).read_text(errors="replace")
    return text.count("applied snapshot")


def test_rolling_upgrade(api, tmp_path):
    with ReleasedCluster("martlet", flags=FLAGS) as cluster:
        control, library = ControlPuts(cluster), LibraryPuts(cluster)
        with Load(api, cluster.members) as load:
            keeper = LeaseKeeper(api, cluster.members)
            for thread in (control, library, keeper):
                thread.start()
            for is_released in (False, True):
                # The leader last, as operators do it.
                leader = leader_among(api, cluster.members)
                for member in cluster.members:
                    if member is not leader:
                        before = installed(member)
                        member.replace(is_released, load)
                        eventually("a snapshot from the other version", lambda: installed(member) > before)
                assert leader_among(api, cluster.members) is leader
                leader.replace(is_released, load)
            keeper.finish()
            by_library, by_control = library.finish(), control.finish()
            history = load.stop()
        print(load.failures())
        assert version_of(api, leader, control.KEY) == by_control
        assert version_of(api, leader, library.KEY) == by_library
        check_linearizable(api, history, leader, tmp_path / "history")
        check_equal_stores(api, cluster.members)
