"""While authentication is disabled, changes of users and roles fail no read."""

import concurrent.futures

import pytest
from harness import STEADY, Cluster
from support.fixtures import api  # noqa: F401

pytestmark = pytest.mark.exhaustive


def test_reads_in_flight_while_roles_change(api):  # noqa: F811
    patience = {"timeout": 60, "wait_for_ready": True}
    with (Cluster("martlet", flags=[STEADY]) as cluster, api.patient(cluster.members[0]) as channel,
          concurrent.futures.ThreadPoolExecutor() as pool):
        kv, auth, pb = api.grpc.KVStub(channel), api.grpc.AuthStub(channel), api.pb
        # The long response comes from the reader pool, and the short one from the event loop.
        values = {b"short": b"v", b"long": b"v" * 1_000_000}
        for key, value in values.items():
            kv.Put(pb.PutRequest(key=key, value=value), **patience)
        changes = pool.submit(
            lambda: [auth.RoleAdd(pb.AuthRoleAddRequest(name=f"r{number}"), **patience) for number in range(200)])
        while not changes.done():
            reads = [(kv.Range.future(pb.RangeRequest(key=key), **patience), value) for key, value in values.items()]
            assert all(read.result().kvs[0].value == value for read, value in reads)
        changes.result()
