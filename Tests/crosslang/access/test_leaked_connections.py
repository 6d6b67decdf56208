"""A team that leaks connections up to a member's limit loses its own. The other team keeps its connection, and opens new ones."""

import contextlib
from pathlib import Path

import grpc
import pytest
from certificates import Authority
from cluster_load import API, eventually
from harness import STEADY, Member, free_port
from support.sessions import Session
from support.teams import add_teams

pytestmark = pytest.mark.slow

CONNECTIONS_MAX = 60
OWN_FILES = 150
ESTABLISHED = "01"


class MemberWithFewFiles(Member):
    def command(self) -> list[str]:
        files = OWN_FILES + CONNECTIONS_MAX
        return ["prlimit", f"--nofile={files}:{files}", *super().command()]


def clients(member: Member) -> set[str]:
    """The addresses and ports of the member's open client connections."""
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    return {row[2] for row in rows if row[1].endswith(f":{member.port:04X}") and row[3] == ESTABLISHED}


def test_a_team_that_leaks_connections_loses_its_own(stubs):
    with MemberWithFewFiles("martlet", ["--bcrypt-cost=4", STEADY]) as member, contextlib.ExitStack() as closing:
        def leak(session: Session, key: bytes) -> None:
            """Reads on a new connection, which stays open. The call fails if the connection is refused."""
            channel = closing.enter_context(grpc.insecure_channel(member.endpoint, [("grpc.use_local_subchannel_pool", 1)]))
            request = session.pb.RangeRequest(key=key, serializable=True)
            session.stubs.KVStub(channel).Range(request, metadata=session.metadata, timeout=60)

        add_teams(member)
        quiet = Session(member, "quiet")
        closing.enter_context(quiet.channel)
        quiet.put("quiet/a")
        oldest = eventually("a single connection", lambda: len(found := clients(member)) == 1 and found)
        noisy = Session(member, "noisy")
        closing.enter_context(noisy.channel)
        for number in range(3 * CONNECTIONS_MAX):
            leak(noisy, b"noisy/a")
            if number % 20 == 0:
                leak(quiet, b"quiet/a")

        eventually("the end of the evicted connections", lambda: len(clients(member)) <= CONNECTIONS_MAX)
        eventually("the other team's idle connection", lambda: oldest <= clients(member))
        eventually("the warning", lambda: "the user noisy holds the most" in member.whole_log())
        assert quiet.get("quiet/a").count == 1


def test_busy_connections_with_a_certificate_leave_room_at_the_same_address(stubs, tmp_path):
    api, authority, port = API(), Authority(tmp_path), free_port()
    files = {name: authority.issue(name) for name in ("member", "noisy", "quiet")}
    member = MemberWithFewFiles("martlet", [STEADY, "--client-cert-auth", f"--trusted-ca-file={authority.certificate}",
                                            f"--cert-file={files['member'][0]}", f"--key-file={files['member'][1]}"])
    member.flags.append(f"--listen-client-urls=http://{member.endpoint},https://127.0.0.1:{port}")
    with member, contextlib.ExitStack() as closing:
        def leak_a_watch(user: str) -> bool:
            """False if the connection is refused."""
            contents = (Path(name).read_bytes() for name in (authority.certificate, *reversed(files[user])))
            channel = closing.enter_context(grpc.secure_channel(
                f"127.0.0.1:{port}", grpc.ssl_channel_credentials(*contents), [("grpc.use_local_subchannel_pool", 1)]))
            responses = api.grpc.WatchStub(channel).Watch(iter([api.pb.WatchRequest(create_request={"key": b"a"})]), timeout=300)
            closing.callback(responses.cancel)
            with contextlib.suppress(grpc.RpcError):
                return next(responses).created
            channel.close()
            return False

        assert sum(leak_a_watch("noisy") for _ in range(CONNECTIONS_MAX + 5)) == CONNECTIONS_MAX - 1
        eventually("the other user's connection", lambda: leak_a_watch("quiet"))
        eventually("the warning", lambda: "the user noisy holds the most" in member.whole_log())
