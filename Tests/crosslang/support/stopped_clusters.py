"""The stopped clusters in Tests/released. `Tests/released/make-cluster` writes one, and test_released_clusters.py starts them."""

import base64
import json
import pathlib

from harness import Member

from support.sessions import http

# The key of a put that only the leader has stored.
UNACKNOWLEDGED = "unacknowledged"
# The value of the cluster's setting.
QUOTA = 1 << 30
FLAGS = ["--enable-v2", "--bcrypt-cost=4"]
V2_LOGIN = "Basic " + base64.b64encode(b"root:rootpw").decode()


class FixedMember(Member):
    """Its addresses are part of the stored data. Its ports are below those of `free_port`."""

    def __init__(self, folder: pathlib.Path, network: str, number: int, flags: list[str]):
        super().__init__("martlet", [*FLAGS, *flags], str(folder / f"m{number}"), f"m{number}")
        self.host = f"{network}.{number}"
        self.port, self.peer_port = 9379, 9380
        self.initial_cluster = ",".join(f"m{other}=http://{network}.{other}:{self.peer_port}" for other in (1, 2, 3))

    @property
    def endpoint(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def peer_url(self) -> str:
        return f"http://{self.host}:{self.peer_port}"

    def command(self) -> list[str]:
        return [word.replace("//127.0.0.1:", f"//{self.host}:") for word in super().command()]


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def call(member: Member, path: str, token: str = "", **request) -> dict:
    return http(member, "POST", f"/v3/{path}", json.dumps(request).encode(), token)


def log_in(member: Member) -> str:
    return call(member, "auth/authenticate", name="root", password="rootpw")["token"]


def pairs(member: Member, token: str, **options) -> list[dict]:
    found = call(member, "kv/range", token, key=encoded("\0"), range_end=encoded("\0"), **options)["kvs"]
    return [pair for pair in found if pair["key"] != encoded(UNACKNOWLEDGED)]
