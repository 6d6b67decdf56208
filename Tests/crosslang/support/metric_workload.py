"""A workload with faults that moves as many metrics as possible, and the record of their values."""

import collections
import contextlib
import http.client
import json
import pathlib
import subprocess
import time
import urllib.error
import urllib.request

from cluster_load import eventually
from harness import Cluster, Member, etcd_program, etcdctl, paused

from support.unlinted import scrape

FLAGS = ["--metrics=extensive", "--snapshot-count=20", "--experimental-snapshot-catchup-entries=5",
         "--experimental-warning-apply-duration=1us", "--strict-reconfig-check=false",
         "--election-timeout=2000", "--bcrypt-cost=4"]
PUT = b'{"key":"YQ=="}'


def total(families: dict, name: str) -> float:
    """The sum over all labels; for a histogram, the number of observations."""
    family = families.get(name, {"type": "", "samples": []})
    wanted = f"{name}_count" if family["type"] in ("histogram", "summary") else name
    return sum(number for sample, _, number in family["samples"] if sample == wanted)


def request(member: Member, path: str, body: bytes | None = None) -> None:
    with contextlib.suppress(urllib.error.HTTPError):
        urllib.request.urlopen(f"http://{member.endpoint}{path}", body, timeout=60).close()


class Workload:
    def __init__(self, cluster: Cluster, folder: pathlib.Path):
        self.cluster, self.folder = cluster, folder
        # The scrapes of each member.
        self.scrapes: dict[str, list[dict]] = collections.defaultdict(list)
        self.leader = cluster.leader()

    def run(self) -> "Workload":
        for phase in (self.observe, self.requests, self.leases, self.maintenance,
                      self.follower_needs_a_snapshot, self.learner, self.leader_changes,
                      self.quorum_is_lost):
            phase()
            self.observe()
        return self

    def types(self) -> dict[str, str]:
        return {name: family["type"] for scrapes in self.scrapes.values()
                for families in scrapes for name, family in families.items()}

    def labels(self, name: str) -> set[str]:
        return {label for scrapes in self.scrapes.values() for families in scrapes
                for _, labels, _ in families.get(name, {"samples": []})["samples"]
                for label in labels}

    def has_moved(self, name: str) -> bool:
        return any(len({total(families, name) for families in scrapes}) > 1
                   for scrapes in self.scrapes.values())

    def running(self) -> list[Member]:
        return [member for member in self.cluster.members
                if member.process and member.process.poll() is None]

    def observe(self) -> None:
        for member in self.running():
            self.scrapes[member.name].append(scrape(member))

    def wait_for(self, name: str, members: list[Member] | None = None) -> None:
        """Waits until a metric that changes in the background is positive on some member. Unless
        members are named, it must exceed its first value: a slow start also counts as slow reads."""
        def is_positive() -> bool:
            self.observe()
            return any(total(self.scrapes[member.name][-1], name)
                       > (0 if members else total(self.scrapes[member.name][0], name))
                       for member in members or self.running())
        eventually(f"{self.cluster.kind}: {name}", is_positive, pause=0.3)

    def ctl(self, *words: str, **options) -> str:
        return eventually(words[0], lambda: etcdctl(
            self.leader, "--command-timeout=20s", *words, release="3.5", **options)).stdout

    @contextlib.contextmanager
    def in_background(self, *words: str):
        with subprocess.Popen([etcd_program("etcdctl", "3.5"), "--endpoints", self.leader.endpoint,
                               "--command-timeout=100s", *words],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                yield process
            finally:
                process.kill()

    def requests(self) -> None:
        with self.in_background("watch", "--prefix", "key"):
            self.wait_for("etcd_debugging_mvcc_watcher_total")
            for number in range(4):
                self.ctl("put", f"key{number}", stdin="x" * 500_000)
            self.wait_for("etcd_debugging_mvcc_events_total")
        self.ctl("get", "key1")
        self.ctl("del", "key0")
        self.ctl("txn", stdin="\nput a 1\nput b 2\n\n\n")
        self.ctl("role", "add", "reader")
        for path in ("/health", "/livez", "/readyz"):
            request(self.leader, path)

    def leases(self) -> None:
        self.ctl("lease", "grant", "1")
        lease = self.ctl("lease", "grant", "600").split()[1]
        self.ctl("lease", "keep-alive", "--once", lease)
        self.ctl("lease", "revoke", lease)

    def maintenance(self) -> None:
        revision = json.loads(self.ctl("put", "key1", "short", "-w", "json"))["header"]["revision"]
        self.ctl("endpoint", "hashkv")
        request(self.leader, "/v3/maintenance/hash", b"{}")
        self.ctl("compaction", "--physical", str(revision))
        self.wait_for("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds")
        self.ctl("defrag")
        self.ctl("snapshot", "save", str(self.folder / f"{self.cluster.kind}.db"))

    def follower_needs_a_snapshot(self) -> None:
        self.leader = self.cluster.leader()
        follower = next(member for member in self.running() if member is not self.leader)
        follower.kill()
        for _ in range(2):
            for _ in range(30):
                request(self.leader, "/v3/kv/put", PUT)
            # It waits for the disk, and so for the truncation of the log.
            self.ctl("defrag")
        self.wait_for("etcd_network_disconnected_peers_total")
        follower.start()
        self.wait_for("etcd_network_snapshot_send_success")
        self.wait_for("etcd_debugging_server_lease_expired_total")

    def learner(self) -> None:
        learner = self.cluster.joiner()
        identity = self.ctl("member", "add", learner.name, "--learner",
                            f"--peer-urls={learner.peer_url}").split()[1]
        self.leader = self.cluster.leader()
        assert etcdctl(self.leader, "member", "promote", identity, check=False).returncode != 0
        learner.start(wait=False)
        self.wait_for("etcd_server_is_learner" if self.cluster.kind == "martlet"
                      else "etcd_server_has_leader", [learner])
        self.ctl("member", "promote", identity)
        learner.wait_until_healthy()

    def leader_changes(self) -> None:
        self.leader = self.cluster.leader()
        with paused(self.leader.process):
            time.sleep(0.6)
        self.wait_for("etcd_server_heartbeat_send_failures_total")
        before = self.cluster.leader()
        target = self.cluster.id_of(next(m for m in self.running() if m is not before))

        def has_moved() -> bool:
            etcdctl(before, "move-leader", target, check=False)
            self.leader = self.cluster.leader()
            return self.leader is not before
        eventually("another leader", has_moved)

    def quorum_is_lost(self) -> None:
        # etcd counts a proposal as pending only if it arrives before the leader steps down.
        with contextlib.closing(http.client.HTTPConnection(self.leader.endpoint)) as connection:
            connection.connect()
            for member in self.running():
                if member is not self.leader:
                    member.kill()
            connection.request("POST", "/v3/kv/put", PUT)
            self.wait_for("etcd_server_proposals_pending")
        with self.in_background("get", "a"):
            self.wait_for("etcd_server_slow_read_indexes_total")
        self.wait_for("etcd_server_proposals_failed_total")
        eventually("no leader", lambda: not total(scrape(self.leader), "etcd_server_has_leader"))
        request(self.leader, "/health")
