"""The stored index of a large store: its creation, starts that use it, its damage, and the progress of long operations."""

import os
import pathlib
import re

import damage
import pytest
from cluster_load import API, change_members, check_equal_stores, eventually
from harness import STEADY, Member
from support import fixtures
from support.status import Operator

pytestmark = pytest.mark.exhaustive

api = fixtures.api

# The values compress well, and together exceed the 64 MiB from which a store gets an index.
KEYS, VALUE_BYTES = 3000, 30_000
ALL_KEYS = {"key": b"\0", "range_end": b"\0"}


def write(api: API, member: Member, keys: range, value_bytes: int = VALUE_BYTES, lease: int = 0) -> None:
    with api.patient(member) as channel:
        for start in range(0, len(keys), 10):
            api.grpc.KVStub(channel).Txn(api.pb.TxnRequest(success=[
                api.pb.RequestOp(request_put=api.pb.PutRequest(
                    key=b"key/%d/%s" % (number, os.urandom(8).hex().encode()),
                    value=(b"%d" % number).ljust(value_bytes), lease=lease))
                for number in keys[start:start + 10]]), timeout=60)


def state(api: API, member: Member) -> tuple:
    with api.patient(member) as channel:
        keys = api.grpc.KVStub(channel).Range(api.pb.RangeRequest(**ALL_KEYS, keys_only=True), timeout=60)
        return list(keys.kvs), api.grpc.MaintenanceStub(channel).HashKV(api.pb.HashKVRequest(), timeout=60).hash


def wait_for_log(member: Member, text: str, offset: int = 0) -> None:
    eventually(text, lambda: damage.logged(member, text, offset), seconds=120, pause=0.005)


def overwrite(path: pathlib.Path, find) -> None:
    """Changes the bytes at the offsets that `find` returns for the file's content."""
    with open(path, "r+b") as file:
        offsets = find(file.read())
        assert offsets
        for offset in offsets:
            file.seek(offset)
            file.write(b"damage")


def index_blocks(content: bytes) -> list[int]:
    """Offsets within the blocks that have pages of their own. No value is large enough for that."""
    return [page + 100 for page in range(0, len(content), damage.PAGE)
            if content[page + 10:page + 12] == b"\x04\0" and content[page + 16] == 2]


def test_the_life_of_an_index(api):
    with Member("martlet", [STEADY]) as member:
        with api.patient(member) as channel:
            lease = api.grpc.LeaseStub(channel).LeaseGrant(api.pb.LeaseGrantRequest(TTL=3600), timeout=60).ID
        write(api, member, range(100), lease=lease)
        write(api, member, range(100, KEYS))
        expected = state(api, member)
        assert restarts_from_index(member) and state(api, member) == expected

        assert member.stop() == 0
        overwrite(damage.store(member), index_blocks)
        offset = os.path.getsize(member.log_path)
        member.start()
        assert state(api, member) == expected
        wait_for_log(member, "index is damaged", offset)
        wait_for_log(member, "converted the store", offset)
        assert restarts_from_index(member) and not damage.repairs(member)

        with api.patient(member) as channel:
            api.grpc.LeaseStub(channel).LeaseRevoke(api.pb.LeaseRevokeRequest(ID=lease), timeout=60)
        assert state(api, member)[0] == [pair for pair in expected[0] if not pair.lease]

        joiner = Member("martlet", [STEADY, "--initial-cluster-state=existing"], name="joiner")
        joiner.initial_cluster = f"{member.name}={member.peer_url},joiner={joiner.peer_url}"
        change_members(member, "add", "joiner", f"--peer-urls={joiner.peer_url}")
        with joiner:
            check_equal_stores(api, [member, joiner])
            assert damage.logged(joiner, "received and saved database snapshot")
            assert restarts_from_index(joiner) and not damage.logged(joiner, "indexed the store")


def test_a_single_member_does_not_start_again_with_known_damage(api):
    value = os.urandom(300)
    with Member("martlet") as member:
        with api.patient(member) as channel:
            api.grpc.KVStub(channel).Put(api.pb.PutRequest(key=b"victim", value=value), timeout=60)
        write(api, member, range(KEYS))
        assert member.stop() == 0
        member.start()
        eventually("a start from the index", lambda: restarts_from_index(member), seconds=120, pause=0.5)
        assert member.stop() == 0
        overwrite(damage.store(member), lambda content: [found.start() for found in re.finditer(re.escape(value), content)])

        member.start()
        assert Operator(member).run("martletctl scrub").returncode == 1
        assert member.process.wait(60) == 1
        assert member.start(wait=False).process.wait(60) == 1
        assert "wrong checksum" in member.log().splitlines()[-1]


def restarts_from_index(member: Member) -> bool:
    member.kill()
    member.start()
    return damage.logged(member, "opened the data directory")[-1]["read"] == "index"


def test_status_shows_the_progress_of_a_scrub(api):
    with Member("martlet", ["--scrub-interval=1s"]) as member:
        # A background scrub reads 50 MB of values a second.
        write(api, member, range(5000), value_bytes=100_000)
        operator = Operator(member)

        def scrub() -> dict | None:
            report = operator.status()
            assert report["health"] == "healthy"
            return next((operation for operation in report["members"][0]["report"]["operations"]
                         if operation["kind"] == "scrub" and 0 < operation["percent"] < 100), None)

        assert eventually("a scrub in progress", scrub, seconds=120, pause=0.3)["seconds"] >= 5
        eventually("its line", lambda: f"{member.name}: scrub, " in operator.run("martletctl status").stdout,
                   seconds=120, pause=0.3)
