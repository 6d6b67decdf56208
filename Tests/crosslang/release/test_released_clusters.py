"""The stopped clusters in Tests/released, whose members have stopped at different indexes, start with this release."""

import contextlib
import fcntl
import json
import pathlib

import damage
import pytest
from cluster_load import eventually
from harness import ROOT, STEADY, Member, etcdctl
from support.archives import extract
from support.sessions import http
from support.status import Operator
from support.stopped_clusters import QUOTA, V2_LOGIN, FixedMember, call, log_in, pairs

pytestmark = pytest.mark.slow

ARCHIVES = sorted((ROOT / "Tests/released").glob("*/cluster*.tar.gz"))
ROOT_LOGIN, READER_LOGIN = "--user=root:rootpw", "--user=ann:annpw"
SHORT_LOG = ["--snapshot-count=5", "--snapshot-catchup-entries=1"]


def refusal(member: Member, *words: str) -> str:
    return etcdctl(member, *words, check=False).stderr


def check_data(member: Member, expected: dict) -> None:
    token = eventually("a login", lambda: log_in(member))
    assert pairs(member, token, revision=expected["revision"]) == expected["pairs"]
    assert pairs(member, token, revision=expected["compacted"]) == expected["compacted_pairs"]
    assert "has been compacted" in refusal(member, ROOT_LOGIN, "get", "k1", f"--rev={expected['compacted'] - 1}")
    assert call(member, "lease/leases", token)["leases"] == [{"ID": "1"}]
    assert "attached keys([leased])" in etcdctl(member, ROOT_LOGIN, "lease", "timetolive", "1", "--keys").stdout
    assert call(member, "auth/user/list", token)["users"] == ["ann", "root"]
    assert etcdctl(member, READER_LOGIN, "get", "k1").stdout == "k1\nthird 1 \n"
    assert "permission denied" in refusal(member, READER_LOGIN, "put", "k1", "v")
    if expected["v2"]:
        assert http(member, "GET", "/v2/keys/dir?sorted=true", None, V2_LOGIN)["node"] == expected["v2"]
    if expected["has_limit"]:
        assert "allows 1 key" in refusal(member, ROOT_LOGIN, "put", "limited/2", "v")
    if expected["has_setting"]:
        eventually("the setting", lambda: int(call(member, "maintenance/status", token)["dbSizeQuota"]) == QUOTA)


def wait_until_current(member: Member, level: int) -> None:
    def versions() -> tuple[float, float]:
        metrics = damage.metrics(member)
        return metrics["martlet_feature_level"], metrics["martlet_store_format"]
    eventually(f"level {level} and format 4 at {member.name}", lambda: versions() == (level, 4))


@pytest.mark.parametrize(("absent", "flags"), [
    pytest.param("m3", [], id="the one behind returns"),
    pytest.param("m3", SHORT_LOG, id="the one behind needs a snapshot", marks=pytest.mark.exhaustive),
    pytest.param("m1", [], id="the leader returns", marks=pytest.mark.exhaustive)])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda path: path.parent.name + path.name[len("cluster"):-len(".tar.gz")])
def test_two_members_start_and_the_third_returns(archive: pathlib.Path, absent, flags, tmp_path):
    extract(archive, tmp_path)
    expected = json.loads((tmp_path / "expected.json").read_text())
    members = [FixedMember(tmp_path, expected["network"], number, [STEADY, *flags]) for number in (1, 2, 3)]
    late, = (member for member in members if member.name == absent)
    early = [member for member in members if member is not late]
    with contextlib.ExitStack() as stack:
        # The cases of one archive share its addresses.
        fcntl.flock(stack.enter_context(archive.open()), fcntl.LOCK_EX)
        for member in early:
            stack.callback(member.start(wait=False).close)
        for member in early:
            member.wait_until_healthy()
            check_data(member, expected)
            etcdctl(member, ROOT_LOGIN, "put", f"after/{member.name}", "v")
            wait_until_current(member, 8)

        stack.callback(late.close)
        check_data(late.start(), expected)
        wait_until_current(late, 9)
        assert bool(damage.logged(late, "applied snapshot")) == (flags == SHORT_LOG)
        assert etcdctl(late, ROOT_LOGIN, "get", "--prefix", "after/", "--keys-only").stdout.split() == [
            f"after/{member.name}" for member in early]
        etcdctl(late, ROOT_LOGIN, "lease", "revoke", "1")
        hashes = set()
        for member in members:
            assert etcdctl(member, ROOT_LOGIN, "get", "leased").stdout == ""
            hashes.add(call(member, "maintenance/hashkv", log_in(member))["hash"])
        assert len(hashes) == 1
        Operator(members, ROOT_LOGIN).wait_until_healthy()
        assert etcdctl(late, ROOT_LOGIN, "alarm", "list").stdout == ""
        assert not any(map(damage.repairs, members)), "a repair would hide wrong data"
