"""Clients of each API that have their own loopback source addresses, for the accounting of load."""

import base64
import contextlib
import http.client
import json
import socket
import threading

from harness import Member
from member_tools import martletctl

APIS = ("grpc", "json", "v2")
SECONDS_MAX = 60


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


class GRPCReader:
    """A minimal HTTP/2 client, because grpcio cannot choose its source address."""

    PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0, b"") + frame(8, 0, 0, (1 << 30).to_bytes(4, "big"))

    def __init__(self, member: Member, source: str):
        self.socket = socket.create_connection(("127.0.0.1", member.port), SECONDS_MAX, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(self.PREFACE)
        self.stream = 1

    def get(self, *keys: bytes, method: bytes = b"Range", token: bytes = b"") -> None:
        """Serializable reads of keys below 128 bytes, all in flight at once. `DeleteRange` accepts the same message."""
        headers = b"".join(b"\0%c%s%c%s" % (len(name), name, len(value), value) for name, value in [
            (b":method", b"POST"), (b":scheme", b"http"), (b":path", b"/etcdserverpb.KV/" + method), (b":authority", b"test"),
            (b"content-type", b"application/grpc"), (b"te", b"trailers"), (b"token", token)] if value)
        requests = []
        for key in keys:
            message = b"\x0a%c%s\x38\x01" % (len(key), key)
            requests += [frame(1, 4, self.stream, headers),
                         frame(0, 1, self.stream, b"\0" + len(message).to_bytes(4, "big") + message)]
            self.stream += 2
        self.socket.sendall(b"".join(requests))
        waiting = len(keys)
        while waiting:
            head = self.input.read(9)
            assert len(head) == 9 and head[3] not in (3, 7), f"the stream or the connection was closed: {head!r}"
            payload = self.input.read(int.from_bytes(head[:3], "big"))
            kind, is_last = head[3], head[4] & 1
            if kind in (4, 6) and not is_last:
                self.socket.sendall(frame(kind, 1, 0, payload if kind == 6 else b""))
            waiting -= kind == 1 and is_last

    def close(self) -> None:
        self.input.close()
        self.socket.close()


class HTTPReader:
    """Reads through the JSON gateway or the v2 API, with a new connection for each request unless `keeps_alive`."""

    def __init__(self, member: Member, source: str, api: str, keeps_alive: bool = True):
        self.connection = http.client.HTTPConnection("127.0.0.1", member.port, SECONDS_MAX, (source, 0))
        self.api = api
        self.keeps_alive = keeps_alive

    def get(self, key: bytes) -> None:
        if self.api == "v2":
            self.connection.request("GET", f"/v2/keys{key.decode()}")
        else:
            body = json.dumps({"key": base64.b64encode(key).decode(), "serializable": True})
            self.connection.request("POST", "/v3/kv/range", body.encode())
        response = self.connection.getresponse()
        body = response.read()
        assert response.status == 200 or b"Key not found" in body, body
        if not self.keeps_alive:
            self.close()

    def close(self) -> None:
        self.connection.close()


def reader(member: Member, source: str, api: str, keeps_alive: bool = True):
    return GRPCReader(member, source) if api == "grpc" else HTTPReader(member, source, api, keeps_alive)


@contextlib.contextmanager
def repeating(step, pause: float = 0.01):
    """Calls `step` on another thread until the block ends."""
    done = threading.Event()
    failures = []

    def run() -> None:
        try:
            while not done.wait(pause):
                step()
        except (AssertionError, OSError, http.client.HTTPException) as error:
            failures.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
    assert not failures, failures


def top(member: Member, by: str, *flags: str) -> dict:
    """One report of `martletctl top`, with its rows also by name."""
    report = json.loads(martletctl(member, "top", f"--by={by}", "--sort=requests", "--count=1", "-w", "json", *flags).stdout)
    return {**report, "named": {row.get("name"): row for row in report["rows"]}}
