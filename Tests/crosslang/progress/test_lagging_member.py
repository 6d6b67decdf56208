"""A member that does not keep up sends its clients to the others, and takes them again by itself."""

import concurrent.futures
import contextlib
import json
import queue
import time
import urllib.error
import urllib.request

import grpc
import pytest
import sidecars
from cluster_load import eventually
from damage import get
from harness import Cluster, etcdctl, load
from member_tools import martletctl, wait_for_log
from support import fixtures, v2
from support.lagging import WARNING, is_lagging, is_not_executed
from support.leadership import lead
from support.load_clients import repeating
from support.releases import run_release
from support.slow_sync import FaultyDisk
from support.status import Operator
from swift_client.administrator import Administrator
from swift_client.worker import Worker

api, sync_program = fixtures.api, fixtures.sync_program
pytestmark = pytest.mark.slow

SECONDS = 60
REQUIRE_LEADER = [("hasleader", "true")]


class Scene(contextlib.ExitStack):
    """A cluster whose last member is a follower with a disk that can fail."""

    def __init__(self, api, sync_program: str):
        super().__init__()
        self.api, self.cluster = api, Cluster("martlet")
        *self.others, self.member = self.cluster.members
        self.disk = FaultyDisk(self.member, sync_program)
        self.enter_context(self.cluster)
        lead(api, self.cluster, self.others[0])
        self.channel = self.enter_context(api.channel(self.member))
        self.kv, self.leases = api.grpc.KVStub(self.channel), api.grpc.LeaseStub(self.channel)
        self.administrator = self.enter_context(contextlib.closing(Administrator(api, self.others)))

    def put(self, key: bytes, value: bytes = b"", lease: int = 0):
        return self.administrator.call("KV/Put", self.api.pb.PutRequest(key=key, value=value, lease=lease))

    def grant(self, seconds: int) -> int:
        return self.administrator.call("Lease/LeaseGrant", self.api.pb.LeaseGrantRequest(TTL=seconds)).ID

    def watch(self, key: bytes):
        requests = queue.Queue()
        requests.put(self.api.pb.WatchRequest(create_request={"key": key}))
        self.callback(requests.put, None)
        return self.api.grpc.WatchStub(self.channel).Watch(iter(requests.get, None), timeout=SECONDS)

    @contextlib.contextmanager
    def lagging(self, fault: str = "full"):
        with self.disk.being(fault):
            self.put(b"missed")
            eventually("the member lags", lambda: is_lagging(self.member))
            yield
        eventually("the member takes clients again", lambda: not is_lagging(self.member))


@pytest.fixture
def scene(api, sync_program):
    with Scene(api, sync_program) as running:
        yield running


def assert_sent_elsewhere(call) -> None:
    with pytest.raises(grpc.RpcError) as caught:
        call()
    assert is_not_executed(caught.value), caught.value


@pytest.mark.parametrize("fault", ["full", *(pytest.param(fault, marks=pytest.mark.exhaustive) for fault in ("hung", "failing"))])
def test_what_ends_and_what_continues(api, stubs, sync_program, fault):
    pb = api.pb
    health_pb, health_grpc = load(stubs, "health/v1", "health")
    with Scene(api, sync_program) as scene:
        member, kv = scene.member, scene.kv

        def health() -> str:
            response = health_grpc.HealthStub(scene.channel).Check(health_pb.HealthCheckRequest(), timeout=SECONDS)
            return response.ServingStatus.Name(response.status)

        lease = scene.grant(600)
        kv.Put(pb.PutRequest(key=b"k", value=b"old"), timeout=SECONDS)
        watch = scene.watch(b"k")
        assert next(watch).created and health() == "SERVING"
        with scene.lagging(fault):
            assert_sent_elsewhere(lambda: next(watch))
            assert_sent_elsewhere(lambda: next(scene.watch(b"k")))
            assert_sent_elsewhere(lambda: kv.Put(pb.PutRequest(key=b"refused"), timeout=SECONDS))
            assert_sent_elsewhere(lambda: kv.Range(pb.RangeRequest(key=b"k"), timeout=SECONDS))
            assert_sent_elsewhere(lambda: scene.leases.LeaseTimeToLive(pb.LeaseTimeToLiveRequest(ID=lease), timeout=SECONDS))
            stale = pb.RangeRequest(key=b"k", serializable=True)
            assert kv.Range(stale, timeout=SECONDS).kvs[0].value == b"old"
            assert_sent_elsewhere(lambda: kv.Range(stale, timeout=SECONDS, metadata=REQUIRE_LEADER))
            for listing in ("limit", "setting"):
                assert martletctl(member, "--command-timeout=2s", listing, "list", check=False).returncode != 0
            eventually("gRPC's health check fails", lambda: health() == "NOT_SERVING")
            assert [get(member, path)[0] for path in ("/health", "/readyz", "/livez")] == [503, 503, 200]
            Operator(member).wait_for_problem(f"{member.name} cannot write")
        assert WARNING in member.whole_log()
        assert kv.Range(pb.RangeRequest(key=b"refused"), timeout=SECONDS).count == 0
        assert next(scene.watch(b"k")).created
        eventually("gRPC's health check passes", lambda: health() == "SERVING")
        Operator(scene.cluster).wait_until_healthy()


def test_a_waiting_lock_does_not_block_the_next_contender(scene):
    import v3lock_pb2 as pb
    import v3lock_pb2_grpc

    healthy = v3lock_pb2_grpc.LockStub(scene.enter_context(scene.api.patient(scene.others[0])))
    held = healthy.Lock(pb.LockRequest(name=b"lock", lease=scene.grant(600)), timeout=SECONDS)
    stuck = v3lock_pb2_grpc.LockStub(scene.channel).Lock.future(pb.LockRequest(name=b"lock", lease=scene.grant(600)))
    eventually("the contender waits", lambda: scene.administrator.read("lock").count == 2)
    with scene.lagging():
        assert stuck.exception(SECONDS).code() == grpc.StatusCode.UNAVAILABLE
        healthy.Unlock(pb.UnlockRequest(key=held.key), timeout=SECONDS)
        assert healthy.Lock(pb.LockRequest(name=b"lock", lease=scene.grant(600)), timeout=SECONDS).key


def test_a_lease_that_is_renewed_there_survives(scene):
    lease, requests = scene.grant(5), queue.Queue()
    scene.put(b"leased/k", lease=lease)
    responses = scene.leases.LeaseKeepAlive(iter(requests.get, None), timeout=SECONDS)
    scene.callback(requests.put, None)
    renewal = scene.api.pb.LeaseKeepAliveRequest(ID=lease)
    with repeating(lambda: requests.put(renewal), pause=0.5), scene.lagging():
        end = time.monotonic() + 7
        while time.monotonic() < end:
            assert next(responses).TTL == 5
        assert scene.administrator.read("leased").count == 1


@pytest.mark.parametrize("fault", ["failing", pytest.param("hung", marks=pytest.mark.exhaustive)])
def test_a_waiter_that_knows_only_that_member_does_not_keep_the_lock(scene, fault):
    import v3lock_pb2 as pb
    import v3lock_pb2_grpc

    healthy = v3lock_pb2_grpc.LockStub(scene.enter_context(scene.api.patient(scene.others[0])))
    held = healthy.Lock(pb.LockRequest(name=b"lock", lease=scene.grant(600)), timeout=SECONDS)
    lease = scene.grant(5)
    # As etcd's Go client does, it queues with a key of its own, and keeps trying to renew its lease.
    scene.put(b"lock/%x" % lease, lease=lease)

    def renew() -> None:
        with contextlib.suppress(grpc.RpcError):
            next(scene.leases.LeaseKeepAlive(iter([scene.api.pb.LeaseKeepAliveRequest(ID=lease)]), timeout=SECONDS))

    with repeating(renew, pause=0.5), scene.lagging(fault):
        healthy.Unlock(pb.UnlockRequest(key=held.key), timeout=SECONDS)
        assert healthy.Lock(pb.LockRequest(name=b"lock", lease=scene.grant(600)), timeout=SECONDS).key


@contextlib.contextmanager
def json_watch(member, **headers: str):
    """Yields a function that reads the next message of a watch of `missed`."""
    body = json.dumps({"create_request": {"key": "bWlzc2Vk"}}).encode()
    with urllib.request.urlopen(urllib.request.Request(f"http://{member.endpoint}/v3/watch", body, headers), timeout=120) as stream:
        assert json.loads(stream.readline())["result"]["created"]
        yield lambda: json.loads(stream.readline())


def test_json_watches_outlast_a_delay_unless_they_require_a_leader(scene):
    with contextlib.ExitStack() as stack:
        patient = stack.enter_context(json_watch(scene.member))
        impatient = stack.enter_context(json_watch(scene.member, **{"Grpc-Metadata-hasleader": "true"}))
        with scene.lagging("hung"):
            assert "error" in impatient()
            late = stack.enter_context(json_watch(scene.member))
        assert patient()["result"]["events"] and late()["result"]["events"]


@pytest.mark.parametrize("fault", ["full", pytest.param("hung", marks=pytest.mark.exhaustive)])
def test_json_watches_end_at_a_member_that_does_not_recover(scene, fault):
    with json_watch(scene.member) as receive, scene.lagging(fault):
        assert "error" in receive()


def test_the_v2_api(scene):
    member = scene.member
    index = v2.write(member, "/k", value="old")["modifiedIndex"]
    url = f"http://{member.endpoint}/v2/keys/k?wait=true&waitIndex={index + 1}"
    with urllib.request.urlopen(url, timeout=SECONDS) as waiting, scene.lagging():
        assert "action" not in json.loads(waiting.read() or "{}")
        with pytest.raises(urllib.error.HTTPError, match="503"):
            urllib.request.urlopen(url, timeout=SECONDS)
        assert v2.ask(member, "PUT", "/k", value="refused")[0] >= 500
        assert v2.ask(member, "GET", "/k")[1]["node"]["value"] == "old"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        event = pool.submit(lambda: json.load(urllib.request.urlopen(url, timeout=SECONDS)))
        v2.write(member, "/k", value="new")
        assert event.result()["node"]["value"] == "new"


@pytest.mark.parametrize("relay", [sidecars.gateway, sidecars.proxy], ids=["gateway", "proxy"])
def test_clients_behind_a_relay_follow(scene, relay, tmp_path):
    """Each member is the first endpoint of one relay."""
    endpoints, workers = [member.endpoint for member in scene.cluster.members], []
    for number in range(3):
        sidecar = scene.enter_context(relay(*endpoints[number:], *endpoints[:number]))
        for name in "abc":
            workers.append(scene.enter_context(contextlib.closing(Worker(f"{name}{number}", [sidecar.endpoint], tmp_path))))
            workers[-1].send("probe app/probe")
            workers[-1].wait_for("put")
    assert "\netcd_debugging_mvcc_watcher_total 0\n" not in get(scene.member, "/metrics")[1]
    with scene.lagging():
        scene.put(b"app/probe", b"during")
        for worker in workers:
            eventually(f"{worker.name} gets the event", lambda worker=worker: worker.latest("event") == "during")
            worker.wait_for("put", len(worker.reports("put")) + 2)
    assert not [worker.reports("failed", "lost") for worker in workers if worker.reports("failed", "lost")]


def test_a_client_with_a_password_follows(scene):
    scene.administrator.enable_authentication()
    with scene.lagging():
        for number in range(6):
            etcdctl(scene.member, "--user=app:secret", "put", "app/k", str(number), endpoint=scene.cluster.endpoints, release="3.4")


def test_a_token_from_another_member_is_not_called_invalid(scene):
    """The member has the login in its log, and does not count as lagging yet."""
    pb = scene.api.pb
    scene.administrator.enable_authentication()
    eventually("a login here", lambda: etcdctl(scene.member, "--user=app:secret", "get", "app/k"))
    with scene.disk.being("hung"), scene.api.patient(scene.others[0]) as other:
        token = scene.api.grpc.AuthStub(other).Authenticate(pb.AuthenticateRequest(name="app", password="secret")).token
        assert_sent_elsewhere(lambda: scene.kv.Put(pb.PutRequest(key=b"app/k"), timeout=SECONDS, metadata=[("token", token)]))


def test_a_login_in_flight_is_sent_elsewhere(scene):
    scene.administrator.enable_authentication()
    request = scene.api.pb.AuthenticateRequest(name="app", password="secret")
    authentication = scene.api.grpc.AuthStub(scene.channel)
    token = eventually("a login here", lambda: authentication.Authenticate(request, timeout=SECONDS).token)
    with scene.disk.being("hung"):
        assert_sent_elsewhere(lambda: authentication.Authenticate(request, timeout=SECONDS))
        # Its users may be outdated.
        change = urllib.request.Request(f"http://{scene.member.endpoint}/config/local/log", b'{"Level":"DEBUG"}',
                                        {"Authorization": token}, method="PUT")
        with pytest.raises(urllib.error.HTTPError, match="503"):
            urllib.request.urlopen(change, timeout=SECONDS)


@pytest.mark.parametrize("fault", ["full", pytest.param("hung", marks=pytest.mark.exhaustive)])
def test_a_learner_that_lags_is_not_promoted(sync_program, fault):
    """The only voter could commit nothing more."""
    with Cluster("martlet", size=1) as cluster:
        voter, learner = cluster.members[0], cluster.joiner()
        disk = FaultyDisk(learner, sync_program)
        etcdctl(voter, "member", "add", learner.name, "--learner", f"--peer-urls={learner.peer_url}")
        learner.start(wait=False)
        for number in range(30):
            etcdctl(voter, "put", "k", str(number))
        Operator(voter).wait_until_healthy()
        promotion = ["member", "promote", cluster.id_of(learner)]
        with disk.being(fault):
            etcdctl(voter, "put", "k", "missed")
            Operator(voter).wait_for_problem("cannot write")
            wait_for_log(learner, WARNING)
            assert "in sync with leader" in etcdctl(voter, *promotion, check=False).stderr
        eventually("the promotion", lambda: etcdctl(voter, *promotion))


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_released", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_slow_leader_that_the_quorum_needs_keeps_writing(api, sync_program, is_released):
    cluster = Cluster("martlet")
    leader, follower, stopped = cluster.members
    disk = FaultyDisk(leader, sync_program)
    if is_released:
        run_release(follower)
    with cluster:
        lead(api, cluster, leader)
        stopped.stop()
        Operator(leader).wait_for_problem(stopped.name)
        with disk.being("slow"):
            for number in range(5):
                eventually("a write", lambda number=number: etcdctl(follower, "put", "k", str(number)))
            eventually("a verdict", lambda: Operator(follower).status()["health"] == "degraded")


@pytest.mark.exhaustive
def test_a_leader_whose_disk_fails_is_replaced(api, scene):
    lead(api, scene.cluster, scene.member)
    with scene.lagging("failing"):
        scene.put(b"k")
    wait_for_log(scene.member, "accepts clients again")


@pytest.mark.exhaustive
def test_a_lease_that_is_renewed_there_survives_the_leader(api, sync_program):
    """A stopping leader records the remaining TTLs, so the next renewal needs a log entry, which this member cannot apply."""
    cluster = Cluster("martlet", size=5)
    leader, member, other, *_ = cluster.members
    disk = FaultyDisk(member, sync_program)
    with cluster, api.channel(member) as channel, api.patient(other) as healthy:
        lead(api, cluster, leader)
        leases = api.grpc.LeaseStub(healthy)
        lease = leases.LeaseGrant(api.pb.LeaseGrantRequest(TTL=600), timeout=SECONDS).ID

        def renew() -> int:
            requests = iter([api.pb.LeaseKeepAliveRequest(ID=lease)])
            return next(api.grpc.LeaseStub(channel).LeaseKeepAlive(requests, timeout=SECONDS)).TTL

        with disk.being("hung"):
            etcdctl(other, "put", "k", "v")
            eventually("the member lags", lambda: is_lagging(member))
            leader.stop()
            eventually("a write", lambda: etcdctl(other, "put", "k", "v"))
            # Not after the timeout of a write, which is longer than a client's margin.
            assert_sent_elsewhere(renew)
            assert eventually("a renewal", renew) == 600
