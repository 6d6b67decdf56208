"""Clients of a managed cluster with certificates of their own."""

import base64
import dataclasses
import http.client
import json
import pathlib
import shutil
import ssl
import threading

import grpc
from cluster_load import eventually
from managed import CTL_SECONDS, ManagedCluster, ManagedMember
from typing_extensions import Self

# A PutRequest for the key "load", and a linearizable RangeRequest.
REQUESTS = {"/etcdserverpb.KV/Put": b"\x0a\x04load\x12\x01v", "/etcdserverpb.KV/Range": b"\x0a\x04load"}


@dataclasses.dataclass(frozen=True)
class Files:
    """A client's authority, certificate and key."""

    authority: pathlib.Path
    certificate: pathlib.Path
    key: pathlib.Path

    @property
    def flags(self) -> list[str]:
        return [f"--cacert={self.authority}", f"--cert={self.certificate}", f"--key={self.key}"]

    def copy(self, folder: pathlib.Path) -> "Files":
        folder.mkdir()
        return Files(*(pathlib.Path(shutil.copy(path, folder)) for path in dataclasses.astuple(self)))

    def connect(self, member: ManagedMember, port: int | None = None) -> "Connection":
        return Connection(self, member.host, port or member.port)

    def is_accepted(self, member: ManagedMember, port: int | None = None) -> bool:
        """Whether the member accepts the certificate, whichever authority it has itself."""
        try:
            connection = self.connect(member, port)
        except (ssl.SSLError, ConnectionResetError):
            return False
        try:
            return connection.is_served()
        finally:
            connection.close()


class Connection(http.client.HTTPSConnection):
    """One connection, which is never opened again. It does not verify the server."""

    def __init__(self, files: Files, host: str, port: int):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(files.certificate, files.key)
        super().__init__(host, port, context=context, timeout=CTL_SECONDS)
        self.auto_open = 0
        self.connect()

    def is_served(self) -> bool:
        try:
            self.request("GET", "/version")
            response = self.getresponse()
            response.read()
        except (OSError, http.client.HTTPException):
            return False
        return response.status == 200


def add_user(cluster: ManagedCluster, name: str, is_root: bool = False) -> None:
    """A user who is not root may use the keys that begin with "load"."""
    cluster.eventually("user", "add", name, "--no-password")
    if not is_root:
        cluster.ctl("role", "add", name)
        cluster.ctl("role", "grant-permission", name, "readwrite", "load", "--prefix")
    cluster.ctl("user", "grant-role", name, "root" if is_root else name)


def issue(cluster: ManagedCluster, user: str, folder: pathlib.Path, *flags: str) -> Files:
    done = cluster.ctl("user", "certificate", user, f"--output-dir={folder}", "-w=json", *flags)
    return Files(*(pathlib.Path(json.loads(done.stdout)[name]) for name in ("cacert", "cert", "key")))


def listed(cluster: ManagedCluster, kind: str, *flags: str) -> list[dict]:
    return json.loads(cluster.eventually(kind, "list", "-w=json", *flags))


def wait_until_rejected(files: Files, *members: ManagedMember) -> None:
    for member in members:
        eventually(f"a rejection at {member.name}", lambda member=member: not files.is_accepted(member))


def authority_secrets(member: ManagedMember) -> list[bytes]:
    """Parts of the active authorities' private keys, in PEM and in binary."""
    lines = [(member.data / f"tls/{name}-ca-key.pem").read_bytes().split(b"\n")[2] for name in ("peer", "client")]
    # The first line ends inside the private scalar, and the second begins with its last 20 bytes.
    return [line[:24] for line in lines] + [base64.b64decode(line[:24]) for line in lines]


def files_with(secrets: list[bytes], *roots: pathlib.Path) -> list[pathlib.Path]:
    paths = [path for root in roots for path in ([root] if root.is_file() else root.rglob("*")) if path.is_file()]
    return [path for path in paths if not path.is_symlink() and any(map(path.read_bytes().__contains__, secrets))]


class SteadyClient(threading.Thread):
    """Writes and reads at every member without retries, on lasting connections and on new ones."""

    def __init__(self, members: list[ManagedMember], files: Files):
        super().__init__(daemon=True)
        self.members, self.rounds, self.failures = members, 0, []
        self.credentials = grpc.ssl_channel_credentials(
            *(path.read_bytes() for path in (files.authority, files.key, files.certificate)))
        self._is_stopping = threading.Event()

    def _connect(self, member: ManagedMember) -> grpc.Channel:
        return grpc.secure_channel(f"{member.host}:{member.port}", self.credentials,
                                   [("grpc.use_local_subchannel_pool", 1)])

    def run(self) -> None:
        lasting = [self._connect(member) for member in self.members]
        while not self._is_stopping.wait(0.005):
            with self._connect(self.members[self.rounds % len(self.members)]) as new:
                calls = [channel.unary_unary(path).future(request, timeout=CTL_SECONDS)
                         for channel in (*lasting, new) for path, request in REQUESTS.items()]
                self.failures += [str(call.exception()) for call in calls if call.exception()]
            self.rounds += 1
        for channel in lasting:
            channel.close()

    def wait_for_progress(self) -> None:
        goal = self.rounds + 2 * len(self.members)
        eventually("the client's progress", lambda: self.rounds >= goal, 2 * CTL_SECONDS)

    def __enter__(self) -> Self:
        self.start()
        self.wait_for_progress()
        return self

    def __exit__(self, kind, *_) -> None:
        if kind is None:
            self.wait_for_progress()
        self._is_stopping.set()
        self.join()
        assert kind is not None or not self.failures, self.failures[:3]
