"""Keys and their history never take a member beyond its memory limit."""

import concurrent.futures
import contextlib
import queue
import random
import signal
import time
from collections.abc import Iterator

import grpc
import pytest
from cluster_load import API, check_equal_stores, eventually, status
from harness import STEADY, Cluster, Member
from member_tools import wait_for_log
from semantics import CHANNEL_OPTIONS
from support import bulk, v2
from support.fixtures import api  # noqa: F401
from support.key_load import FLAG, FULL, MIB, Writer, churn, execute, fill
from support.leadership import lead
from support.memory_limit import SMALLER_PEER, confine, nested_group, state_limit
from support.status import Operator, Step

pytestmark = pytest.mark.slow

FLAGS = [FLAG, STEADY]
SPACE = [*FLAGS, "--auto-compaction-mode=space"]


@contextlib.contextmanager
def limited(cluster: Cluster, mebibytes: list[int | None]) -> Iterator[Cluster]:
    with contextlib.ExitStack() as stack:
        for member, limit in zip(cluster.members, mebibytes, strict=True):
            if limit:
                confine(member, stack.enter_context(nested_group(limit * MIB)))
        yield stack.enter_context(cluster)
        assert [member.process.poll() for member in cluster.members] == [None] * len(mebibytes)


def wait_until_known(others: list[Member]) -> None:
    for member in others:
        wait_for_log(member, SMALLER_PEER)


def delete_all(api: API, member: Member) -> int:  # noqa: F811
    with api.patient(member) as channel:
        kv = api.grpc.KVStub(channel)
        assert execute(kv.Range, api.pb.RangeRequest(key=b"k/", range_end=b"k0", limit=1)).count > 0
        return execute(kv.DeleteRange, api.pb.DeleteRangeRequest(key=b"k/", range_end=b"k0")).header.revision


@contextlib.contextmanager
def watching_all(api: API, member: Member, start: int = 0) -> Iterator[Iterator[bytes]]:  # noqa: F811
    """The encoded responses of a watch with `prev_kv`."""
    requests: queue.Queue = queue.Queue()
    create = api.pb.WatchCreateRequest(key=b"k/", range_end=b"k0", prev_kv=True, filters=["NOPUT"], start_revision=start)
    requests.put(api.pb.WatchRequest(create_request=create).SerializeToString())
    with grpc.insecure_channel(member.endpoint, options=CHANNEL_OPTIONS) as channel:
        responses = channel.stream_stream("/etcdserverpb.Watch/Watch")(iter(requests.get, None), timeout=600)
        try:
            assert api.pb.WatchResponse.FromString(next(responses)).created
            yield responses
        finally:
            requests.put(None)


def first_response(api: API, member: Member, start: int) -> bytes:  # noqa: F811
    with watching_all(api, member, start) as responses:
        return next(responses)


def delete_all_under_watchers(api: API, members: list[Member], count: int) -> int:  # noqa: F811
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(count) as pool:
        with api.patient(members[0]) as channel:
            everything = api.pb.RangeRequest(key=b"k/", range_end=b"k0", count_only=True)
            key_count = execute(api.grpc.KVStub(channel).Range, everything).count
        print("keys:", key_count)
        watches = [stack.enter_context(watching_all(api, members[number % len(members)])) for number in range(count)]
        futures = [pool.submit(next, responses) for responses in watches]
        revision = delete_all(api, members[0])
        while futures:
            try:
                response = futures.pop().result()
            except grpc.RpcError as error:
                # A member that applies the deletion much later than its peers sends its clients to them.
                assert error.code() == grpc.StatusCode.UNAVAILABLE and len(members) > 1
                response = eventually("the resumed watch", lambda: first_response(api, members[0], revision))
            events = api.pb.WatchResponse.FromString(response).events
            assert len(events) == key_count and events[-1].kv.mod_revision == revision
            assert events[-1].prev_kv.key == events[-1].kv.key
        return revision


@pytest.mark.parametrize(("mebibytes", "key_bytes", "key_count"), [
    (128, 240, 500_000),
    pytest.param(128, 48, 30_000_000, marks=pytest.mark.long),
    pytest.param(1024, 48, 30_000_000, marks=pytest.mark.long),
])
@pytest.mark.exhaustive
@pytest.mark.root
def test_short_lived_keys(api, mebibytes, key_bytes, key_count):  # noqa: F811
    with limited(Cluster("martlet", size=1, flags=SPACE), [mebibytes]) as cluster:
        member, = cluster.members
        churn(api, [member], key_bytes, key_count)
        print("anonymous MiB:", member.anonymous_bytes() // MIB)
        assert "NOSPACE" not in member.whole_log()
        member.kill()
        member.start()
        report = Operator(member).wait_until_healthy()["members"][0]["report"]
        assert report["space"]["history_memory_bytes"] > mebibytes * MIB // 16, "the newer history stays"


@pytest.mark.exhaustive
@pytest.mark.root
def test_the_member_with_the_least_memory_decides(api):  # noqa: F811
    """It is a follower, and no client writes there."""
    cluster = Cluster("martlet", flags=SPACE)
    *others, small = cluster.members
    with limited(cluster, [None, None, 128]):
        lead(api, cluster, others[0])
        wait_until_known(others)
        churn(api, others, 2000, 70_000)
        assert "NOSPACE" not in small.whole_log()
        fill(api, others, 2000)
        problem = Operator(small).wait_for_problem("NOSPACE", "Nearly all of it is live data", "more memory")
        assert problem["cause"] == f"keys and leases fill the memory of {small.name}"
        assert all("fill the member's memory" in error for error in fill(api, [small], 2000))
        delete_all(api, others[0])
        Operator(small).wait_until_healthy()
        churn(api, others, 2000, 4000)


@pytest.mark.exhaustive
@pytest.mark.root
def test_a_small_follower_that_stalls_again_and_again(api):  # noqa: F811
    """It catches up by snapshots that follow each other at once, and by bursts of entries."""
    cluster = Cluster("martlet", flags=SPACE)
    *others, small = cluster.members
    durations = random.Random(1)

    def write() -> None:
        churn(api, others, 2000, 70_000)
        fill(api, others, 2000)

    with limited(cluster, [None, None, 128]), concurrent.futures.ThreadPoolExecutor(1) as pool:
        lead(api, cluster, others[0])
        wait_until_known(others)
        writing = pool.submit(write)
        while not writing.done():
            small.process.send_signal(signal.SIGSTOP)
            time.sleep(durations.uniform(0, 1.5))
            small.process.send_signal(signal.SIGCONT)
            time.sleep(durations.uniform(0, 1))
        writing.result()
        check_equal_stores(api, cluster.members)


@pytest.mark.exhaustive
@pytest.mark.root
def test_the_data_fits_a_member_that_is_down(api):  # noqa: F811
    cluster = Cluster("martlet", flags=SPACE)
    *others, small = cluster.members
    with limited(cluster, [None, None, 128]):
        lead(api, cluster, others[0])
        wait_until_known(others)
        small.kill()
        churn(api, others, 2000, 100_000)
        assert any("another member's memory" in error for error in fill(api, others, 2000))
        Operator(others[0]).wait_for_problem("NOSPACE", f"If {small.name} had less memory")
        small.start(wait=False)
        Operator(small).wait_for_problem("NOSPACE", f"give {small.name} more memory")
        check_equal_stores(api, cluster.members)


@pytest.mark.exhaustive
def test_the_removal_of_a_full_member_ends_its_alarm(api):  # noqa: F811
    cluster = Cluster("martlet", flags=SPACE)
    *others, small = cluster.members
    state_limit(small)
    with cluster:
        fill(api, [small], 2000)
        Operator(small).wait_for_problem("NOSPACE", "more memory")
        request = api.pb.MemberRemoveRequest(ID=status(api, small).header.member_id)
        small.kill()
        with api.patient(others[0]) as channel:
            eventually("the removal", lambda: api.grpc.ClusterStub(channel).MemberRemove(request, timeout=30))
        Operator(others[0]).wait_until_healthy()
        churn(api, others, 2000, 4000)


@pytest.mark.parametrize(("limits", "key_bytes", "live_mebibytes", "watcher_count"), [
    pytest.param([128], 48, 71, 2, marks=pytest.mark.exhaustive, id="single-128"),
    pytest.param([256], 48, 166, 2, marks=pytest.mark.exhaustive, id="single-256"),
    pytest.param([256] * 3, 48, 166, 20, marks=pytest.mark.long),
    pytest.param([256] * 3, 1000, 176, 20, marks=pytest.mark.long),
    pytest.param([512], 48, 360, 1, marks=pytest.mark.long),
    pytest.param([1024], 48, 750, 1, marks=pytest.mark.long),
])
@pytest.mark.root
def test_full_members_recover_after_a_deletion(api, limits, key_bytes, live_mebibytes, watcher_count):  # noqa: F811
    with limited(Cluster("martlet", size=len(limits), flags=SPACE), limits) as cluster:
        operator = Operator(cluster)
        for _ in range(2):
            fill(api, cluster.members, key_bytes)
            reports = [member["report"] for member in operator.status()["members"]]
            print("anonymous MiB:", [member.anonymous_bytes() // MIB for member in cluster.members], reports[0]["space"])
            assert all(report["space"]["live_memory_bytes"] > live_mebibytes * MIB for report in reports), reports
            revision = delete_all_under_watchers(api, cluster.members, watcher_count)
            operator.wait_until_healthy()
            with api.patient(cluster.members[0]) as channel:
                before = api.pb.RangeRequest(key=b"k/", range_end=b"k0", limit=1, revision=revision - 1)
                assert execute(api.grpc.KVStub(channel).Range, before).kvs
        churn(api, cluster.members, key_bytes, 100_000)


@pytest.mark.exhaustive
def test_history_that_the_owner_does_not_compact(api):  # noqa: F811
    with state_limit(Member("martlet", FLAGS)) as member:
        fill(api, [member], 2000, deletes=True)
        eventually("a warning", lambda: "a compaction would free memory" in member.whole_log())
        member.kill()
        member.start(wait=False)
        operator = Operator(member)
        problem = operator.wait_for_problem("NOSPACE", "Discard the history")
        Step(operator, **problem["steps"][0]).run()
        operator.wait_until_healthy()
        churn(api, [member], 2000, 20_000)


@pytest.mark.exhaustive
@pytest.mark.root
def test_v2_listings_at_a_full_member(api):  # noqa: F811
    with limited(Cluster("martlet", size=1, flags=[*SPACE, "--enable-v2"]), [128]) as cluster:
        member, = cluster.members
        for number in range(1500):
            assert v2.ask(member, "PUT", f"/{'few' if number < 50 else 'many'}/{number:04d}{'n' * 3000}", value="v")[0] == 201
        fill(api, [member], 2000)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for code, body, _ in pool.map(lambda _: v2.ask(member, "GET", "/many"), range(60)):
                assert len(body["node"]["nodes"]) == 1450 if code == 200 else "too much memory" in body["cause"]
        assert len(v2.ask(member, "GET", "/few")[1]["node"]["nodes"]) == 50


def test_roles_have_a_share_of_the_memory(api):  # noqa: F811
    with state_limit(Member("martlet", FLAGS)) as member:
        names = [f"{number:03d}".ljust(MIB // 2, "x") for number in range(300)]
        with api.patient(member) as channel:
            auth = api.grpc.AuthStub(channel)
            with pytest.raises(grpc.RpcError) as rejection:
                for name in names:
                    auth.RoleAdd(api.pb.AuthRoleAddRequest(name=name), timeout=60)
            assert FULL in rejection.value.details() and "users and roles" in rejection.value.details()
            api.grpc.KVStub(channel).Put(api.pb.PutRequest(key=b"key"), timeout=60)
            auth.RoleDelete(api.pb.AuthRoleDeleteRequest(role=names[0]), timeout=60)
            auth.RoleAdd(api.pb.AuthRoleAddRequest(name=names[-1]), timeout=60)
        member.kill()
        member.start()


@pytest.mark.long
@pytest.mark.root
def test_a_directory_that_has_outgrown_a_new_limit(api):  # noqa: F811
    """The member writes without a limit, until the index of its history alone would fill 128 MiB."""
    with nested_group() as group, contextlib.closing(Member("martlet", SPACE)) as member:
        with api.patient(member.start()) as channel:
            writer = Writer(channel, 0, 48)
            for _ in range(951_000 // writer.key_count):
                writer.write(deletes=True)
        member.kill()
        confine(member, group).start(wait=False)
        eventually("a compaction", lambda: member.process.poll() is not None
                   or "finished scheduled compaction" in member.whole_log(), 120)
        assert member.process.poll() is None, "the member was killed"
        Operator(member).wait_until_healthy()
        churn(api, [member], 48, 2_000_000)


def test_a_start_that_nears_the_limit_says_so(api):  # noqa: F811
    """The kernel gives no reason in the log when it kills the member."""
    warning = "loading the keys has taken three quarters of the memory limit"
    with Member("martlet", [bulk.FLAG]) as member:
        with api.patient(member) as channel:
            bulk.fill(channel, 150_000, 1000, 8)
        member.stop()
        member.start().stop()
        assert warning not in member.whole_log()
        state_limit(member).start(wait=False)
        wait_for_log(member, warning)
