"""A member in a cgroup of 128 MiB survives an outage of the backup's target."""

import concurrent.futures
import contextlib
import os
import pathlib
from collections.abc import Iterator

import pytest
from backups import restore, wait_for_backup
from cluster_load import eventually
from harness import STEADY, Cluster, Member, free_port
from member_tools import succeed, wait_for_log
from support.fixtures import api  # noqa: F401
from support.memory_limit import confine, nested_group

pytestmark = [pytest.mark.exhaustive, pytest.mark.root]

VALUE_BYTES = 64 << 10


@pytest.fixture
def group() -> Iterator[pathlib.Path]:
    with nested_group() as child:
        yield child


def write(api, member: Member, mebibytes: int) -> None:  # noqa: F811
    with api.patient(member) as channel:
        kv = api.grpc.KVStub(channel)
        for number in range((mebibytes << 20) // VALUE_BYTES):
            request = api.pb.PutRequest(key=b"key%d" % (number % 20), value=os.urandom(VALUE_BYTES))
            assert eventually("a put", lambda request=request: member.process.poll() is not None
                              or kv.Put(request, timeout=10))
            assert member.process.poll() is None, f"killed after {number * VALUE_BYTES >> 20} MiB"


def test_an_outage_stops_no_member(api, group, tmp_path):  # noqa: F811
    target = tmp_path / "mount" / "backup"
    target.mkdir(parents=True)
    with confine(Member("martlet", [f"--backup-url=file://{target}"]), group) as member:
        wait_for_backup(member, target)
        away = target.parent.rename(tmp_path / "away")
        write(api, member, 140)
        member.kill()
        member.start()
        write(api, member, 20)
        succeed(member, "put", "last", "value")
        away.rename(target.parent)
        wait_for_backup(member, target)
        wait_for_log(member, "reduced to fit the memory limit")
        restored = Member("martlet")
        with contextlib.closing(restored):
            restore(restored, f"file://{target}")
            assert succeed(restored.start(), "get", "last", "--print-value-only").stdout == "value\n"


def test_a_log_and_a_buffer_that_exceed_the_limit(api, group, monkeypatch):  # noqa: F811
    """The member has kept the entries while it had more memory. Nothing listens at its S3 endpoint."""
    for name, value in {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{free_port()}", "AWS_REGION": "us-east-1",
                        "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}.items():
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("AWS_ENDPOINT_URL_S3", raising=False)
    with Member("martlet", ["--backup-url=s3://bucket/prefix", f"--backup-buffer-bytes={1 << 30}"]) as member:
        write(api, member, 140)
        succeed(member, "put", "last", "value")
        member.kill()
        confine(member, group).start()
        wait_for_log(member, "--backup-buffer-bytes is reduced")
        write(api, member, 40)
        assert succeed(member, "get", "last", "--print-value-only").stdout == "value\n"


@pytest.mark.long
def test_a_cluster_with_concurrent_writers(api, tmp_path):  # noqa: F811
    target = tmp_path / "mount" / "backup"
    target.mkdir(parents=True)
    with contextlib.ExitStack() as stack:
        cluster = Cluster("martlet", flags=[f"--backup-url=file://{target}", STEADY])
        for member in cluster.members:
            confine(member, stack.enter_context(nested_group()))
        members = stack.enter_context(cluster).members
        wait_for_backup(members[0], target)
        away = target.parent.rename(tmp_path / "away")
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            list(pool.map(lambda member: write(api, member, 7), members * 8))
        away.rename(target.parent)
        wait_for_backup(members[0], target)
        print("anonymous MiB:", [member.anonymous_bytes() >> 20 for member in members])
        assert all(member.process.poll() is None for member in members)
