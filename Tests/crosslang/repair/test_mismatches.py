"""Members whose data differs while no majority can decide, and changes that cannot read their data.

The wrong values have valid checksums, so that they go unnoticed until a transaction depends on them.
"""

import contextlib
import time

import damage
import grpc
import pytest
from cluster_load import API, check_equal_stores, eventually
from harness import Cluster, Member, etcdctl, paused
from member_tools import martletctl, succeed
from support.fixtures import api  # noqa: F401
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow

FLAGS = ["--heartbeat-interval=50", "--election-timeout=500"]
VALUE = "a value that is easy to find in a file"
ALARM = "the CORRUPT alarm is raised for the cluster"


def falsify(cluster: Cluster, member: Member) -> None:
    """Stores VALUE on all members, and changes it on one."""
    succeed(member, "put", "decides", VALUE)
    assert member.stop() == 0
    damage.forge(member, VALUE.encode(), VALUE.upper().encode())
    member.start()
    cluster.leader()


def make_leader(cluster: Cluster, member: Member) -> None:
    eventually("the transfer", lambda: etcdctl(cluster.leader(), "move-leader", cluster.id_of(member)))


def compare(api: API, member: Member) -> None:  # noqa: F811
    """Puts the outcome of a comparison with VALUE."""
    def put(value: bytes) -> list:
        return [api.pb.RequestOp(request_put=api.pb.PutRequest(key=b"outcome", value=value))]
    is_equal = api.pb.Compare(result=0, target=3, key=b"decides", value=VALUE.encode())
    with api.channel(member) as channel:
        api.grpc.KVStub(channel).Txn(
            api.pb.TxnRequest(compare=[is_equal], success=put(b"right"), failure=put(b"wrong")), timeout=30)


def outcome(member: Member) -> str:
    return succeed(member, "get", "outcome", "--print-value-only").stdout.strip()


def diverge(api: API, member: Member) -> None:  # noqa: F811
    eventually("the transaction", lambda: outcome(member) or compare(api, member))


def assert_all_right(api: API, cluster: Cluster) -> None:  # noqa: F811
    assert [outcome(member) for member in cluster.members] == ["right"] * len(cluster.members)
    succeed(cluster.members[0], "put", "after", "1")
    check_equal_stores(api, cluster.members)


@pytest.mark.exhaustive
def test_a_later_majority_replaces_the_alarm(api):  # noqa: F811
    with Cluster("martlet", flags=FLAGS) as cluster:
        wrong, away, right = cluster.members
        falsify(cluster, wrong)
        away.stop()
        make_leader(cluster, wrong)
        diverge(api, wrong)
        remedy(cluster, "the CORRUPT alarm", {"Start m2": lambda _: away.start(wait=False)})
        assert damage.repairs(wrong) == {"hash": 1} and not damage.repairs(right)
        assert_all_right(api, cluster)


@pytest.mark.exhaustive
def test_a_copy_of_wrong_data_does_not_outvote_the_right_data(api):  # noqa: F811
    with Cluster("martlet", flags=FLAGS) as cluster:
        wrong, copy, right = cluster.members
        falsify(cluster, wrong)
        right.stop()
        make_leader(cluster, wrong)
        diverge(api, wrong)
        Operator(cluster).wait_for_problem("the CORRUPT alarm")
        copy.stop()
        damage.ruin(damage.store(copy))
        copy.start()
        assert outcome(copy) == "wrong"
        right.start(wait=False)
        eventually("a verdict", lambda: any(damage.logged(member, f"{cluster.id_of(right)}=")
                                            for member in cluster.members))
        assert outcome(right) == "right"
        remedy(cluster, ALARM, {"m2 was copied": lambda _: None, "keep the data of m3": Step.run})
        assert not damage.repairs(right)
        assert_all_right(api, cluster)


@pytest.mark.exhaustive
@pytest.mark.parametrize("revealed_by", ["stores", "transaction"])
def test_a_wrong_value_that_was_copied_unnoticed_has_no_majority(api, revealed_by):  # noqa: F811
    """All members have applied the same changes, and no write follows the repair."""
    with Cluster("martlet", flags=FLAGS) as cluster:
        wrong, copy, right = cluster.members
        falsify(cluster, wrong)
        right.stop()
        make_leader(cluster, wrong)
        eventually("a write", lambda: etcdctl(wrong, "put", "last", "1"))
        copy.stop()
        damage.ruin(damage.store(copy))
        copy.start()
        right.start(wait=False)
        # Gives the comparison of entries the time to confirm the copy, which it must not do.
        time.sleep(3)
        if revealed_by == "stores":
            wrong.stop()
            wrong.flags = [*wrong.flags, "--corrupt-check-time=300ms"]
            wrong.start(wait=False)
            make_leader(cluster, wrong)
        else:
            with contextlib.suppress(grpc.RpcError):
                compare(api, wrong)
        eventually("a verdict", lambda: any(damage.logged(member, "found hash mismatch") for member in cluster.members))
        assert any("no majority agrees" in member.whole_log() for member in cluster.members), "a member is outvoted"
        remedy(cluster, ALARM, {"m2 was copied": lambda _: None, "keep the data of m3": Step.run})
        assert not damage.repairs(right)
        diverge(api, copy)
        assert_all_right(api, cluster)


@pytest.mark.long
def test_a_mismatch_outlasts_the_member_that_differs(api):  # noqa: F811
    """The member fails while the leader waits for a hung one, so it cannot be asked again."""
    with Cluster("martlet", flags=FLAGS) as cluster:
        wrong, hung, right = cluster.members
        falsify(cluster, wrong)
        make_leader(cluster, right)
        with paused(hung.process):
            diverge(api, wrong)
            eventually("the comparison", lambda: any(
                damage.logged(member, "hashes do not match") for member in (right, wrong)))
            # After an election, the other one may have found it.
            finder, other = (right, wrong) if damage.logged(right, "hashes do not match") else (wrong, right)
            other.kill()
            eventually("the verdict", lambda: damage.logged(finder, "found hash mismatch"))
        other.start(wait=False)
        eventually("the repair", lambda: damage.logged(wrong, "the repair has finished"))
        Operator(cluster).wait_until_healthy()
        assert_all_right(api, cluster)


def test_an_operator_decides_between_two_members(api):  # noqa: F811
    """The stores differ, although the members have applied the same changes."""
    with Cluster("martlet", size=2, flags=[*FLAGS, "--corrupt-check-time=300ms"]) as cluster:
        wrong, right = cluster.members
        succeed(wrong, "put", "decides", VALUE)
        for words, error in [(["--keep", "m2"], "no undecided mismatch"), (["--keep", "m9"], "no member is named"),
                             ([], "needs --keep")]:
            eventually(error, lambda words=words, error=error:
                       error in martletctl(wrong, "alarm", "resolve", *words, check=False).stderr)
        assert wrong.stop() == 0
        damage.forge(wrong, VALUE.encode(), VALUE.upper().encode())
        wrong.start(wait=False)
        # One endpoint is enough, even that of the member that is not kept.
        remedy([wrong], ALARM, {"keep the data of m2": Step.run})
        diverge(api, wrong)
        assert not damage.repairs(right)
        assert_all_right(api, cluster)


def test_the_remedy_of_an_alarm_that_an_operator_has_raised(api):  # noqa: F811
    with Cluster("martlet") as cluster:
        # A compacted revision has a hash only as the newest one, and the alarm prevents the next.
        succeed(cluster.members[0], "put", "decides", VALUE)
        succeed(cluster.members[0], "compaction", "2")
        named = int(cluster.id_of(cluster.members[2]), 16)
        request = api.pb.AlarmRequest(action=1, memberID=named, alarm=2)
        with api.patient(cluster.members[0]) as channel:
            eventually("the alarm", lambda: api.grpc.MaintenanceStub(channel).Alarm(request, timeout=30))
        remedy(cluster, "the CORRUPT alarm is raised for m3", {"keep the data of": Step.run})
        assert not any(damage.repairs(member) for member in cluster.members)


def test_a_transaction_that_cannot_read_a_pair_stops_the_member(api):  # noqa: F811
    with Member("martlet", FLAGS) as member:
        succeed(member, "put", "decides", VALUE)
        assert member.stop() == 0
        member.start()
        # The length of the value now exceeds that of its pair.
        damage.forge(member, bytes([len(VALUE)]) + VALUE.encode(), b"\x7f" + VALUE.encode())
        with pytest.raises(grpc.RpcError):
            compare(api, member)
        assert member.process.wait(timeout=60) == 1
        assert "missing or malformed" in member.whole_log()
