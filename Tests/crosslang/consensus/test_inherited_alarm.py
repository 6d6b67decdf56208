"""The alarm NOSPACE of an etcd whose directory Martlet has taken over."""

import os
import time

import grpc
import pytest
from semantics import Server, wait_until
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

QUOTA_BYTES = 8 << 20


def alarms(server) -> list[int]:
    return [alarm.alarm for alarm in server.maintenance.Alarm(server.pb.AlarmRequest()).alarms]


@pytest.mark.etcd
@pytest.mark.parametrize("way, kill", [("status", False), ("compact", True), ("defrag", False)])
def test_an_inherited_alarm_clears(stubs, way, kill):
    """By the first step that `status` prints, or by etcd's procedure; neither needs a disarm."""
    with Server("etcd", [f"--quota-backend-bytes={QUOTA_BYTES}"], release="3.5") as server:
        with pytest.raises(grpc.RpcError, match="database space exceeded"):
            for _ in range(1000):
                revision = server.put(b"key", os.urandom(200_000)).header.revision
        wait_until(lambda: alarms(server), "etcd raises its alarm")
        if way == "defrag":
            server.compact(revision, physical=True)
        server.kind = "martlet"
        server.restart(kill=kill, healthy=False)
        assert alarms(server) == [1]
        if way == "status":
            remedy(server, "NOSPACE", {"Discard the history": Step.run})
        else:
            Operator(server).wait_for_problem("NOSPACE")
            if way == "compact":
                server.compact(revision, physical=True)
            server.maintenance.Defragment(server.pb.DefragmentRequest())
            Operator(server).wait_until_healthy()
        assert not alarms(server)
        server.put(b"key", b"again")


def test_an_alarm_that_a_client_raises_stays(stubs):
    with Server("martlet") as server:
        own = server.put(b"key").header.member_id
        time.sleep(1)
        server.maintenance.Alarm(server.pb.AlarmRequest(action=1, memberID=own, alarm=1))
        server.compact(server.revision(), physical=True)
        server.maintenance.Defragment(server.pb.DefragmentRequest())
        time.sleep(1.5)
        assert alarms(server) == [1]
        remedy(server, "NOSPACE", {"disarm": Step.run})
