"""A way back in time does not use the revisions again that clients may have seen."""

import json
import pathlib
import shutil

import pytest
import stores
from cluster_load import eventually
from harness import Cluster, Member, etcdctl
from member_tools import fail, settings, succeed
from support import starts
from support.status import Operator

pytestmark = pytest.mark.slow

RAISE = 1_000_000_000


def put(member: Member, value: str) -> int:
    return json.loads(succeed(member, "put", "k", value, "-w=json").stdout)["header"]["revision"]


def go_back(member: Member, way: str, snapshot, *flags: str) -> None:
    data = f"{member.directory}/data"
    if way == "force":
        member.flags.append("--force-new-cluster")
    elif way == "recover":
        stores.martletutl("recover", "--yes", f"--data-dir={data}", *flags)
    else:
        shutil.rmtree(data)
        stores.martletutl("snapshot", "restore", snapshot, f"--data-dir={data}", f"--name={member.name}", *flags,
                          f"--initial-cluster={member.name}={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}")


@pytest.mark.parametrize("way", ["restore", "recover", "force"])
def test_watchers_must_read_again_and_new_members_agree(way, tmp_path):
    with Cluster("martlet", flags=[f"--backup-url=file://{tmp_path}/backup"]) as cluster:
        survivor, *lost = cluster.members
        put(survivor, "kept")
        snapshot = stores.save(survivor, tmp_path / "snapshot.db")
        survivor.kill()
        seen = [put(lost[0], "lost") for _ in range(3)][-1]
        for member in lost:
            member.kill()
        go_back(survivor, way, snapshot)
        assert succeed(survivor.start(), "get", "k", "--print-value-only").stdout == "kept\n"
        revision = put(survivor, "new")
        assert RAISE < revision
        fail(survivor, "compacted", "watch", "k", f"--rev={seen + 1}")

        survivor.kill()
        assert put(survivor.start(), "again") == revision + 1
        joiner = cluster.joiner()
        added = succeed(survivor, "member", "add", joiner.name, f"--peer-urls={joiner.peer_url}")
        joiner.initial_cluster = settings(added.stdout)["ETCD_INITIAL_CLUSTER"]
        assert put(joiner.start(), "joined") > revision
        Operator(survivor).wait_until_healthy()


@pytest.mark.parametrize(("size", "way", "flags"), [
    (3, "restore", ["--keep-revision"]), (3, "recover", ["--keep-revision"]), (2, "recover", []), (2, "force", [])])
def test_the_history_stays_on_request_or_if_nothing_can_be_lost(size, way, flags, tmp_path):
    with Cluster("martlet", size) as cluster:
        survivor = cluster.members[0]
        first = put(survivor, "first")
        put(survivor, "second")
        snapshot = stores.save(survivor, tmp_path / "snapshot.db")
        for member in cluster.members:
            member.kill()
        go_back(survivor, way, snapshot, *flags)
        assert etcdctl(survivor.start(), "get", "k", f"--rev={first}", "--print-value-only").stdout == "first\n"


def test_an_interrupted_raise_is_repeated(tmp_path):
    """It leaves its marker, and a log that begins at the store's last entry, as that of a restore does."""
    with Member("martlet") as member:
        put(member, "kept")
        snapshot = stores.save(member, tmp_path / "snapshot.db")
        member.kill()
        go_back(member, "restore", snapshot, "--keep-revision")
        pathlib.Path(member.directory, "data/member/db/raise-revision").touch()
        assert RAISE < put(member.start(), "new")


def restore(members: list[Member], snapshot) -> None:
    for member in members:
        if member.process.poll() is None:
            member.kill()
        shutil.rmtree(f"{member.directory}/data")
        stores.martletutl("snapshot", "restore", snapshot, f"--data-dir={member.directory}/data", f"--name={member.name}",
                          f"--initial-cluster={member.initial_cluster or f'{member.name}={member.peer_url}'}",
                          f"--initial-advertise-peer-urls={member.peer_url}",
                          *(flag for flag in member.flags if flag.startswith("--initial-cluster-token")))


def start(members: list[Member]) -> None:
    for member in members:
        member.start(wait=False)
    for member in members:
        member.wait_until_healthy()


@pytest.mark.parametrize("size", [1, 3])
def test_repeated_restores_reuse_no_revision(size, tmp_path):
    """The later rounds restore the snapshot of a restored cluster twice, and then the first one again."""
    with Cluster("martlet", size) as cluster:
        first = cluster.members[0]
        seen = put(first, "kept")
        snapshots = [stores.save(first, tmp_path / "0.db")]
        for number in (0, 1, 1, 0):
            restore(cluster.members, snapshots[number])
            start(cluster.members)
            headers = [json.loads(succeed(member, "get", "k", "-w=json").stdout)["header"] for member in cluster.members]
            assert len({header["revision"] for header in headers}) == 1 and headers[0]["revision"] > seen
            assert headers[0]["raft_term"] > 1_000_000, "Patroni rejects a term that falls"
            fail(first, "compacted", "watch", "k", f"--rev={seen + 1}")
            snapshots.append(stores.save(first, tmp_path / f"{len(snapshots)}.db"))
            seen = put(first, "lost")
        Operator(first).wait_until_healthy()


def test_a_member_with_other_data_stays_outside(tmp_path):
    with Cluster("martlet") as cluster:
        odd, *others = cluster.members
        put(odd, "old")
        old = stores.save(odd, tmp_path / "old.db")
        put(odd, "new")
        new = stores.save(odd, tmp_path / "new.db")
        restore([odd], old)
        restore(others, new)
        odd.start(wait=False)
        start(others)
        eventually("the mismatch", lambda: "cluster ID mismatch" in odd.whole_log())
        assert not odd.is_healthy()

        # Without data it joins them, although its flags describe another cluster; but only once.
        odd.kill()
        shutil.rmtree(f"{odd.directory}/data")
        assert succeed(odd.start(), "get", "k", "--print-value-only").stdout == "new\n"
        odd.kill()
        shutil.rmtree(f"{odd.directory}/data")
        assert "has already been bootstrapped" in starts.refusal(odd)
