"""Random calls of every method of every service, by gRPC and as JSON, with users off and on, to Martlet and to
etcd 3.5: the member lives, and says what etcd says.

The gate makes the same 200 sequences each time. `MARTLET_SEED=N` makes those from seed N on, `MARTLET_SEED=random`
new ones, and `MARTLET_LONG=1` 10,000 new ones.
"""

import concurrent.futures
import contextlib
import random
import socket

import grpc
import pytest

import harness
import known_differences
from random_requests import PASSWORDS, Method, RequestMaker, methods
from seeds import IS_LONG, make_seed
from side_by_side import READS, Call, Outcome, Side, ask

SEQUENCES = 10_000 if IS_LONG else 200
# These sequences were seen to agree: who submits a change must not fail by a difference that was there before.
GATE_SEED = 1
CALLS_MAX = 12
# A run goes on until it has found so many differences.
DIFFERENCES_MAX = 5
# How often new servers may have to be started before both sides are alike.
STARTS_MAX = 4
# What a member says for some seconds after its cluster has started, or has chosen a new leader.
UNSETTLED = {"etcdserver: unhealthy cluster", "etcdserver: leader changed", "etcdserver: no leader"}


class Pair:
    """A side of each kind, which begin each sequence with the same content."""

    def __init__(self, size: int, known: list[Method]):
        self.size, self.methods = size, known
        self.sides: list[Side] = []
        # Whether there are no servers yet, or the last sequence has left them so that they cannot be made alike.
        self.is_spent = True

    def __enter__(self) -> "Pair":
        return self

    def __exit__(self, *_) -> None:
        for side in self.sides:
            side.close()

    def renew(self) -> None:
        """New servers in place of the old."""
        for side in self.sides:
            side.close()
        self.sides = [Side(kind, self.size, self.methods) for kind in ("martlet", "etcd")]
        self.both(Side.start)
        self.is_spent = False

    def begin(self, with_users: bool) -> int:
        """Makes both sides alike; returns their revision."""
        for _ in range(STARTS_MAX):
            if self.is_spent:
                self.renew()
            try:
                return self.level(with_users)
            except (grpc.RpcError, AssertionError) as error:
                # What the last sequence did cannot be undone, or there is a new leader.
                self.check_health("after the last sequence")
                self.is_spent, reason = True, error
        raise reason

    def level(self, with_users: bool) -> int:
        revisions = self.both(clean)
        assert max(revisions) - min(revisions) < 1000, revisions
        revisions = self.both(lambda side: furnish(side, max(revisions), with_users))
        assert len(set(revisions)) == 1, revisions
        for side in self.sides:
            side.auth_revision = side.ask("Auth.AuthStatus", caller="root").authRevision
        return revisions[0]

    def check_health(self, story: str = "") -> str:
        """What Martlet's `/health` says; fails when it says nothing after what `story` tells."""
        ours = self.sides[0]
        health = ours.health()
        assert ours.lives and health[0].isdigit(), f"{story}\n{health}\n{ours.member.log()}"
        return health

    def both(self, body) -> list:
        """What `body` returns for each side, which are asked at the same time."""
        with concurrent.futures.ThreadPoolExecutor(len(self.sides)) as pool:
            return list(pool.map(body, self.sides))


def clean(side: Side) -> int:
    """Takes away everything that calls have made; returns the revision."""
    side.tokens = {}
    for password in ["root", *PASSWORDS]:
        try:
            side.log_in("root", password)
            side.ask("Auth.AuthDisable", caller="root")
            break
        except grpc.RpcError as error:
            if error.code() is grpc.StatusCode.FAILED_PRECONDITION:
                # Authentication is off.
                break
    side.tokens = {}
    with contextlib.suppress(grpc.RpcError):
        side.ask("Maintenance.Downgrade", action="CANCEL")
    alarms, users, roles, leases, members = side.ask_all([
        ("Maintenance.Alarm", {}), ("Auth.UserList", {}), ("Auth.RoleList", {}), ("Lease.LeaseLeases", {}),
        ("Cluster.MemberList", {})])
    assert len(members.members) == side.size
    # An alarm may forbid the rest.
    side.ask_all([
        ("Maintenance.Alarm", {"action": "DEACTIVATE", "memberID": alarm.memberID, "alarm": alarm.alarm})
        for alarm in alarms.alarms])
    side.ask_all([
        *(("Auth.UserDelete", {"name": user}) for user in users.users),
        *(("Auth.RoleDelete", {"role": role}) for role in roles.roles),
        *(("Lease.LeaseRevoke", {"ID": lease.ID}) for lease in leases.leases)])
    header = side.ask("KV.DeleteRange", key=b"\0", range_end=b"\0").header
    assert header.raft_term == side.term, "there was an election"
    return header.revision


def furnish(side: Side, revision: int, with_users: bool) -> int:
    """From a revision on: some keys, one on a lease, and users: root, and alice, who may read and write a to b
    and read r. Returns the revision."""
    now = side.ask("KV.Put", key=b"pad").header.revision
    side.ask_all([("KV.Put", {"key": b"pad"})] * (revision + 1 - now))
    side.ask("KV.Compact", revision=side.ask("KV.DeleteRange", key=b"pad").header.revision)
    side.ask("Lease.LeaseGrant", TTL=600, ID=7)
    for key, lease in ((b"a", 0), (b"a/0", 7), (b"r", 0), (b"s", 0)):
        answer = side.ask("KV.Put", key=key, value=key + b"'s value", lease=lease)
    if with_users:
        side.ask_all([*(("Auth.UserAdd", {"name": user, "password": user}) for user in ("root", "alice")),
                      *(("Auth.RoleAdd", {"name": role}) for role in ("root", "reader"))])
        side.ask_all([
            ("Auth.UserGrantRole", {"user": "root", "role": "root"}),
            ("Auth.UserGrantRole", {"user": "alice", "role": "reader"}),
            *(("Auth.RoleGrantPermission",
               {"name": "reader", "perm": {"permType": kind, "key": key, "range_end": end}})
              for kind, key, end in (("READWRITE", b"a", b"b"), ("READ", b"r", b"")))])
        side.ask("Auth.AuthEnable")
        for user in ("root", "alice"):
            side.log_in(user, user)
        side.tokens["stranger"] = "aaaaaaaaaaaaaaaa.1"
    return answer.header.revision


def make_call(choices: random.Random, maker: RequestMaker, method: Method) -> Call:
    """A call of a method with random requests, by somebody."""
    count = choices.choice([1, 1, 2, 3]) if method.requests_stream else 1
    messages = [maker.make(method.request) for _ in range(count)]
    if method.name == "Watch" and method.requests_stream:
        # What answers the others comes before what answers this one.
        last = method.request()
        last.create_request.key, last.create_request.watch_id = b"a", 424242
        messages.append(last)
    user = choices.choice(["nobody", "stranger", "alice", "alice", "root", "root"])
    route = choices.choice([None, *method.routes])
    return Call(method, messages, user, route)


def is_for_etcd(call: Call, size: int) -> bool:
    """Whether etcd can be asked, too. An alarm or an action on alarms that there is not ends it; a follower repeats a
    promotion that the leader refuses until its time is over, and a downgrade waits as long. An order that there is
    not ends it, too: a lone member is started again at once, a cluster takes seconds."""
    if call.route and len(call.messages) > 1 and sum(message.ByteSize() for message in call.messages) > 256:
        # Go's HTTP/1 server discards the unread part of a body at the first response, so etcd may lose a later message.
        return False
    if call.method.name == "Alarm":
        return call.messages[0].action in (0, 1, 2) and call.messages[0].alarm in (0, 1, 2)
    if call.method.name == "Range":
        return size == 1 or call.messages[0].sort_target in range(5)
    if call.method.name == "Downgrade":
        return call.messages[0].action != call.messages[0].ENABLE
    return call.method.name != "MemberPromote" or size == 1


def changes_members(call: Call, outcomes: list[Outcome]) -> bool:
    """Whether a side may have other members after a call."""
    return (call.method.name in ("MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote")
            and any(outcome.succeeded for outcome in outcomes))


def is_last(call: Call, outcome: Outcome) -> bool:
    """Whether the sides may not go on alike: a call may have been done as it was taken back, a lease ends soon, or
    a key is on one at one side only."""
    return outcome.waits or outcome.succeeded and (
        call.method.name == "LeaseGrant" and call.messages[0].TTL < 60 or known_differences.is_without_lease(call))


def run_sequence(pair: Pair, known: list[Method], peer_urls: list[str], seed: int) -> str | None:
    """Makes some calls one after the other. Returns the first difference, and what led there."""
    choices = random.Random(seed)
    maker = RequestMaker(choices, peer_urls)
    maker.revision = pair.begin(with_users=choices.random() < 0.75)
    ours, theirs = pair.sides
    story = f"MARTLET_SEED={seed}:"
    alarms = frozenset()
    for _ in range(choices.randint(4, CALLS_MAX)):
        call = make_call(choices, maker, choices.choice(known))
        call.alarms = alarms
        if call.method.name == "Alarm":
            alarms |= {call.messages[0].alarm} - {0}
        story += f"\n  {call}"
        sides = pair.sides if is_for_etcd(call, pair.size) else [ours]
        said, *expected = ask(sides, call)
        if changes_members(call, [said, *expected]):
            # A member that is removed ends.
            pair.is_spent = True
        else:
            health = pair.check_health(story)
        if not theirs.lives:
            pair.is_spent = True
            return None
        if any(outcome.text in UNSETTLED for outcome in [said, *expected]):
            return None
        if expected and said != expected[0]:
            if not known_differences.explained(call, said, expected[0]):
                return f"{story}\n    Martlet: {said}\n    etcd:    {expected[0]}"
            if call.method.name not in READS:
                # The sides may have other content from now on.
                return None
        if pair.is_spent or is_last(call, said):
            return None
        if expected and health != (right := theirs.health()):
            if not right[0].isdigit():
                # The crash that a known difference is about: the process is about to end.
                pair.is_spent = True
                return None
            return f"{story}\n    /health of Martlet: {health}, of etcd: {right}"
    return None


def confirmed_difference(pair: Pair, *sequence) -> str | None:
    """What `run_sequence` finds, when it finds it on new servers, too: on a busy machine a cluster may have chosen
    a new leader, or a lease may have run out, on one side only."""
    if difference := run_sequence(pair, *sequence):
        print(difference)
        pair.is_spent = True
        difference = run_sequence(pair, *sequence)
    return difference


def test_the_guide_names_every_difference():
    guide = (harness.ROOT / "Sources/Guides/differences.md").read_text()
    section = guide.split("## Calls\n")[1].split("\n## ")[0]
    assert known_differences.guide_table() == section[section.index("|"):section.rindex("|") + 1]


@pytest.mark.parametrize("size", [1, 3], ids=["a lone member", "a follower"])
def test_random_calls_are_answered_as_by_etcd(size, stubs):
    seed = make_seed(GATE_SEED)
    known = methods(stubs)
    found = []
    with socket.create_server(("127.0.0.1", 0)) as listener, Pair(size, known) as pair:
        # A new member may be said to be here: nobody answers. To remove one of three takes new clusters,
        # and some seconds until they are taken for healthy.
        peer_urls = [f"http://127.0.0.1:{listener.getsockname()[1]}"] if size == 1 else []
        for number in range(SEQUENCES // 2):
            difference = confirmed_difference(pair, known, peer_urls, seed + number)
            if difference:
                found.append(difference)
            if len(found) == DIFFERENCES_MAX:
                break
    assert not found, "\n\n".join(["Martlet and etcd differ:", *found])
