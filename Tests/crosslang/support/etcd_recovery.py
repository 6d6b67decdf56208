"""Kills etcd with a database that lags its log, and compares its own restart with the take-over."""

import pathlib
import shutil
import subprocess

import grpc
from cluster_load import API, PATIENCE_SECONDS, eventually
from harness import Cluster, Member, paused
from stores import martletutl

REMEDY = "start etcd once and stop it cleanly"
PASSWORDS = ("first", "second")
READ, WRITE, READWRITE = range(3)
NOSPACE, CORRUPT = 1, 2
# Alarms are raised for a member that does not exist, so that no member clears them by itself.
ALARM_MEMBER = 7
SERVICES = ("KV", "Lease", "Auth", "Maintenance", "Cluster")


class Client:
    """Calls any method by its name, as root unless another token is given."""

    def __init__(self, member: Member):
        api = API()
        self.pb, self.channel = api.pb, api.patient(member)
        self.stubs = [getattr(api.grpc, f"{name}Stub")(self.channel) for name in SERVICES]
        self.root = ""

    def call(self, method: str, token: str | None = None, **fields):
        stub = next(stub for stub in self.stubs if hasattr(stub, method))
        name = "Compaction" if method == "Compact" else method
        request = getattr(self.pb, f"{name}Request", None) or getattr(self.pb, f"Auth{name}Request")
        token = self.root if token is None else token
        return getattr(stub, method)(request(**fields), timeout=PATIENCE_SECONDS,
                                     metadata=[("token", token)] if token else [])

    def attempt(self, method: str, token: str | None = None, **fields):
        """None when the request is rejected."""
        try:
            return self.call(method, token, **fields)
        except grpc.RpcError:
            return None

    def login(self, name: str, password: str = PASSWORDS[0]) -> str:
        response = self.attempt("Authenticate", "", name=name, password=password)
        return response.token if response else ""

    def refresh(self) -> None:
        self.root = self.login("root")

    def add_user(self, name: str, role: str) -> None:
        self.call("UserAdd", name=name, password=PASSWORDS[0])
        self.call("RoleAdd", name=role)
        self.call("UserGrantRole", user=name, role=role)

    def enable_authentication(self) -> None:
        self.add_user("root", "root")
        self.call("AuthEnable")
        self.refresh()

    def grant(self, role: str, kind: int, key: bytes, end: bytes = b""):
        return self.attempt("RoleGrantPermission", name=role,
                            perm={"permType": kind, "key": key, "range_end": end})

    def alarm(self, kind: int, is_raised: bool) -> None:
        self.call("Alarm", action=1 if is_raised else 2, memberID=ALARM_MEMBER, alarm=kind)

    def wait(self) -> list:
        """Waits until the member has applied its log. Returns the alarms."""
        def alarms():
            self.refresh()
            return self.call("Alarm")
        found = eventually("a response through the log", alarms).alarms
        self.refresh()
        return sorted((alarm.memberID, alarm.alarm) for alarm in found)

    def state(self) -> dict:
        """The replicated state that clients can see, apart from alarms."""
        self.wait()
        everything = {"key": b"\0", "range_end": b"\0"}
        revision = self.call("Range", **everything).header.revision
        history = {number: self.attempt("Range", revision=number, **everything)
                   for number in range(1, revision + 1)}
        leases = [self.call("LeaseTimeToLive", ID=lease.ID, keys=True)
                  for lease in self.call("LeaseLeases").leases]
        users = list(self.call("UserList").users)
        return {
            "history": {number: found and list(found.kvs) for number, found in history.items()},
            "leases": {lease.ID: (lease.grantedTTL, sorted(lease.keys)) for lease in leases},
            "users": {name: list(self.call("UserGet", name=name).roles) for name in users},
            # Releases differ in what they list for the role root.
            "roles": {name: list(self.call("RoleGet", role=name).perm)
                      for name in self.call("RoleList").roles if name != "root"},
            "logins": {(name, password) for name in users for password in PASSWORDS
                       if self.login(name, password)},
            "members": {member.ID: list(member.peerURLs)
                        for member in self.call("MemberList").members},
        }


def data_of(member: Member) -> pathlib.Path:
    return pathlib.Path(member.directory) / "data"


def copy_directory(source: pathlib.Path, target: pathlib.Path) -> None:
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


class Recovery(Cluster):
    """A cluster of etcd. `client` is connected to its first member."""

    def __init__(self, release: str, size: int = 1, flags: list[str] | None = None):
        # A single member needs no patience with its peers, and elects itself sooner.
        timing = ["--heartbeat-interval=20", "--election-timeout=200"] if size == 1 else []
        super().__init__("etcd", size, ["--bcrypt-cost=4", *timing, *(flags or [])], release)
        self.databases: dict[Member, tuple[bytes, list]] = {}

    def start(self) -> "Recovery":
        # With an alarm, a member is not healthy.
        for member in self.members:
            member.start(wait=False)
        self.clients = [Client(member) for member in self.members]
        self.client = self.clients[0]
        for client in self.clients:
            client.wait()
        return self

    def freeze_database(self, number: int = 0) -> None:
        """After `crash`, the member's database is as it is now, unless etcd has made a snapshot."""
        member, client = self.members[number], self.clients[number]
        client.wait()
        client.call("Hash")
        snap = data_of(member) / "member/snap"
        with paused(member.process):
            self.databases[member] = (snap / "db").read_bytes(), sorted(snap.glob("*.snap"))

    def crash(self) -> None:
        for member in self.members:
            member.kill()
        for member, (database, snapshots) in self.databases.items():
            snap = data_of(member) / "member/snap"
            if snapshots == sorted(snap.glob("*.snap")):
                (snap / "db").write_bytes(database)
        self.databases = {}

    def observe(self) -> list:
        """The alarms, which it disarms, and then the state of each member."""
        alarms = self.client.wait()
        for _, kind in alarms:
            self.client.alarm(kind, False)
        return [alarms, *(client.state() for client in self.clients)]

    def take_over(self) -> None:
        for member in self.members:
            member.kind, member.log_name = "martlet", "martlet.log"
        self.start()

    def compare(self) -> bool:
        """Crashes etcd and checks that Martlet reaches the state of etcd's own restart, if need be
        by the remedy that it names. Returns whether the first take-over succeeded."""
        self.crash()
        refusals = []
        for member in self.members:
            copy = data_of(member).with_name("copy")
            copy_directory(data_of(member), copy)
            done = martletutl("migrate", "take-over", f"--data-dir={copy}", check=False)
            if done.returncode != 0:
                assert REMEDY in done.stderr
                refusals.append(done.stderr)
        print(*refusals)
        self.start()
        expected = self.observe()
        if refusals:
            self.client.call("Put", key=b"remedy")
            expected = self.observe()
        for member in self.members:
            if refusals:
                member.stop()
            else:
                member.kill()
                shutil.rmtree(data_of(member))
                data_of(member).with_name("copy").rename(data_of(member))
        self.take_over()
        assert self.observe() == expected
        return not refusals
