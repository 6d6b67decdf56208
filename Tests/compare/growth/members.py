"""The servers of the trials."""

import contextlib
import pathlib
import subprocess
import urllib.request

import grpc
import harness
from member_tools import tool

FLAGS = [f"--quota-backend-bytes={32 << 30}", "--bcrypt-cost=4"]


class Member(harness.Member):
    """Its metrics and its health can be read without credentials."""

    def __init__(self, kind: str, flags: list[str], name: str = "m1"):
        self.metrics_address = f"http://127.0.0.1:{harness.free_port()}"
        super().__init__(kind, [*FLAGS, f"--listen-metrics-urls={self.metrics_address}", *flags], name=name,
                         release=harness.COMPARED_ETCD)
        self.data = pathlib.Path(self.directory, "data")
        # The path of the administrator's credentials, if the member needs them.
        self.config = ""

    def credentials(self) -> grpc.ChannelCredentials | None:
        return None

    def is_healthy(self) -> bool:
        with contextlib.suppress(OSError), urllib.request.urlopen(f"{self.metrics_address}/health", timeout=5):
            return True
        return False


class ManagedMember(Member):
    """The clients are the user root."""

    def __init__(self) -> None:
        super().__init__("martlet", [])
        # A rotation rewrites the file, so it is copied with the data.
        self.config = f"{self.data}/config.yaml"

    def command(self) -> list[str]:
        return [harness.martlet_binary(), "init", f"--name={self.name}", "--address=127.0.0.1", f"--data-dir={self.data}",
                f"--client-port={self.port}", f"--peer-port={self.peer_port}", f"--admin-config={self.config}", *self.flags]

    def credentials(self) -> grpc.ChannelCredentials | None:
        files = [pathlib.Path(self.directory, name) for name in ("ca.pem", "root-key.pem", "root.pem")]
        if not files[0].exists():
            subprocess.run([tool("martletctl"), f"--config={self.config}", "--dial-timeout=1m", "--command-timeout=1m",
                            "user", "certificate", "root"], cwd=self.directory, env={}, check=True, capture_output=True)
        return grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
