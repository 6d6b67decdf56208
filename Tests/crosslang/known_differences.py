"""Where Martlet answers otherwise than etcd 3.5, and why. The guide to the differences has the same table."""

import dataclasses
from collections.abc import Callable

from side_by_side import READS, Call, Outcome

NO_RIGHT = {"etcdserver: user name is empty", "etcdserver: invalid auth token",
            "etcdserver: permission denied", "etcdserver: user name not found"}
NO_SPACE = "etcdserver: mvcc: database space exceeded"
# Calls that releases of etcd before 3.5.28 serve whoever makes them.
UNGUARDED = {"Compact", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases", "LeaseGrant", "MemberList",
             "Status", "Alarm", "MoveLeader", "Downgrade"}


@dataclasses.dataclass(frozen=True)
class Difference:
    """A row of the guide's table, and which calls it is about."""
    what: str
    etcd: str
    martlet: str
    why: str
    # Whether it explains what Martlet and etcd, in this order, said to a call.
    explains: Callable[[Call, Outcome, Outcome], bool]

    @property
    def row(self) -> str:
        return f"| {self.what} | {self.etcd} | {self.martlet} | {self.why} |"


def is_refused(outcome: Outcome) -> bool:
    return not outcome.succeeded and outcome.text in NO_RIGHT


def named_leases(outcome: Outcome) -> list:
    """The leases of a list whose IDs were chosen by clients."""
    return [lease for answer in outcome.answers for lease in answer.get("leases", [])
            if lease != {"ID": "chosen"}]


def omits_leases(call: Call, ours: Outcome, theirs: Outcome) -> bool:
    """Whether the user without the root role gets only some of the leases."""
    return (call.method.name == "LeaseLeases" and call.user == "alice" and ours.succeeded
            and all(lease in named_leases(theirs) for lease in named_leases(ours)))


def is_without_lease(call: Call) -> bool:
    """Whether a leader speaks or resigns and names no lease."""
    return call.method.name in ("Proclaim", "Resign") and not call.messages[0].leader.lease


def all_is_nested(txn) -> bool:
    """Whether a txn is empty or has a txn inside of it."""
    operations = [*txn.success, *txn.failure]
    return (not operations and not txn.compare
            or any(operation.HasField("request_txn") for operation in operations))


def has_backward_range(message) -> bool:
    """Whether a range anywhere in a message has an end before its start."""
    if b"\0" < getattr(message, "range_end", b"") < getattr(message, "key", b""):
        return True
    return any(has_backward_range(part) for field, value in message.ListFields() if field.message_type
               for part in (value if field.is_repeated else [value]))


DIFFERENCES = [
    Difference(
        "`RangeStream`", "served since 3.7", "served", "newer clients use it",
        lambda call, ours, theirs: call.method.name == "RangeStream" and "unknown method" in theirs.text),
    Difference(
        "`AuthStatus` without the root role", "rejected", "served", "as in 3.7",
        lambda call, ours, theirs: call.method.name == "AuthStatus" and ours.succeeded and is_refused(theirs)),
    Difference(
        "a `Maintenance` call without permission", "`auth: permission denied`, code Unknown",
        "`etcdserver: permission denied`, PermissionDenied", "as in 3.6: clients check the code",
        lambda call, ours, theirs: is_refused(ours) and theirs.text == ours.text.replace("etcdserver", "auth")),
    Difference(
        "`Compact`, leases, members, `Status`, `Alarm`, `MoveLeader`, `Downgrade` without permission",
        "served up to 3.5.27", "rejected", "a security fix in later releases",
        lambda call, ours, theirs: (call.method.name in UNGUARDED and is_refused(ours)
                                    and not is_refused(theirs) or omits_leases(call, ours, theirs))),
    Difference(
        "a from-key watch by a user who can read only the start key", "also reports other keys",
        "rejected", "a security fix in later releases",
        lambda call, ours, theirs: (call.method.name == "Watch" and "permission denied" in repr(ours.answers)
                                    and "permission denied" not in repr(theirs.answers))),
    Difference(
        "a nested or empty `Txn` without permission", "executed", "rejected",
        "every operation needs permission, and an empty call would reveal the revision",
        lambda call, ours, theirs: (call.method.name == "Txn" and is_refused(ours) and not is_refused(theirs)
                                    and all_is_nested(call.messages[0]))),
    Difference(
        "a range that ends before it starts, by a user with permission for its start only", "rejected",
        "returns no keys", "nothing is read or changed",
        lambda call, ours, theirs: (any(has_backward_range(message) for message in call.messages)
                                    and repr(theirs).count("permission denied") > repr(ours).count("permission denied"))),
    Difference(
        "a watch from a negative revision", "accepted up to 3.5.18", "rejected", "as in later releases",
        lambda call, ours, theirs: (call.method.name == "Watch"
                                    and "required revision has been compacted" in repr(ours.answers))),
    Difference(
        "`Proclaim` and `Resign` without a lease", "attach the leader's key to a new one-minute lease",
        "the key keeps its lease", "otherwise proclaiming would cost the leader its leadership",
        lambda call, ours, theirs: (call.method.name == "LeaseLeases" and named_leases(ours) == named_leases(theirs)
                                    or is_without_lease(call) and theirs.text == NO_SPACE)),
    Difference(
        "a `Range` with an unknown sort option", "crashes the member", "`invalid sort option`",
        "as in later releases",
        lambda call, ours, theirs: ours.text == "etcdserver: invalid sort option"),
    Difference(
        "`Observe` by a user who cannot read the election", "ends without an error", "ends with the error",
        "otherwise the election appears to have no leader",
        lambda call, ours, theirs: (call.method.name == "Observe" and ours.text in NO_RIGHT
                                    and theirs.succeeded and not theirs.answers)),
    Difference(
        "an invalid request without permission", "a validation error",
        "a permission error", "permission is checked first",
        lambda call, ours, theirs: is_refused(ours) and not theirs.succeeded),
    Difference(
        "`MemberUpdate` without a valid URL", "accepted", "`given member URLs are invalid`",
        "the member would be unreachable",
        lambda call, ours, theirs: (call.method.name == "MemberUpdate"
                                    and ours.text == "etcdserver: given member URLs are invalid")),
    Difference(
        "a put in a nested `Txn` during a NOSPACE alarm", "executed", "rejected", "it would need space",
        lambda call, ours, theirs: (call.method.name == "Txn" and theirs.succeeded
                                    and ours.text == NO_SPACE)),
    Difference(
        "a JSON watch with an unknown filter", "a JSON gateway error", "the filter is ignored",
        "as over gRPC",
        lambda call, ours, theirs: (call.method.name == "Watch"
                                    and "failed to unmarshal the received message" in theirs.text)),
    Difference(
        "`MemberRemove` of the only member", "rejected, code Unknown", "rejected, FailedPrecondition",
        "the code that etcd's API defines for this error",
        lambda call, ours, theirs: call.method.name == "MemberRemove" and ours.text == theirs.text),
    Difference(
        "`Downgrade`", "from 3.5 to 3.4", "from 3.7 to 3.6", "Martlet's cluster version is 3.7",
        lambda call, ours, theirs: (call.method.name == "Downgrade"
                                    and call.messages[0].version.startswith("3."))),
    Difference(
        "a permission of an unknown type", "accepted", "rejected", "it would permit nothing",
        lambda call, ours, theirs: (call.method.name == "RoleGrantPermission"
                                    and ours.text == "etcdserver: invalid auth management"
                                    and call.messages[0].perm.permType not in (0, 1, 2))),
    Difference(
        "writes and user listings without permission during an alarm", "executed", "rejected",
        "an alarm must not bypass permission checks",
        lambda call, ours, theirs: (call.alarms and is_refused(ours) and theirs.succeeded
                                    and (call.method.name not in READS or str(call.method).startswith("Auth.")))),
    Difference(
        "reads on a member with a CORRUPT alarm, in a multi-member cluster", "served", "rejected", "its data may be wrong",
        lambda call, ours, theirs: (call.alarms and call.method.name in READS
                                    and ours.text == "etcdserver: corrupt cluster")),
    Difference(
        "a comparison whose `result` or `target` is an unknown number", "holds, or compares nothing", "rejected",
        "it would guard nothing", lambda call, ours, theirs: "invalid result or target" in ours.text),
    Difference(
        "a password with a zero byte", "accepted", "rejected", "the bcrypt library would ignore the rest",
        lambda call, ours, theirs: "a password cannot contain a zero byte" in ours.text),
    Difference(
        "a login of a user who was created with an empty password", "accepted", "rejected",
        "an unset variable would let anybody in",
        lambda call, ours, theirs: (call.method.name == "Authenticate" and not call.messages[0].password
                                    and theirs.succeeded and "authentication failed" in ours.text)),
]


def guide_table() -> str:
    """The table as the guide has it."""
    return "\n".join(["| | etcd 3.5 | Martlet | reason |", "|---|---|---|---|", *(d.row for d in DIFFERENCES)])


def explained(call: Call, ours: Outcome, theirs: Outcome) -> Difference | None:
    """The difference that a pair of answers is a case of."""
    return next((d for d in DIFFERENCES if d.explains(call, ours, theirs)), None)
