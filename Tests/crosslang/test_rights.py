"""What a user may do: which methods want nobody in particular, a user, or root. Martlet beside etcd 3.4 and 3.5."""

import contextlib

from known_differences import NO_RIGHT
from random_requests import Method, methods
from side_by_side import CALL_SECONDS, Call, Side, ask
from test_random_calls import furnish

RIGHTS = ["anybody", "user", "root"]

# Requests that are right by themselves, and about keys that alice may use. The rest are empty.
REQUESTS = {
    "KV.Range": {"key": b"a"}, "KV.RangeStream": {"key": b"a"}, "KV.Put": {"key": b"a"},
    "KV.DeleteRange": {"key": b"a"}, "KV.Compact": {"revision": 1},
    "KV.Txn": {"success": [{"request_range": {"key": b"a"}}]},
    "Watch.Watch": {"create_request": {"key": b"a", "watch_id": 424242}},
    "Lease.LeaseGrant": {"TTL": 600, "ID": 9}, "Lease.LeaseRevoke": {"ID": 7},
    "Lease.LeaseKeepAlive": {"ID": 7}, "Lease.LeaseTimeToLive": {"ID": 7},
    "Cluster.MemberRemove": {"ID": 1}, "Cluster.MemberPromote": {"ID": 1},
    "Maintenance.Downgrade": {"version": "3.4.0"},
    "Auth.Authenticate": {"name": "alice", "password": "alice"},
    "Auth.UserAdd": {"name": "bob"}, "Auth.UserGet": {"name": "alice"}, "Auth.UserDelete": {"name": "bob"},
    "Auth.UserChangePassword": {"name": "alice", "password": "x"},
    "Auth.RoleAdd": {"name": "x"}, "Auth.RoleGet": {"role": "reader"},
    "Auth.RoleGrantPermission": {"name": "reader", "perm": {"key": b"a"}},
    "Lock.Lock": {"name": b"a"}, "Lock.Unlock": {"key": b"a/x"},
    "Election.Campaign": {"name": b"a/e"}, "Election.Leader": {"name": b"a"}, "Election.Observe": {"name": b"a"},
    "Election.Proclaim": {"leader": {"key": b"a/x", "rev": 1}}, "Election.Resign": {"leader": {"key": b"a/x"}},
}
# Where Martlet is stricter than both, and why.
HOLE = "etcd serves it to more until 3.5.27; later releases refuse"
STRICTER = {
    "KV.Compact": ("root", HOLE), "Lease.LeaseLeases": ("user", HOLE),
    "Lease.LeaseGrant": ("user", HOLE),
    "Lease.LeaseKeepAlive": ("user", HOLE), "Lease.LeaseTimeToLive": ("user", HOLE),
    "Cluster.MemberList": ("user", HOLE), "Maintenance.Status": ("user", HOLE),
    "Maintenance.MoveLeader": ("root", HOLE), "Maintenance.Downgrade": ("root", HOLE),
    "Maintenance.Alarm": ("user", HOLE),
    "Election.Observe": ("user", "etcd ends the stream without a word"),
}
# Where Martlet is more open than both, as etcd 3.7 is.
MORE_OPEN = {"Auth.AuthStatus": "anybody"}


def right(side: Side, method: Method) -> str | None:
    """Who may call a method; None when the server does not have it."""
    refused = []
    for user in ("nobody", "alice"):
        request = method.request(**REQUESTS.get(str(method), {}))
        if method.name == "MemberAdd" or method.name == "MemberUpdate":
            request.peerURLs.append(side.member.peer_url)
        call = Call(method, [request], user, None)
        # Only alice's lock waits, for a key that exists. Elsewhere, silence means a busy machine.
        outcome, = ask([side], call, 3 if (method.name, user) == ("Lock", "alice") else CALL_SECONDS)
        if outcome.code == "UNIMPLEMENTED":
            return None
        said = outcome.text + repr(outcome.answers)
        refused.append(any(text.removeprefix("etcdserver: ") in said for text in NO_RIGHT))
    return RIGHTS[sum(refused)]


def test_rights_are_etcds(stubs):
    known = methods(stubs)
    with contextlib.ExitStack() as stack:
        sides = []
        for kind, release in (("martlet", "3.5"), ("etcd", "3.4"), ("etcd", "3.5")):
            side = Side(kind, 1, known, release)
            stack.callback(side.close)
            furnish(side.start(), 1, with_users=True)
            sides.append(side)
        wrong = []
        for method in known:
            ours, *theirs = (right(side, method) for side in sides)
            wanted = max((r for r in theirs if r), key=RIGHTS.index, default=None)
            if str(method) in STRICTER:
                stricter = STRICTER[str(method)][0]
                if RIGHTS.index(stricter) <= RIGHTS.index(wanted):
                    wrong.append(f"{method}: etcd wants {wanted} itself")
                wanted = stricter
            wanted = MORE_OPEN.get(str(method), wanted)
            if wanted and ours != wanted:
                wrong.append(f"{method}: {ours}, not {wanted} (etcd 3.4 and 3.5: {theirs})")
        assert not wrong, "\n".join(wrong)
