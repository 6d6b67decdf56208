"""The store's file stays within the bound that the guide states for a quota."""

import json
import os
import pathlib
import struct
import subprocess

import damage
import grpc
import pytest
from cluster_load import API, eventually
from harness import Member
from member_tools import tool
from support.fixtures import api  # noqa: F401

pytestmark = pytest.mark.slow

LONG = os.environ.get("MARTLET_LONG") == "1"


def bound(quota: int, in_flight: int) -> int:
    """Only large values need the guide's second allowance for the writes in flight."""
    return quota + quota // 4 + (4 << 20) + in_flight


def fill(api: API, member: Member, prefix: bytes, value_bytes: int, batch: int) -> int:  # noqa: F811
    """Puts new keys until the store is full, and returns how many."""
    with api.patient(member) as channel:
        for count in range(0, 1 << 20, batch):
            puts = [api.pb.PutRequest(key=b"%s%d/%d" % (prefix, number % 3, number), value=os.urandom(value_bytes))
                    for number in range(count, count + batch)]
            try:
                api.grpc.KVStub(channel).Txn(
                    api.pb.TxnRequest(success=[api.pb.RequestOp(request_put=put) for put in puts]), timeout=60)
            except grpc.RpcError as error:
                assert "database space exceeded" in error.details(), error
                return count
    raise AssertionError("the store does not fill up")


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Sets the properties of the machine for the members that are started afterwards."""
    def change(page_bytes: int = 4096, sync_milliseconds: int = 0) -> None:
        library = tmp_path / "other_machine.so"
        subprocess.run(["clang", "-shared", "-fPIC", f"-DPAGE_BYTES={page_bytes}",
                        f"-DSYNC_MILLISECONDS={sync_milliseconds}", "-o", library,
                        pathlib.Path(__file__).with_name("other_machine.c")], check=True)
        monkeypatch.setenv("LD_PRELOAD", str(library))
    return change


def test_large_memory_pages(api, machine):  # noqa: F811
    machine(page_bytes=16384)
    quota = 8_000_000
    with Member("martlet", [f"--quota-backend-bytes={quota}"]) as member:
        count = fill(api, member, b"k", 9000, batch=4)
        assert member.stop() == 0
        content = damage.store(member).read_bytes()
    assert quota * 0.8 < count * 9000 < len(content) < quota * 1.1
    assert struct.unpack_from("<I", content, 40) == (4096,)


def test_overwrites_that_outrun_the_disk(machine):
    """Enough writes are in flight that applying waits for the flusher most of the time."""
    machine(sync_milliseconds=200)
    quota, clients, value_bytes = 16 << 20, 1000, 4096
    with Member("martlet", [f"--quota-backend-bytes={quota}", "--auto-compaction-mode=space"]) as member:
        done = subprocess.run(
            [tool("martlet-bench"), "put", f"--endpoints={member.endpoint}", "--conns=4", f"--clients={clients}",
             f"--total={200_000 if LONG else 13_000}", "--key-space-size=250", f"--val-size={value_bytes}", "--json"],
            capture_output=True, text=True, timeout=3600, check=False)
        assert json.loads(done.stdout.splitlines()[-1])["failed"] == 0, done.stdout
        # Only a defragmentation shortens the file.
        assert not damage.logged(member, "defragment")
        size = damage.store(member).stat().st_size
    print("file:", size)
    assert size <= bound(quota, clients * value_bytes)


@pytest.mark.long
def test_pages_that_deletes_leave_partly_empty(api):  # noqa: F811
    quota = 32 << 20
    with Member("martlet", [f"--quota-backend-bytes={quota}"]) as member:
        fill(api, member, b"old", 1200, batch=100)
        with api.patient(member) as channel:
            kv = api.grpc.KVStub(channel)
            deleted = kv.DeleteRange(api.pb.DeleteRangeRequest(key=b"old1", range_end=b"old3"), timeout=60)
            kv.Compact(api.pb.CompactionRequest(revision=deleted.header.revision, physical=True), timeout=60)
        member.wait_until_healthy()
        fill(api, member, b"new", 1200, batch=100)
        eventually("a smaller file", lambda: damage.store(member).stat().st_size <= bound(quota, 0), 40)
