"""The Swift client and martletctl behind proxies: on a quiet cluster, with busy threads, and while a member stays out."""

import contextlib
import json
import math
import os
import pathlib
import subprocess
import time

import pytest
from cluster_load import eventually
from harness import Member, etcdctl
from member_tools import tool
from support import fixtures
from swift_client.administrator import PASSWORD
from swift_client.convergence import RECOVERY_SECONDS
from swift_client.history import DATA, LOCK, PERMANENT, SERVICE
from swift_client.outages import outage, seconds_to_recover, site, start_probe
from swift_client.surroundings import FROM_GUIDE, IDLE_SECONDS, KINDS, Proxy, issue_certificates
from swift_client.worker import Worker

api = fixtures.api
pytestmark = [pytest.mark.root, pytest.mark.tools]
LARGE = 1_000_000


def received_bytes(worker: Worker) -> int:
    """From the members, by the worker or its proxy."""
    devices = [line.split(":") for line in pathlib.Path(f"/proc/{worker.process.pid}/net/dev").read_text().splitlines()[2:]]
    return sum(int(counters.split()[0]) for name, counters in devices if name.strip() != "lo")


def cases(every: list, in_gate: list) -> list:
    return [pytest.param(*case, marks=[] if case in in_gate else [pytest.mark.exhaustive]) for case in every]


@pytest.mark.parametrize(("surroundings", "condition"), cases(
    [(kind, condition) for kind in KINDS for condition in ("quiet", "busy")],
    [("nginx", "quiet"), ("grpc-proxy", "quiet")]))
def test_nothing_is_lost_or_reloaded_without_a_fault(api, tmp_path, surroundings, condition):
    ttl = IDLE_SECONDS + 1
    with site(api, tmp_path, surroundings) as (cluster, administrator):
        # The cache's reads of this value stand out in the traffic.
        administrator.call("KV/Put", administrator.pb.PutRequest(key=f"{DATA}/large".encode(), value=b"1".ljust(LARGE)))
        worker = cluster.start_worker(0, {"TTL": str(ttl)})
        worker.send(f"lock {LOCK} 3600", f"campaign {PERMANENT} 3600", f"register {SERVICE}", f"watch {DATA}/")

        def leased() -> list:
            return [(kv.key, kv.create_revision) for kv in administrator.read("app").kvs if kv.lease]

        worker.wait_for("fenced", 2)
        eventually("the registration", lambda: len(leased()) == 3)
        before = leased()
        worker.send(f"undisturbed-cache {DATA}/")
        worker.wait_for("cached")
        if condition == "busy":
            # One processor is left to other tests.
            for thread in os.listdir(f"/proc/{worker.process.pid}/task"):
                with contextlib.suppress(ProcessLookupError):
                    os.sched_setaffinity(int(thread), [min(os.sched_getaffinity(0))])
            worker.send(f"busy {ttl + 2}")
            worker.wait_for("idle")
        time.sleep(ttl + 2 if condition == "quiet" else 1)
        assert not worker.reports("failed", "interrupted", "cancelled")[:1]
        assert leased() == before
        assert received_bytes(worker) // LARGE == 1
        administrator.call("KV/Put", administrator.pb.PutRequest(key=f"{DATA}/a".encode(), value=b"1"))
        assert worker.wait_for("watch", 2).fields[-1] == f"{DATA}/a=1"


# etcd's proxy keeps its own watches at a member that is out, and its clients cannot see that.
@pytest.mark.parametrize(("surroundings", "fault"), cases(
    [(kind, fault) for kind in (*KINDS, *FROM_GUIDE, "grpc-proxy to haproxy-tcp", "grpc-proxy to nginx-guide")
     if kind != "etcd-proxy" for fault in ("without peers", "hung")],
    [("name", "hung"), ("haproxy-guide", "hung"), ("nginx-guide", "without peers")]))
def test_a_client_leaves_a_member_that_stays_out(api, tmp_path, surroundings, fault):
    with site(api, tmp_path, surroundings) as (cluster, administrator):
        worker = start_probe(cluster.start_worker(0, {"TTL": "15"}))
        # One of them is the client's.
        for index in range(3):
            with outage(cluster, fault, index):
                assert seconds_to_recover(administrator, [worker], RECOVERY_SECONDS) != [math.inf]
        assert not worker.reports("lost", "failed")


@pytest.mark.parametrize("kind", ["nginx", pytest.param("haproxy-h2", marks=pytest.mark.exhaustive)])
def test_watch_and_make_mirror_outlast_idle_streams_compactions_and_reloads(tmp_path, kind):
    issue_certificates(tmp_path, [])
    with Member("martlet") as member, contextlib.ExitStack() as stack:
        proxy = stack.enter_context(contextlib.closing(Proxy(kind, [member.endpoint], tmp_path, False)))
        output = stack.enter_context((tmp_path / "output").open("w"))
        for words in (["watch", "from/k", "--rev=1"], ["make-mirror", "--prefix=from/", "--dest-prefix=to/", member.endpoint]):
            command = [tool("martletctl"), f"--endpoints={proxy.url}", f"--cacert={tmp_path}/ca.pem", *words]
            stack.callback(stack.enter_context(subprocess.Popen(command, stdout=output, env={})).kill)

        def arrives(value: str) -> None:
            etcdctl(member, "put", "from/k", value)
            eventually(value, lambda: value in (tmp_path / "output").read_text() and value in etcdctl(member, "get", "to/k").stdout)

        arrives("at first")
        time.sleep(IDLE_SECONDS + 1)
        arrives("after the silence")
        for _ in range(3):
            revision = json.loads(etcdctl(member, "put", "other", "v", "-w", "json").stdout)["header"]["revision"]
        # Heartbeats take the quiet watches past the compaction.
        time.sleep(2 * IDLE_SECONDS)
        etcdctl(member, "compaction", str(revision))
        proxy.reload()
        time.sleep(2)
        arrives("after the reload")
        member.kill()
        member.start()
        arrives("after the restart")


def test_setting_the_same_password_rejects_no_login(api, tmp_path):
    with site(api, tmp_path, "direct") as (_, administrator):
        pb, stub = administrator.pb, api.grpc.AuthStub(administrator.channels[0])
        for _ in range(20):
            change = stub.UserChangePassword.future(
                pb.AuthUserChangePasswordRequest(name="app", password=PASSWORD), metadata=administrator.log_in(60))
            logins = [stub.Authenticate.future(pb.AuthenticateRequest(name="app", password=PASSWORD)) for _ in range(4)]
            change.result()
            assert not [login for login in logins if "authentication failed" in login.details()]
