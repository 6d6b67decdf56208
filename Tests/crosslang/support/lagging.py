"""Recognizes a member that does not keep up, and sends its clients to the others."""

import grpc
from damage import metrics
from harness import Member

WARNING = "this member does not keep up"


def is_lagging(member: Member) -> bool:
    return metrics(member)["martlet_lagging"] == 1


def is_not_executed(error: grpc.RpcError) -> bool:
    """etcd's clients repeat even a write after this error."""
    return (error.code(), error.details()) == (grpc.StatusCode.UNAVAILABLE, "there is no connection available")
