"""A new store begins in the current format, whatever the level of its cluster is."""

import contextlib
import pathlib

import backups
import damage
import pytest
import stores
from cluster_load import API
from harness import STEADY, Cluster, Member, etcdctl
from support import fixtures
from support.releases import run_release

pytestmark = pytest.mark.slow

api = fixtures.api

# Megabytes, well above the size from which a store has an index.
LARGE = 100
CONVERSION = "converting the store"


def load(api: API, member: Member, megabytes: int) -> None:
    with api.patient(member) as channel:
        for number in range(megabytes):
            api.grpc.KVStub(channel).Txn(api.pb.TxnRequest(success=[
                api.pb.RequestOp(request_put=api.pb.PutRequest(key=b"%d/%d" % (number, place), value=b"v" * 50_000))
                for place in range(20)]), timeout=60)


def flush(member: Member, snapshot: pathlib.Path) -> None:
    """A snapshot first brings all applied entries into the store's file."""
    stores.save(member, snapshot)


def formats(member: Member) -> tuple[int, int]:
    """Those of the store and of the directory."""
    line = (damage.folder(member) / "IDENTITY").read_text().splitlines()[1]
    return int(damage.metrics(member)["martlet_store_format"]), int(line.split()[1])


def has_used_index(member: Member) -> bool:
    return damage.logged(member, "opened the data directory")[-1]["read"] == "index"


@pytest.fixture(scope="module")
def snapshot(api: API, tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    with Member("martlet") as member:
        load(api, member, 12)
        etcdctl(member, "put", "k", "saved")
        return stores.save(member, tmp_path_factory.mktemp("saved") / "snapshot")


def test_two_of_three_founders_have_checksums(tmp_path: pathlib.Path) -> None:
    first, second, _ = Cluster("martlet", 3, [STEADY]).members
    with contextlib.closing(first), contextlib.closing(second):
        first.start(wait=False)
        second.start()
        etcdctl(second, "put", "k", "a value with a checksum")
        assert formats(first) == formats(second) == (4, 8) and not damage.logged(second, CONVERSION)
        assert second.stop() == 0
        (tmp_path / "store").write_bytes(damage.store(second).read_bytes().replace(b"with a checksum", b"with a mistake!"))
        assert "wrong checksum" in stores.martletutl("hashkv", tmp_path / "store", check=False).stderr


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.exhaustive)])
def test_a_restart_after_a_fast_load_uses_the_index(api: API, size: int, tmp_path: pathlib.Path) -> None:
    with Cluster("martlet", size, [STEADY]) as cluster:
        member = cluster.members[0]
        load(api, member, LARGE)
        flush(member, tmp_path / "snapshot")
        member.kill()
        member.start()
        assert formats(member) == (4, 8) and backups.revision(member) > LARGE
        assert not damage.logged(member, CONVERSION)
        assert has_used_index(member) and not damage.logged(member, "indexed the store")


@pytest.mark.parametrize("source", ["snapshot", *(pytest.param(source, marks=pytest.mark.exhaustive) for source in ("backup", "directory"))])
def test_a_restored_store_has_its_index(api: API, source: str, tmp_path: pathlib.Path) -> None:
    url, restored = f"file://{tmp_path}/backup", Member("martlet", data_dir=str(tmp_path))
    with Member("martlet", [f"--backup-url={url}"] if source == "backup" else []) as member:
        load(api, member, LARGE)
        if source == "snapshot":
            stores.martletutl("snapshot", "restore", stores.save(member, tmp_path / "s"), *stores.founding(restored))
        elif source == "backup":
            backups.wait_for_backup(member, tmp_path / "backup")
            backups.restore(restored, url)
        else:
            member.kill()
            stores.martletutl("detach", f"--from={member.directory}/data", *stores.founding(restored))
    with restored:
        assert formats(restored) == (4, 8) and not damage.logged(restored, CONVERSION)
        assert has_used_index(restored)


@pytest.mark.etcd
def test_the_take_over_of_a_single_member(tmp_path: pathlib.Path) -> None:
    with Member("etcd", data_dir=str(tmp_path)) as etcd:
        etcdctl(etcd, "put", "k", "saved")
        etcd.stop()
    with Member("martlet", [], str(tmp_path)) as member:
        assert etcdctl(member, "get", "k").stdout == "k\nsaved\n"
        assert formats(member) == (4, 8) and not damage.logged(member, CONVERSION)


def test_several_restored_members_fit_their_quota_without_a_conversion(snapshot: pathlib.Path) -> None:
    cluster = Cluster("martlet", 2, [STEADY, f"--quota-backend-bytes={8 << 20}"])
    for member in cluster.members:
        stores.martletutl("snapshot", "restore", snapshot, *stores.founding(member))
        assert damage.store(member).stat().st_size < 4 << 20
    with cluster:
        for member in cluster.members:
            etcdctl(member, "put", "k", "later")
            assert formats(member) == (4, 8) and not damage.logged(member, CONVERSION)


@pytest.mark.release
@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_the_last_release_runs_a_member_that_this_one_has_restored(is_encrypted: bool, snapshot: pathlib.Path,
                                                                   tmp_path: pathlib.Path) -> None:
    (tmp_path / "key").write_text("5a" * 32)
    flags = [f"--encryption-key-file={tmp_path}/key"] if is_encrypted else []
    cluster = Cluster("martlet", 2, [STEADY, *flags])
    for member in cluster.members:
        stores.martletutl("snapshot", "restore", snapshot, *stores.founding(member), *flags)
    old = run_release(cluster.members[0])
    with cluster:
        etcdctl(old, "put", "l", "later")
        for member in cluster.members:
            assert etcdctl(member, "get", "k", "m").stdout == "k\nsaved\nl\nlater\n"
            assert formats(member) == (4, 8) and not damage.logged(member, CONVERSION)
