"""The switch from etcd and back, by the guide's commands, while Go clients write, watch and hold locks."""

import re
import time

import pytest
from support.switching import BACK, FORWARD, SwitchedCluster

pytestmark = pytest.mark.slow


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
            cluster.follow(BACK)
