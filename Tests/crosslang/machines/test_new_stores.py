"""A new store begins in the newest format that its cluster allows."""

import os
import pathlib

import backups
import damage
import pytest
import stores
from cluster_load import API, eventually
from harness import STEADY, Cluster, Member, etcdctl
from support import fixtures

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


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.exhaustive)])
def test_a_restart_after_a_fast_load_uses_the_index(api: API, size: int, tmp_path: pathlib.Path) -> None:
    with Cluster("martlet", size, [STEADY]) as cluster:
        member = cluster.members[0]
        if size > 1:
            eventually("the conversion of the empty store", lambda: formats(member) == (4, 8))
        load(api, member, LARGE)
        flush(member, tmp_path / "snapshot")
        member.kill()
        member.start()
        assert formats(member) == (4, 8) and backups.revision(member) > LARGE
        assert len(damage.logged(member, CONVERSION)) == (0 if size == 1 else 1)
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
@pytest.mark.parametrize(("level", "expected"), [(8, 4), (7, 2)])
def test_the_take_over_of_a_single_member(level: int, expected: int, tmp_path: pathlib.Path) -> None:
    with Member("etcd", data_dir=str(tmp_path)) as etcd:
        etcdctl(etcd, "put", "k", "saved")
        etcd.stop()
    with Member("martlet", [f"--max-feature-level={level}"], str(tmp_path)) as member:
        assert etcdctl(member, "get", "k").stdout == "k\nsaved\n"
        assert formats(member) == (expected, level) and not damage.logged(member, CONVERSION)


def test_several_restored_members_fit_their_quota_without_a_conversion(snapshot: pathlib.Path) -> None:
    cluster = Cluster("martlet", 2, [STEADY, f"--quota-backend-bytes={8 << 20}", "--max-feature-level=7"])
    for member in cluster.members:
        stores.martletutl("snapshot", "restore", snapshot, *stores.founding(member))
        assert damage.store(member).stat().st_size < 4 << 20
    with cluster:
        for member in cluster.members:
            etcdctl(member, "put", "k", "later")
            assert formats(member)[0] == 2 and not damage.logged(member, CONVERSION)


@pytest.mark.release("0.4.0")
@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("is_restored", [False, True])
def test_a_held_member_can_be_downgraded(is_restored: bool, is_encrypted: bool, snapshot: pathlib.Path,
                                         tmp_path: pathlib.Path) -> None:
    (tmp_path / "key").write_text("5a" * 32)
    flags = [f"--encryption-key-file={tmp_path}/key"] if is_encrypted else []
    member = Member("martlet", [*flags, "--max-feature-level=7"], str(tmp_path))
    if is_restored:
        stores.martletutl("snapshot", "restore", snapshot, *stores.founding(member), *flags)
    with member:
        etcdctl(member, "put", "l", "later")
        assert formats(member) == (2, 7) and not damage.logged(member, CONVERSION)
        assert member.stop() == 0
        link = damage.folder(member) / "snap/db"
        assert link.samefile(damage.store(member)) and (b"later" in link.read_bytes()) != is_encrypted
        link.unlink()
        command = [f"{os.environ['MARTLET_0_4_0_BIN_DIR']}/martlet", *member.command()[1:]]
        member.command = lambda: command  # type: ignore[method-assign]
        assert etcdctl(member.start(), "get", "k", "m").stdout == "k\nsaved\n" * is_restored + "l\nlater\n"
