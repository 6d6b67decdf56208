"""The lines of etcd's log that people's tools look for: both servers live through the same, and write the same texts at the
same levels. The tables below are what is expected; etcd 3.5 proves them right."""

import contextlib
import json
import pathlib
import re
import secrets
import subprocess
import time

import pytest

from certificates import Authority
from cluster_load import change_members, eventually
from harness import Cluster, Member, etcdctl, paused
from sidecars import gateway, proxy
from support.wrong_clock import ahead_by

RELEASE = "3.5"
QUOTA_BYTES = 16 << 20
# With a long election timeout, a leader that is paused for a second, or loses the others, still leads.
FLAGS = [f"--quota-backend-bytes={QUOTA_BYTES}", "--snapshot-count=20", "--experimental-snapshot-catchup-entries=5",
         "--election-timeout=3000"]

# What happens, who says it, the level, and the text. `<self>` is the ID of the one who says it, `<leader>` that of the
# leader, `<n>` any number.
EXPECTED = [
    ("start", "leader", "info", "<self> became leader at term <n>"),
    ("start", "all", "info", "raft.node: <self> elected leader <leader> at term <n>"),
    ("start", "all", "info", "peer became active"),
    ("start", "all", "info", "established TCP streaming connection with remote peer"),
    ("start", "all", "info", "published local member to cluster through raft"),
    ("start", "all", "info", "ready to serve client requests"),
    ("start", "all", "info", "serving client traffic insecurely; this is strongly discouraged!"),
    ("a peer is lost", "others", "warn", "lost TCP streaming connection with remote peer"),
    ("a peer is lost", "others", "warn", "peer became inactive (message send to peer failed)"),
    ("it comes back", "others", "info", "peer became active"),
    ("it comes back", "leader", "info", "sending database snapshot"),
    ("it comes back", "leader", "info", "sent database snapshot"),
    ("it comes back", "lost", "info", "receiving database snapshot"),
    ("it comes back", "lost", "info", "received and saved database snapshot"),
    ("it comes back", "lost", "info", "applied snapshot"),
    ("compaction", "all", "info", "finished scheduled compaction"),
    ("defragmentation", "leader", "info", "defragmenting"),
    ("defragmentation", "leader", "info", "finished defragmenting directory"),
    ("full", "all", "warn", "alarm raised"),
    ("room", "all", "warn", "alarm disarmed"),
    ("users", "all", "info", "enabled authentication"),
    ("users", "all", "info", "disabled authentication"),
    ("pause", "leader", "warn", "leader failed to send out heartbeat on time; took too long, "
                                "leader is overloaded likely from slow disk"),
    ("hand-over", "leader", "info", "leadership transfer starting"),
    ("hand-over", "leader", "info", "<self> became follower at term <n>"),
    ("hand-over", "leader", "info", "leadership transfer finished"),
    ("removal", "leader", "info", "removed member"),
    ("removal", "removed", "warn", "server error"),
    ("removal", "removed", "warn", "data-dir used by this member must be removed"),
    ("a read without the others", "leader", "warn", "waiting for ReadIndex response took too long, retrying"),
    # Not at a hand-over, where the new leader's first append may arrive before its request for a vote.
    ("a read without the others", "leader", "info", "raft.node: <self> lost leader <self> at term <n>"),
    ("end", "leader", "info", "received signal; shutting down"),
    ("end", "leader", "info", "closing etcd server"),
    ("end", "leader", "info", "closed etcd server"),
]
# What etcd says at other times, or as the `error` of another line.
ALSO_EXPECTED = [
    ("full", "leader", "warn", "message exceeded backend quota; raising alarm"),
    ("removal", "removed", "info", "the member has been permanently removed from the cluster"),
]
# Fields that programs read.
FIELDS = {
    "peer became active": {"peer-id"}, "peer became inactive (message send to peer failed)": {"peer-id", "error"},
    "lost TCP streaming connection with remote peer": {"remote-peer-id"},
    "published local member to cluster through raft": {
        "local-member-id", "local-member-attributes", "cluster-id"},
    "sent database snapshot": {"snapshot-index", "remote-peer-id", "bytes"},
    "received and saved database snapshot": {
        "remote-snapshot-sender-id", "incoming-snapshot-index", "incoming-snapshot-size-bytes", "download-took"},
    "finished scheduled compaction": {"compact-revision", "took"},
    "finished defragmenting directory": {
        "path", "took", "current-db-size-bytes", "current-db-size-bytes-diff", "current-db-size-in-use-bytes"},
    "alarm raised": {"alarm", "from"}, "alarm disarmed": {"alarm", "from"},
    "waiting for ReadIndex response took too long, retrying": {"retry-timeout"},
    "leadership transfer finished": {"old-leader-member-id", "new-leader-member-id", "took"},
    "removed member": {"cluster-id", "local-member-id", "removed-remote-peer-id", "removed-remote-peer-urls"},
    "server error": {"error"}, "received signal; shutting down": {"signal"}, "closed etcd server": {"name", "data-dir"},
}


class Story:
    """What the members of a cluster say while something happens to them."""

    def __init__(self, cluster: Cluster, expected: list[tuple[str, str, str, str]]):
        self.cluster, self.expected = cluster, expected
        self.seen = {member.name: 0 for member in cluster.members}
        self.ids: dict[str, str] = {}

    def lines(self, member: Member) -> list[dict]:
        return member.records()[self.seen[member.name]:]

    def tell(self, step: str, **who: Member) -> None:
        """Waits until everybody has said what is expected of this step."""
        leader = self.ids[who["leader"].name]
        roles = {name: [member] for name, member in who.items()}
        roles["all"] = [m for m in self.cluster.members if m.process.poll() is None]
        roles["others"] = [m for m in roles["all"] if m is not who.get("lost")]
        rows = [row for row in self.expected if row[0] == step]
        assert rows
        for _, role, level, text in rows:
            for member in roles[role]:
                pattern = re.escape(text).replace("<self>", self.ids[member.name])
                pattern = pattern.replace("<leader>", leader).replace("<n>", r"\d+")
                line = eventually(f"{step}: {member.kind} {member.name}: {text}", lambda: next((
                    line for line in self.lines(member) if re.fullmatch(pattern, line["msg"])), None))
                assert line["level"] == level, line
                assert FIELDS.get(text, set()) <= line.keys(), line
        for member in self.cluster.members:
            self.seen[member.name] += len(self.lines(member))


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_a_clusters_life(kind):
    expected = EXPECTED + (ALSO_EXPECTED if kind == "martlet" else [])
    with Cluster(kind, flags=FLAGS, release=RELEASE) as cluster:
        story = Story(cluster, expected)
        leader = cluster.leader()
        story.ids = {member.name: cluster.id_of(member) for member in cluster.members}
        # Only a peer that was connected can be lost.
        for member in cluster.members:
            eventually("both peers", lambda: len({
                line["remote-peer-id"] for line in member.records()
                if line["msg"] == "established TCP streaming connection with remote peer"}) == 2)
        story.tell("start", leader=leader)

        lost = next(member for member in cluster.members if member is not leader)
        lost.kill()
        story.tell("a peer is lost", leader=leader, lost=lost)
        for number in range(50):
            etcdctl(leader, "put", f"key {number % 5}", str(number))
        lost.start()
        story.tell("it comes back", leader=leader, lost=lost)

        etcdctl(leader, "compaction", "20")
        story.tell("compaction", leader=leader)
        etcdctl(leader, "defrag")
        story.tell("defragmentation", leader=leader)

        written = 0
        while "database space exceeded" not in etcdctl(
                leader, "--command-timeout=20s", "put", f"large {written}", stdin=secrets.token_urlsafe(750_000),
                check=False).stderr:
            written += 1
            assert written * 1_000_000 < 2 * QUOTA_BYTES
        story.tell("full", leader=leader)
        etcdctl(leader, "del", "--prefix", "large")
        revision = json.loads(etcdctl(leader, "get", "a", "-w", "json").stdout)["header"]["revision"]
        etcdctl(leader, "compaction", str(revision))
        etcdctl(leader, "defrag")
        etcdctl(leader, "alarm", "disarm")
        story.tell("room", leader=leader)

        etcdctl(leader, "user", "add", "root:secret")
        etcdctl(leader, "user", "grant-role", "root", "root")
        etcdctl(leader, "auth", "enable")
        etcdctl(leader, "--user=root:secret", "auth", "disable")
        story.tell("users", leader=leader)

        with paused(leader.process):
            time.sleep(0.6)
        story.tell("pause", leader=leader)
        etcdctl(leader, "move-leader", story.ids[lost.name])
        story.tell("hand-over", leader=leader)
        leader, removed = cluster.leader(), leader
        # etcd wants connections to all members that are some seconds old.
        change_members(leader, "remove", story.ids[removed.name])
        assert removed.process.wait(60) == 0
        story.tell("removal", leader=leader, removed=removed)

        for member in cluster.members:
            if member not in (leader, removed):
                member.kill()
        etcdctl(leader, "get", "a", check=False)
        story.tell("a read without the others", leader=leader)
        leader.stop()
        story.tell("end", leader=leader)


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_refused_connections(kind, tmp_path):
    """The one who connects does not trust the certificate that it is shown."""
    certificate, key = Authority(tmp_path).issue("server")
    member = Member(kind, [f"--{port}{flag}" for port in ("", "peer-")
                           for flag in (f"cert-file={certificate}", f"key-file={key}")], release=RELEASE)
    # The last one of equal flags counts.
    member.flags += [flag.replace("http:", "https:") for flag in member.command() if "http:" in flag]
    with contextlib.closing(member.start(wait=False)):
        def line(text: str) -> dict | None:
            return next((line for line in member.records() if line["msg"] == text), None)

        assert eventually("TLS", lambda: line("serving client traffic securely"))["level"] == "info"
        for port, text in ((member.port, "rejected connection on client endpoint"),
                           (member.peer_port, "rejected connection on peer endpoint")):
            subprocess.run(["curl", "-s", "-4", f"https://localhost:{port}/health"], timeout=60, capture_output=True)
            said = eventually(text, lambda: line(text))
            assert said["level"] == "warn" and said["remote-addr"].startswith("127.0.0.1:") and said["error"]
            assert said["server-name"] == "localhost"


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_a_member_with_a_strangers_certificate(kind, tmp_path):
    """It is in order, but not in the name that is allowed. Both sides say so, whoever connects."""
    authority = Authority(tmp_path)
    cluster = Cluster(kind, release=RELEASE)
    founders = ",".join(f"{member.name}=https://127.0.0.1:{member.peer_port}" for member in cluster.members)
    stranger = cluster.members[-1]
    with contextlib.ExitStack() as stack:
        for member in cluster.members:
            certificate, key = authority.issue(
                member.name, common_name="stranger" if member is stranger else "member")
            member.initial_cluster = founders
            member.flags += [f"--peer-cert-file={certificate}", f"--peer-key-file={key}",
                             f"--peer-trusted-ca-file={authority.certificate}", "--peer-cert-allowed-cn=member"]
            member.flags += [flag.replace("http:", "https:") for flag in member.command()
                             if "http:" in flag and "peer" in flag]
            stack.enter_context(contextlib.closing(member.start(wait=False)))

        def errors(member: Member) -> str:
            return "\n".join(line["error"] for line in member.records()
                             if line["level"] == "warn" and line["msg"] == "rejected connection on peer endpoint")

        others = cluster.members[:-1]
        for member in others:
            member.wait_until_healthy()
            eventually("the refusal", lambda: "client certificate authentication failed" in errors(member))
        eventually("being refused", lambda: "remote error: tls: bad certificate" in errors(stranger))
        assert len(cluster.member_list(others[0])) == len(cluster.members)
        assert etcdctl(stranger, "get", "a", "--command-timeout=2s", check=False).returncode != 0


# For each member, the names in its server and client certificates, and the names that it allows.
NAMES = {
    "each allows its own name": [("a", "a", "a"), ("a", "a", "a"), ("c", "c", "c")],
    "only the client certificate is wrong": [("a", "a", "a"), ("a", "a", "a"), ("a", "c", "a")],
    "several names are allowed": [("a", "a", "a,b"), ("b", "b", "a,b"), ("c", "c", "a,b")],
}


@pytest.mark.parametrize("kind, case", [("etcd", "several names are allowed"), *(("martlet", case) for case in NAMES)])
def test_a_rejected_member_logs_a_bad_certificate(kind, case, tmp_path):
    authority = Authority(tmp_path)
    files = {name: authority.issue(name) for name in "abc"}
    cluster = Cluster(kind, release=RELEASE)
    founders = ",".join(f"{member.name}=https://127.0.0.1:{member.peer_port}" for member in cluster.members)
    with contextlib.closing(cluster):
        for member, (server, client, allowed) in zip(cluster.members, NAMES[case]):
            member.initial_cluster = founders
            member.flags += [
                f"--peer-cert-file={files[server][0]}", f"--peer-key-file={files[server][1]}",
                f"--peer-client-cert-file={files[client][0]}", f"--peer-client-key-file={files[client][1]}",
                f"--peer-trusted-ca-file={authority.certificate}", f"--peer-cert-allowed-cn={allowed}"]
            member.flags += [flag.replace("http:", "https:") for flag in member.command()
                             if "http:" in flag and "peer" in flag]
            member.start(wait=False)
        *others, rejected = cluster.members
        eventually("the alert", lambda: "remote error: tls: bad certificate" in pathlib.Path(
            rejected.log_path).read_text())
        for member in others:
            member.wait_until_healthy()


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_a_member_with_the_data_of_another_cluster(kind):
    """Bitnami's start script waits for this field, and takes it to mean that the member's own data is obsolete."""
    cluster = Cluster(kind, release=RELEASE)
    stranger = cluster.members[-1]
    stranger.flags.append("--initial-cluster-token=before-the-restore")
    with contextlib.closing(cluster):
        for member in cluster.members:
            member.start(wait=False)

        def mismatch() -> dict | None:
            return next((line for line in stranger.records() if line.get("error") == "cluster ID mismatch"
                         and "ignored by remote peer due to cluster ID mismatch" in line["msg"]), None)

        line = eventually("the mismatch", mismatch)
        assert line["level"] == "warn" and line["remote-peer-id"]
        assert kind == "etcd" or "needs an empty --data-dir" in line["detail"]


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_gateway_and_proxy(kind):
    with Member("martlet") as member:
        for make, texts in ((gateway, ["ready to proxy client requests"]),
                            (proxy, ["listening for gRPC proxy client requests", "started gRPC proxy"])):
            with make(member.endpoint, kind=kind) as sidecar:
                for text in texts:
                    sidecar.wait_for_log(f'"msg":"{text}"')


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_a_proxy_with_a_name(kind, tmp_path):
    """Members would take its clients for the user of that name. etcd's proxy ends, and Martlet's warns."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue("somebody")
    sidecar = proxy("https://127.0.0.1:1", kind=kind, flags=[
        f"--cacert={authority.certificate}", f"--cert={certificate}", f"--key={key}"])
    with contextlib.closing(sidecar.start(wait=False)):
        eventually("the name", lambda: "cert has non empty Common Name (somebody)" in sidecar.log())


AHEAD_SECONDS = 7


class MemberWithAWrongClock(Member):
    def command(self) -> list[str]:
        return [*ahead_by(AHEAD_SECONDS), *super().command()]


def test_a_clock_that_is_wrong():
    cluster = Cluster("martlet")
    wrong = cluster.members[-1]
    wrong.__class__ = MemberWithAWrongClock
    with cluster:
        ids = {member.name: cluster.id_of(member) for member in cluster.members}

        def found(member: Member) -> dict[str, float]:
            """The seconds by which the clocks of others are ahead, as the member says."""
            lines = [line for line in member.records() if line["msg"] == "prober found high clock drift"]
            assert all(line["level"] == "warn" and line["rtt"] for line in lines)
            return {line["remote-peer-id"]: float(line["clock-drift"].removesuffix("s")) for line in lines}

        # The error is at most half of a round trip, which is at most three seconds.
        right = cluster.members[:-1]
        for member in right:
            drift = eventually("a warning", lambda: found(member))
            assert drift.keys() == {ids[wrong.name]} and abs(drift[ids[wrong.name]] - AHEAD_SECONDS) < 2, drift
        drift = eventually("both", lambda: len(found(wrong)) == 2 and found(wrong))
        assert all(abs(seconds + AHEAD_SECONDS) < 2 for seconds in drift.values()), drift
