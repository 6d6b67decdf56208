"""The cluster under test, with its features enabled, and the check of its backup."""

import pathlib

import backups
import grpc
from cluster_load import API, CHANNEL_OPTIONS, PATIENT_OPTIONS, eventually, leader_among, status
from harness import Member
from managed import ManagedCluster, ManagedMember
from support import credentials, preload, repairs
from support.relays import RelayedMember

PASSWORD = "soak-password"
# Bounds are small and intervals short, so that resource use levels off within minutes.
FLAGS = ["--snapshot-count=500", "--snapshot-catchup-entries=100", "--store-cache-bytes=1048576",
         "--scrub-interval=2m", "--corrupt-check-time=1m"]
SETTINGS = {"require-encryption": "true", "backup-retention": "2m", "backup-verify-interval": "2m",
            "audit-log": "audit.log", "audit-reads": "*", "audit-log-max-size": "1",
            "audit-log-max-backups": "1"}


class User(API):
    """Calls with a user's certificate."""

    def __init__(self, cluster: ManagedCluster, name: str):
        super().__init__()
        self.files = files = credentials.issue(cluster, name, cluster.home / name)
        self.credentials = grpc.ssl_channel_credentials(
            *(path.read_bytes() for path in (files.authority, files.key, files.certificate)))

    def channel(self, member, options=CHANNEL_OPTIONS) -> grpc.Channel:
        return grpc.secure_channel(f"127.0.0.1:{member.port}", self.credentials, options)

    def patient(self, member) -> grpc.Channel:
        return self.channel(member, PATIENT_OPTIONS)

    def call(self, member, service: str, method: str, **fields):
        """Repeats a unary call until it succeeds."""
        def attempt():
            with self.channel(member) as channel:
                stub = getattr(self.grpc, f"{service}Stub")(channel)
                request = getattr(self.pb, f"{method}Request")(**fields)
                return getattr(stub, method)(request, timeout=20)
        return eventually(f"{method} at {member.name}", attempt, pause=0.5)


class SoakMember(RelayedMember, ManagedMember):
    starts = 0

    def command(self) -> list[str]:
        source = pathlib.Path(__file__).with_name("heap_use.c")
        return [*preload.words(source, HEAP_USE_FILE=self.home / f"{self.name}.heap"),
                *ManagedMember.command(self),
                f"--listen-peer-urls=https://127.0.0.1:{self.hidden_port}"]

    def heap_bytes(self) -> int:
        return int((self.home / f"{self.name}.heap").read_text())

    def start(self, wait: bool = True):
        # Waiting for a start reads the whole log, so each process gets its own.
        self.starts += 1
        self.log_name = f"{self.name}-{self.starts:05}.log"
        return super().start(wait)


class Deployment(ManagedCluster):
    """The voters a, b and c, and the read replica r."""

    def __init__(self):
        super().__init__(init_flags=["--certificate-validity=20m"])
        self.backup, self.key = self.home / "backup", self.home / "key"
        self.flags = [*FLAGS, repairs.key_flag(self.key), f"--setting-dirs={self.home}"]

    def member(self, name, token=None, flags=()) -> SoakMember:
        member = SoakMember(name, self.home, token, [*self.flags, *flags])
        member.owns_directory = False  # A failed run keeps it.
        self.members.append(member)
        return member

    def __exit__(self, *_) -> None:
        for member in self.members:
            member.close()

    def configure(self) -> None:
        self.join("r", "--read-replica")
        a, b, c, r = self.members
        # A restart would hide a leak, so the survivors run from the beginning to the end.
        self.voters, self.survivors, self.restartable = [a, b, c], [a, r], [b, c]
        for name, value in {**SETTINGS, "backup-url": self.backup.as_uri()}.items():
            self.eventually("setting", "set", name, value, *["--force"] * (name == "backup-retention"))
        credentials.add_user(self, "app")
        self.ctl("user", "add", f"v2:{PASSWORD}")
        self.ctl("user", "grant-role", "v2", "root")
        self.ctl("limit", "set", "--for-user=app", "--rate=5000", "--watches=100")
        self.ctl("limit", "set", "--prefix=limited/", "--bytes=1000")
        self.root, self.app = User(self, "root"), User(self, "app")

    def make_leader(self, member) -> None:
        def attempt() -> bool:
            leader = leader_among(self.root, self.voters)
            if leader is not member:
                target = status(self.root, member).header.member_id
                self.ctl("move-leader", f"{target:x}", at=leader)
            return leader is member
        eventually(f"{member.name} leads", attempt, pause=0.5)

    def check_running(self) -> None:
        for member in self.members:
            code = member.process.poll()
            assert code is None, f"{member.name} exited with {code}:\n{member.log()}"

    def check_backup(self, revision: int) -> None:
        """A server that is restored to this revision has the cluster's keys and history."""
        eventually(f"revision {revision} in the backup",
                   lambda: backups.latest_revision(self.backup) >= revision, pause=0.5)
        live = self.root.call(self.voters[0], "Maintenance", "HashKV", revision=revision).hash
        copy = Member("martlet", [f"--encryption-key-file={self.key}"])
        backups.restore(copy, self.backup.as_uri(), f"--rev={revision}", "--keep-revision",
                        f"--backup-key-file={self.key}", *copy.flags)
        with copy:
            restored = backups.hash_at(copy, revision, f"--user=v2:{PASSWORD}")
        assert restored == live, f"the backup differs from the cluster at revision {revision}"
