"""Chooses the leader of a cluster."""

from cluster_load import API, eventually, leader_among, status
from harness import Cluster, Member


def lead(api: API, cluster: Cluster, member: Member) -> None:
    """Moves the leadership to a member."""
    def move() -> bool:
        leader = leader_among(api, cluster.members)
        if leader is not member:
            request = api.pb.MoveLeaderRequest(targetID=status(api, member).header.member_id)
            with api.channel(leader) as channel:
                api.grpc.MaintenanceStub(channel).MoveLeader(request, timeout=5)
        return leader is member
    eventually(f"{member.name} leads", move)
