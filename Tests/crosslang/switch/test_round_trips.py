"""The switch from etcd and back, by the guide's commands, while Go clients write, watch and hold locks."""

import re
import time

import pytest
from certificates import openssl
from cluster_load import eventually
from support.switching import BACK, FORWARD, SwitchedCluster

pytestmark = pytest.mark.exhaustive


# A lease of ten seconds needs an idle machine.
@pytest.mark.parametrize(("rounds", "ttl"), [(1, "120s"), pytest.param(10, "10s", marks=pytest.mark.long)])
def test_round_trips(rounds, ttl):
    with SwitchedCluster() as cluster:
        cluster.enable_authentication()
        with cluster.clients(ttl) as pause:
            for headings in [FORWARD, *[(BACK,), FORWARD] * rounds]:
                cluster.follow(*headings)
                print(f"{headings[-1]}: writes paused for {pause():.1f} s")


@pytest.mark.exhaustive
def test_members_that_stop_one_after_another_lose_nothing():
    with SwitchedCluster() as cluster:
        cluster.enable_authentication()
        cluster.follow(*FORWARD)
        with cluster.clients("120s") as pause:
            first, second, third = cluster.old
            first.stop()
            pause()
            second.stop()
            time.sleep(0.5)
            third.stop()
            warnings = [cluster.shell(member, "martletutl snapshot save own.db --data-dir data 2>&1") for member in cluster.old]
            assert "may lack acknowledged writes" in warnings[0] and "(b, c)" in warnings[0]
            ends = [[*map(int, re.search(r"term (\d+), index (\d+)", text).groups())] for text in warnings]
            assert ends[0] < max(ends)
            # The dry run needs a running cluster.
            cluster.follow(BACK, first=2)


@pytest.mark.parametrize("tokens", ["simple", "jwt"])
@pytest.mark.parametrize("rounds", [pytest.param(1, marks=pytest.mark.exhaustive), pytest.param(10, marks=pytest.mark.long)])
def test_round_trips_with_a_log_directory_a_learner_and_an_absent_member(tmp_path, tokens, rounds):
    openssl("genrsa", "-out", "key", "2048", cwd=tmp_path)
    cluster = SwitchedCluster(flags=(f"--auth-token=jwt,priv-key={tmp_path}/key,sign-method=RS256,ttl=1h",) * (tokens == "jwt"))
    for member in cluster.old:
        member.flags.append(f"--wal-dir={member.directory}/wal")
    with cluster:
        cluster.enable_authentication()
        learner = cluster.add_learner()
        learner.flags.append(f"--wal-dir={learner.directory}/wal")
        cluster.run("etcd", [learner])
        with cluster.clients("120s") as pause:
            for number in range(rounds):
                cluster.run("martlet", cluster.members)
                pause()
                absent = cluster.old[number % 3]
                present = [member for member in cluster.members if member is not absent]
                absent.kill()
                pause()
                for member in present:
                    member.kill()
                for member in present:
                    assert "saved" in cluster.to_etcd(member, "save")
                for member in present:
                    assert "can start" in cluster.to_etcd(member, "restore", f"--absent={absent.name}")
                cluster.run("etcd", present)
                cluster.run("martlet", [absent], wait=False)
                pause()
                absent.kill()
                if number % 2 == 0:
                    (absent.data / "member/db/store.mdb").write_bytes(b"damaged")
                assert "can start" in cluster.to_etcd(absent, "restore", f"--absent={absent.name}")
                cluster.run("etcd", [absent])
                for member in cluster.old:
                    eventually("the comparison", lambda member=member: "etcd has all" in cluster.to_etcd(member, "verify"))
                assert f"{learner.old_url}, true" in cluster.shell(absent, "etcdctl member list")
                pause()


@pytest.mark.exhaustive
@pytest.mark.parametrize("release", ["3.4", "3.5"])
def test_a_cluster_that_is_compacted_at_its_revision(release):
    with SwitchedCluster("plain", release=release) as cluster:
        cluster.shell(cluster.old[0], "etcdctl put a 1; etcdctl put a 2; etcdctl put b 1; etcdctl del b; etcdctl compaction 5 --physical")
        for member in cluster.old:
            cluster.shell(member, "etcdctl get a")
        cluster.follow(*FORWARD, BACK)
        cluster.run("etcd", cluster.old)
        assert cluster.shell(cluster.old[0], "etcdctl get a") == "a\n2\n"
