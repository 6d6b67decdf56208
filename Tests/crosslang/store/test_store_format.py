"""The conversion of a store to format 4, and the quota of a compressed store."""

import concurrent.futures
import contextlib
import os
import pathlib
import threading

import damage
import grpc
import pytest
from cluster_load import API, check_equal_stores, eventually
from harness import STEADY, Cluster, Member, etcdctl
from support import fixtures, unlinted
from support.archives import extract
from support.releases import each_released_folder
from support.status import Step, remedy
from support.unlinted import fill, released

pytestmark = pytest.mark.exhaustive

HOLD = "--max-feature-level=2"

api = fixtures.api
small_disk = unlinted.small_disk


def store_format(member: Member) -> int:
    return int(damage.metrics(member)["martlet_store_format"])


def wait_until_converted(*members: Member) -> None:
    eventually("format 4", lambda: all(store_format(member) == 4 for member in members), seconds=120)


def text(count: int) -> bytes:
    """Compresses to about a quarter."""
    return os.urandom(count // 4).hex().encode().ljust(count)


def write(api: API, member: Member, count: int, value=text, prefix: bytes = b"key") -> None:
    with api.patient(member) as channel:
        for number in range(0, count, 50):
            api.grpc.KVStub(channel).Txn(api.pb.TxnRequest(success=[
                api.pb.RequestOp(request_put=api.pb.PutRequest(
                    key=b"%s/%d" % (prefix, number + place), value=value(4000)))
                for place in range(50)]), timeout=60)


def store_hash(api: API, member: Member) -> int:
    with api.patient(member) as channel:
        return api.grpc.MaintenanceStub(channel).HashKV(api.pb.HashKVRequest(), timeout=60).hash


def release(member: Member) -> None:
    """Stops the member, and lets its next start raise the feature level."""
    assert member.stop() == 0
    member.flags = [flag for flag in member.flags if flag != HOLD]


@pytest.mark.slow
@pytest.mark.parametrize("end", [pytest.param("clean", marks=pytest.mark.exhaustive), "killed"])
@each_released_folder
def test_released_data_converts(folder, end, tmp_path):
    extract(folder / f"member-{end}.tar.gz", tmp_path)
    made, = tmp_path.iterdir()
    made.rename(tmp_path / "data")
    with Member("martlet", data_dir=str(tmp_path)) as member:
        wait_until_converted(member)
        member.kill()
        member.start()
        assert store_format(member) == 4
        released.check_pairs(member, folder, released.ROOT_LOGIN)
        released.check_lease(member, released.ROOT_LOGIN)


def test_a_cluster_converts_under_load_once_all_members_allow_it(api):
    cluster = Cluster("martlet", flags=[STEADY])
    *others, holder = cluster.members
    holder.flags.append(HOLD)
    with cluster:
        write(api, holder, 5000)
        assert {store_format(member) for member in cluster.members} == {1}
        release(holder)
        eventually("a leader", lambda: etcdctl(others[0], "put", "leader", "elected"))
        is_done = threading.Event()

        def load() -> None:
            while not is_done.is_set():
                write(api, others[0], 50, prefix=b"during")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writing = pool.submit(load)
            try:
                holder.start()
                wait_until_converted(*cluster.members)
            finally:
                is_done.set()
            writing.result()
        check_equal_stores(api, cluster.members)
        for member in cluster.members:
            eventually("the ratio", lambda m=member: damage.metrics(m)["martlet_store_compression_ratio"] < 0.5)
            assert not damage.repairs(member)


@pytest.mark.parametrize("is_indexed", [False, pytest.param(True, marks=pytest.mark.release("0.4.0"))])
def test_kills_during_the_conversion(api, is_indexed):
    member = Member("martlet", [] if is_indexed else [HOLD])
    current = member.command
    if is_indexed:
        member.command = lambda: [f"{os.environ['MARTLET_0_4_0_BIN_DIR']}/martlet", *current()[1:]]
    with member:
        write(api, member, 20_000)
        expected = store_hash(api, member)
        if is_indexed:
            eventually("the index", lambda: damage.logged(member, "indexed the store"), seconds=120)
        assert store_format(member) == (3 if is_indexed else 1)
        release(member)
        member.command = current
        offset = os.path.getsize(member.log_path)
        copy = pathlib.Path(f"{damage.store(member)}.defrag")
        for size in (1, 4 << 20, 12 << 20):
            copy.unlink(missing_ok=True)
            member.start(wait=False)

            def has_copied(size=size) -> bool:
                with contextlib.suppress(FileNotFoundError):
                    return copy.stat().st_size >= size
                return bool(damage.logged(member, "converted the store", offset))
            eventually("the copy grows", has_copied, seconds=120, pause=0.002)
            member.kill()
        member.start()
        wait_until_converted(member)
        assert store_hash(api, member) == expected
        assert not copy.exists()
        assert damage.metrics(member)["martlet_store_live_bytes"] < 20_000 * 4000 / 2
        member.kill()
        assert store_hash(api, member.start()) == expected
        assert damage.logged(member, "opened the data directory")[-1]["read"] == "index"


def test_the_conversion_waits_for_disk_space(api, small_disk, tmp_path):
    member = Member("martlet", [HOLD], data_dir=small_disk)
    member.log_name = str(tmp_path / "server.log")
    with member:
        write(api, member, 2000)
        expected = store_hash(api, member)
        release(member)
        filler = fill(small_disk)
        member.start()
        eventually("a warning", lambda: damage.logged(member, "not enough disk space to convert"))
        assert (store_format(member), store_hash(api, member)) == (1, expected)
        remedy(member, "disk", {"Free space": lambda _: os.remove(filler)})
        wait_until_converted(member)
        assert store_hash(api, member) == expected


@pytest.mark.parametrize(("value", "flags", "least", "most"), [
    (os.urandom, [], 0.7, 1.2),
    (text, [], 2, 4.5),
    (text, ["--store-compression=false"], 0.7, 1.2),
    (bytes, [], 8, 18),
], ids=["random", "text", "text without compression", "zeros"])
def test_the_quota_counts_bytes_on_disk(api, value, flags, least, most):
    quota = 16 << 20
    with Member("martlet", [f"--quota-backend-bytes={quota}", *flags]) as member:
        written = 0
        with pytest.raises(grpc.RpcError, match="database space exceeded"):
            while written < 2 * most * quota:
                write(api, member, 50, value, prefix=b"%d" % written)
                written += 50 * 4000
        assert least < written / quota < most

        def raise_quota(_) -> None:
            assert member.stop() == 0
            assert damage.store(member).stat().st_size < 1.3 * quota
            member.flags[0] = f"--quota-backend-bytes={2 * quota}"
            member.start(wait=False)
        remedy(member, "NOSPACE", {"a larger --quota-backend-bytes": raise_quota, "disarm": Step.run})
