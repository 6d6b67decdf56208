"""A change that needs the store's file while a failed write has left it unreadable."""

import pathlib
import subprocess

import damage
import pytest
from cluster_load import eventually
from harness import Member
from member_tools import tool
from support.fixtures import api  # noqa: F401


@pytest.mark.long
def test_a_compaction_and_a_change_do_not_deadlock(api, tmp_path):  # noqa: F811
    """The change waits for the file with the store's lock, which the compaction needs to prune the times of revisions."""
    library, switch = tmp_path / "failing_header.so", tmp_path / "switch"
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library,
                    pathlib.Path(__file__).with_name("failing_header.c")], check=True)
    member = Member("martlet")
    command = member.command()
    member.command = lambda: [*command, "--unsafe-no-fsync"]
    with member, api.patient(member) as channel:
        kv = api.grpc.KVStub(channel)
        kv.Put(api.pb.PutRequest(key=b"read", value=b"1"), timeout=60)
        # Enough different times to fill a record, which the compaction then rewrites.
        subprocess.run([tool("martlet-bench"), "put", f"--endpoints={member.endpoint}", "--total=10000", "--rate=700"],
                       check=True, capture_output=True)
        revision = kv.Put(api.pb.PutRequest(key=b"last"), timeout=60).header.revision
        assert member.stop() == 0
        member.command = lambda: ["env", f"LD_PRELOAD={library}", f"FAILING_HEADER_SWITCH={switch}", *command]
        member.start()
        switch.touch()
        compaction = kv.Compact.future(api.pb.CompactionRequest(revision=revision, physical=True), timeout=120)
        reads = api.pb.TxnRequest(
            compare=[api.pb.Compare(result=0, target=3, key=b"read", value=b"1")],
            failure=[api.pb.RequestOp(request_delete_range=api.pb.DeleteRangeRequest(key=b"read"))])

        def has_compacted() -> bool:
            assert kv.Txn(reads, timeout=10).succeeded
            return compaction.done() and damage.logged(member, "finished scheduled compaction")
        eventually("the compaction", has_compacted, seconds=60, pause=0.02)
        assert damage.logged(member, "Input/output error")
        switch.unlink()
        kv.Put(api.pb.PutRequest(key=b"after"), timeout=60)
