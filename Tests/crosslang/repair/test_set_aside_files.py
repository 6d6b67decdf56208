"""A repair moves files only when a leader offers their replacement, and an operator can put them back."""

import pathlib

import damage
import pytest
from cluster_load import eventually
from harness import STEADY, Cluster, Member, etcdctl
from support.repairs import FLAGS, key_flag, keys, martletutl, put, set_aside, start_all
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow


def flip_header(member: Member, place: str = ".") -> None:
    """Inverts the store's first two pages. A second call undoes it."""
    with open(damage.folder(member) / "db" / place / "store.mdb", "r+b") as file:
        inverted = bytes(byte ^ 0xFF for byte in file.read(2 * damage.PAGE))
        file.seek(0)
        file.write(inverted)


@pytest.mark.exhaustive
def test_every_member_reports_damage():
    with Cluster("martlet", flags=list(FLAGS)) as cluster:
        put(cluster.members[0], "kept")
        for member in cluster.members:
            assert keys(member) == ["kept"]
        for member in cluster.members:
            member.kill()
        stores = []
        for member in cluster.members:
            flip_header(member)
            stores.append(damage.store(member).read_bytes())
            member.start(wait=False)
        for member in cluster.members:
            eventually("the repair", lambda m=member: damage.logged(m, "this member is being repaired"))
        assert [damage.store(member).read_bytes() for member in cluster.members] == stores

        def restore(_: Step) -> None:
            assert "in use" in martletutl(cluster.members[0], "set-aside", "restore", check=False).stderr
            for member in cluster.members:
                member.kill()
                assert set_aside(member) == {None: "damaged"}
                flip_header(member)
                for _ in range(2):
                    martletutl(member, "set-aside", "restore")
            start_all(cluster.members)
        remedy(cluster, "does not describe its cluster", {"If every member reports damage": restore})
        assert all(keys(member) == ["kept"] and set_aside(member) == {} for member in cluster.members)


@pytest.mark.exhaustive
def test_files_that_are_put_back_cannot_lose_a_later_write():
    with Cluster("martlet", flags=list(FLAGS)) as cluster:
        member, other, behind = cluster.members
        put(member, "first")
        assert member.stop() == 0
        flip_header(member)
        member.start()
        assert set_aside(member) == {"damaged": "damaged"}
        behind.kill()
        put(member, "second")
        member.kill()
        other.kill()
        for words in (["restore"], ["restore", "damaged-7"], ["delete", "../db"], ["delete", ""]):
            assert martletutl(member, "set-aside", *words, check=False).returncode == 1
        flip_header(member, "damaged")
        for _ in range(2):
            assert "damaged-2" in martletutl(member, "set-aside", "restore", "damaged").stdout
        offset = pathlib.Path(member.log_path).stat().st_size
        member.start(wait=False)
        behind.start(wait=False)
        eventually("the reason", lambda: damage.logged(member, "rejecting candidate", offset))
        other.start()
        assert keys(member) == ["first", "second"]


def restore_with_values(cluster: Cluster, folder: pathlib.Path, values: list[str], *flags: str) -> None:
    """Gives the members stores that differ only in the value of one key."""
    for member, content in zip(cluster.members, values, strict=True):
        snapshot = folder / content
        if not snapshot.exists():
            with Member("martlet") as source:
                put(source, "key", content)
                etcdctl(source, "snapshot", "save", str(snapshot))
        token = next(flag for flag in member.flags if flag.startswith("--initial-cluster-token"))
        martletutl(member, "snapshot", "restore", str(snapshot), f"--name={member.name}", token, *flags,
                   f"--initial-cluster={member.initial_cluster}", f"--initial-advertise-peer-urls={member.peer_url}")


@pytest.mark.long
def test_a_snapshot_does_not_destroy_one_side_of_an_undecided_mismatch(tmp_path):
    cluster = Cluster("martlet", flags=list(FLAGS))
    away, *others = cluster.members
    restore_with_values(cluster, tmp_path, ["first", "second", "third"])
    with cluster:
        for member in cluster.members:
            assert member.stop() == 0
            member.flags.append("--corrupt-check-time=300ms")
        for member in cluster.members:
            member.start(wait=False)
        eventually("the alarm", lambda: "CORRUPT" in etcdctl(away, "alarm", "list").stdout)
        away.kill()
        for member in others:
            assert member.stop() == 0
            member.flags += ["--snapshot-count=5", "--snapshot-catchup-entries=1"]
        for member in others:
            member.start(wait=False)
        # Rejected writes are entries too, and a restart releases the applied ones.
        for _ in range(30):
            eventually("a rejection", lambda: "corrupt" in etcdctl(others[0], "put", "k", "v", check=False).stderr)
        for member in others:
            assert member.stop() == 0
        for member in cluster.members:
            member.start(wait=False)
        eventually("the leader's data", lambda: "first" not in etcdctl(away, "get", "key").stdout)
        assert set_aside(away) == {"damaged": "outvoted"}


@pytest.mark.exhaustive
@pytest.mark.parametrize("encryption", ["always", "later"])
def test_the_files_of_an_outvoted_member_are_kept(tmp_path, encryption):
    key = key_flag(tmp_path / "key")
    early = [key] if encryption == "always" else []
    cluster = Cluster("martlet", flags=[*FLAGS, "--corrupt-check-time=300ms", *early])
    outvoted = cluster.members[0]
    restore_with_values(cluster, tmp_path, ["minority", "majority", "majority"], *early)
    with cluster:
        eventually("the repair", lambda: damage.logged(outvoted, "the repair has finished"))
        assert outvoted.stop() == 0
        assert (damage.folder(outvoted) / "db/damaged/store.mdb").exists()
        # Neither a later repair nor encryption deletes them.
        flip_header(outvoted)
        if not early:
            outvoted.flags.append(key)
        outvoted.start()
        eventually("the deletion of the damaged files", lambda: damage.logged(outvoted, "deleted the damaged files"))
        assert set_aside(outvoted) == {"damaged": "outvoted"}
        if early:
            notes = Operator(cluster).wait_until_healthy()["problems"]
            assert any("keeps set-aside files" in note["summary"] for note in notes)
            return
        for member in cluster.members[1:]:
            assert member.stop() == 0
            member.flags.append(key)
            member.start()
        remedy(cluster, "set-aside files that are not encrypted", {"no longer need them": Step.run})
        assert set_aside(outvoted) == {}


def test_the_files_of_an_outvoted_member_can_be_recovered(tmp_path):
    cluster = Cluster("martlet", flags=[*FLAGS, "--corrupt-check-time=300ms"])
    outvoted = cluster.members[0]
    restore_with_values(cluster, tmp_path, ["minority", "majority", "majority"])
    with cluster:
        eventually("the repair", lambda: damage.logged(outvoted, "the repair has finished"))
        for member in cluster.members:
            member.stop()
        martletutl(outvoted, "set-aside", "restore", "damaged")
        martletutl(outvoted, "recover", "--yes")
        outvoted.start(wait=False)
        # Its log may end with the alarm of the verdict.
        eventually("no alarm", lambda: etcdctl(outvoted, "alarm", "disarm"))
        Operator(outvoted).wait_until_healthy()
        assert "minority" in etcdctl(outvoted, "get", "", "--prefix").stdout


def test_a_torn_write_and_a_damaged_store():
    """The third member is down, and the leader has restarted, so it cannot vouch for its term."""
    with Cluster("martlet", flags=[*FLAGS, STEADY]) as cluster:
        leader = cluster.leader()
        follower, third = (member for member in cluster.members if member is not leader)
        put(leader, "first")
        third.kill()
        witness = damage.folder(follower) / "log/spare-witness.tmp"
        synced = witness.read_bytes()
        for key in ("second", "third", "torn"):
            put(follower, key, f"the value of {key}")
        follower.kill()
        leader.kill()
        # A power loss: the witness was not written back, and the last frame is incomplete.
        witness.write_bytes(synced)
        segment = max(path for path in (damage.folder(follower) / "log").glob("*.log")
                      if b"the value of torn" in path.read_bytes())
        with open(segment, "r+b") as file:
            start = file.read().rindex(b"the value of torn")
            file.seek(start)
            file.write(bytes(damage.PAGE))
        flip_header(follower)
        for member in (leader, follower):
            member.flags.remove(STEADY)
        start_all([leader, follower])
        assert keys(follower) == ["first", "second", "third", "torn"]
        assert damage.repairs(follower) == {"store": 1}
