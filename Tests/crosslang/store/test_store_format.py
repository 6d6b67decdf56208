"""The conversion of old stores when they are opened, and the quota of a compressed store."""

import contextlib
import gzip
import json
import os
import pathlib
import subprocess

import damage
import grpc
import pytest
import stores
from cluster_load import API, check_equal_stores, eventually
from harness import ROOT, STEADY, Cluster, Member, etcdctl
from support import fixtures, unlinted
from support.archives import extract
from support.releases import run_release
from support.status import Step, remedy
from support.unlinted import fill, released

pytestmark = pytest.mark.exhaustive

api = fixtures.api
small_disk = unlinted.small_disk

CONVERTED = "converted the store to the current format"
# The last release writes store format 1 at level 1, and formats 2 and 3 at level 7.
HOLD = "--max-feature-level={}"
# Directories in Tests/released with the store formats 1 and 2.
OLD = ["15ff496", "ed468cf7"]


def unpack(archive: str, folder: pathlib.Path, *flags: str) -> Member:
    """A member that is not started yet, on a directory from Tests/released."""
    extract(ROOT / f"Tests/released/{archive}.tar.gz", folder)
    [files] = folder.glob("*/member")
    files.parent.rename(folder / "data")
    return Member("martlet", list(flags), data_dir=str(folder))


def files_of(member: Member) -> dict[pathlib.Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in damage.folder(member).rglob("*")}


def run(member: Member, *flags: str) -> subprocess.CompletedProcess[str]:
    """For a start that ends by itself."""
    return subprocess.run([*member.command(), *flags], capture_output=True, text=True, timeout=60, check=False)


def directory_format(member: Member) -> str:
    return (damage.folder(member) / "IDENTITY").read_text().splitlines()[1]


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


def upgrade(member: Member) -> None:
    """Stops a member of the last release, and lets its next start use this one."""
    assert member.stop() == 0
    member.flags = [flag for flag in member.flags if not flag.startswith(HOLD.format(""))]
    del member.command


@pytest.mark.slow
@pytest.mark.parametrize("commit", OLD)
def test_a_start_converts_released_data_once(commit, tmp_path):
    with unpack(f"{commit}/member-killed", tmp_path) as member:
        member.kill()
        member.start()
        assert len(damage.logged(member, CONVERTED)) == 1 and directory_format(member) == "format 8"
        link = damage.folder(member) / "snap/db"
        assert link.samefile(damage.store(member)) and not (damage.folder(member) / "db/conversion").exists()
        released.check_pairs(member, ROOT / "Tests/released" / commit, released.ROOT_LOGIN)


@pytest.mark.release
@pytest.mark.parametrize("commit", OLD)
def test_the_last_release_opens_a_directory_that_defrag_has_converted(commit, tmp_path):
    member = unpack(f"{commit}/member-killed", tmp_path)
    stores.martletutl("defrag", f"--data-dir={tmp_path}/data")
    assert directory_format(member) == "format 8"
    with run_release(member):
        assert damage.metrics(member)["martlet_store_format"] == 4 and not damage.logged(member, "converting")
        released.check_pairs(member, ROOT / "Tests/released" / commit, released.ROOT_LOGIN)


@pytest.mark.slow
@pytest.mark.parametrize("commit", OLD)
def test_commands_that_only_read_change_nothing(commit, tmp_path, monkeypatch):
    member = unpack(f"{commit}/member-killed", tmp_path)
    (scratch := tmp_path / "scratch").mkdir()
    monkeypatch.setenv("TMPDIR", str(scratch))
    before, source = files_of(member), f"--data-dir={tmp_path}/data"
    report = json.loads(run(member, "--check=json").stdout)
    assert report["ok"] and any("first converts it" in warning for warning in report["warnings"])
    for command in (["db", "stats", source], ["db", "keys", source], ["hashkv", source], ["log", source],
                    ["snapshot", "status", damage.store(member)], ["snapshot", "save", tmp_path / "saved", source]):
        assert stores.martletutl(*command).stdout
    assert files_of(member) == before
    # These two open the log like a start.
    stores.martletutl("recover", "--dry-run", source)
    detached, restored = Member("martlet"), Member("martlet")
    stores.martletutl("detach", f"--from={tmp_path}/data", *stores.founding(detached))
    assert damage.store(member).read_bytes() == before[damage.store(member)] and directory_format(member) != "format 8"
    assert not list(scratch.iterdir())
    stores.martletutl("snapshot", "restore", tmp_path / "saved", *stores.founding(restored))
    with gzip.open(ROOT / "Tests/released" / commit / "expected.json.gz") as file:
        expected = released.without_leases(json.load(file)["kvs"])
    for copy in (detached, restored):
        with copy:
            found = released.answer(copy, released.ROOT_LOGIN, "get", "", "--from-key")
            assert released.without_leases(found["kvs"]) == expected


@pytest.mark.slow
def test_a_wrong_key_changes_nothing(tmp_path):
    member = unpack("2b4167a6/encrypted-and-backup", tmp_path, f"--encryption-key-file={tmp_path}/other.key")
    (tmp_path / "other.key").write_text("5a" * 32)
    before = files_of(member)
    refused = run(member)
    assert refused.returncode == 1 and "other.key" in refused.stderr and "damage" not in refused.stderr
    assert stores.martletutl("defrag", f"--data-dir={tmp_path}/data", *member.flags, check=False).returncode == 1
    assert files_of(member) == before


@pytest.mark.slow
def test_a_single_member_keeps_its_damaged_old_store(tmp_path):
    member = unpack("ed468cf7/member-clean", tmp_path)
    content = damage.store(member).read_bytes()
    damaged = content.replace(b"\x0a\x06leased", b"\x0a\x06LEASED")
    assert damaged != content
    damage.store(member).write_bytes(damaged)
    for flags in (["--check"], []):
        refused = run(member, *flags)
        assert refused.returncode == 1 and "wrong checksum" in refused.stdout + refused.stderr
    assert damage.store(member).read_bytes() == damaged and directory_format(member) == "format 6"


@pytest.mark.release
def test_a_damaged_old_store_is_repaired(api):
    cluster = Cluster("martlet", flags=[STEADY, HOLD.format(7)])
    for member in cluster.members:
        run_release(member)
    with cluster:
        victim = cluster.members[0]
        etcdctl(victim, "put", "key", "a value that is damaged")
        eventually("checksums", lambda: damage.metrics(victim)["martlet_store_format"] == 2)
        for member in cluster.members:
            upgrade(member)
        damaged = damage.store(victim).read_bytes().replace(b"that is damaged", b"that is DAMAGED")
        damage.store(victim).write_bytes(damaged)
        for member in cluster.members:
            member.start(wait=False)
        eventually("the repair", lambda: damage.logged(victim, "the repair has finished"), seconds=120)
        check_equal_stores(api, cluster.members)
        assert damage.repairs(victim) == {"store": 1} and not damage.logged(victim, CONVERTED)
        assert (damage.folder(victim) / "db/damaged/store.mdb").read_bytes() == damaged


@pytest.mark.release
@pytest.mark.parametrize(("level", "old_format"), [(1, 1), (7, 3)])
def test_kills_during_the_conversion(api, level, old_format):
    with run_release(Member("martlet", [HOLD.format(level)])) as member:
        write(api, member, 20_000)
        expected = store_hash(api, member)
        eventually("the old format", lambda: damage.metrics(member)["martlet_store_format"] == old_format, seconds=120)
        upgrade(member)
        copy = damage.folder(member) / "db/conversion/store.mdb"
        original = damage.store(member).read_bytes()
        for size in (1, 4 << 20, 12 << 20):
            member.start(wait=False)

            def has_copied(size=size) -> bool:
                with contextlib.suppress(FileNotFoundError):
                    return copy.stat().st_size >= size
                return False
            eventually("the copy grows", has_copied, seconds=120, pause=0.002)
            member.kill()
            assert damage.store(member).read_bytes() == original
        assert store_hash(api, member.start()) == expected
        assert not copy.parent.exists()
        assert damage.logged(member, "opened the data directory")[-1]["read"] == "index"
        assert damage.metrics(member)["martlet_store_live_bytes"] < 20_000 * 4000 / 2


@pytest.mark.root
def test_a_start_names_the_space_that_it_lacks(small_disk, tmp_path):
    member = unpack("15ff496/member-clean", pathlib.Path(small_disk))
    member.log_name = str(tmp_path / "server.log")
    filler = fill(small_disk)
    before, reason = files_of(member), "converting the store to the current format needs about 2 MiB"
    assert [error["code"] for error in json.loads(run(member, "--check=json").stdout)["errors"]] == ["space"]
    assert reason in run(member).stderr
    assert reason in stores.martletutl("defrag", f"--data-dir={small_disk}/data", check=False).stderr
    assert files_of(member) == before
    os.remove(filler)
    with member:
        released.check_pairs(member, ROOT / "Tests/released/15ff496", released.ROOT_LOGIN)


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
