"""`member can-stop`, and the verdict of `status` during a replacement."""

import concurrent.futures
import json

import pytest
from harness import Cluster
from managed import ManagedCluster
from member_tools import fail, martletctl, succeed
from support import failing_calls
from support.status import Operator

pytestmark = pytest.mark.slow


def test_only_the_quorum_decides():
    with Cluster("martlet") as cluster:
        first, _, third = cluster.members
        succeed(first, "put", "full/1", "v")
        succeed(first, "limit", "set", "--prefix=full/", "--keys=1")
        Operator(first).wait_for_code("limit-nearly-reached")
        assert martletctl(first, "member", "can-stop", "m2", "--wait=1m").stdout == "Safe: m1 and m3 keep a quorum without m2\n"
        fail(first, 'no member is named "m4"', "member", "can-stop", "m4")

        third.stop()
        done = martletctl(first, "member", "can-stop", "m2", "-w=json", check=False)
        assert done.returncode == 1 and json.loads(done.stdout)["safe"] is False, done
        martletctl(first, "member", "can-stop", "m3", "--wait=1m")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(martletctl, first, "member", "can-stop", "m2", "--wait=1m")
            assert not concurrent.futures.wait([waiting], timeout=1).done
            third.start()
            assert waiting.result().stdout.startswith("Safe")


def test_a_replacement_is_not_healthy_until_the_successor_votes():
    with ManagedCluster(3) as cluster:
        first, _, lost = cluster.members
        lost.kill()
        token = cluster.eventually("member", "replace", lost.name, at=first).strip()
        done = cluster.ctl("status", "--wait=1s", at=first, check=False)
        assert done.returncode == 1 and "the successor of a removed member does not vote yet" in done.stdout, done
        assert cluster.ctl("member", "can-stop", first.name, at=first, check=False).returncode == 1
        cluster.member(lost.name, token).start()
        assert "3 of 3" in cluster.ctl("status", "--wait=1m", at=first).stdout
        cluster.ctl("member", "can-stop", first.name, "--wait=1m", at=first)


def test_an_idle_follower_whose_xfs_has_shut_down_cannot_be_counted_on(tmp_path):
    cluster = Cluster("martlet")
    first, _, third = cluster.members
    failing_calls.apply(third, SHUT_DOWN=tmp_path / "mark")
    with cluster:
        Operator(first).wait_until_healthy()
        (tmp_path / "mark").touch()
        Operator(first).wait_for_problem("m3 cannot write to its disk")
        assert martletctl(first, "member", "can-stop", "m2", check=False).returncode == 1
        (tmp_path / "mark").unlink()
        Operator(first).wait_until_healthy()
