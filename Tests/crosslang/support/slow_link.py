"""A relay on loopback with little bandwidth, or with a server that is slow to begin."""

import contextlib
import socket
import threading
import time

from harness import free_port
from typing_extensions import Self


class SlowLink:
    def __init__(self, target: int, port: int | None = None, bytes_per_second: float = float("inf"),
                 opening_seconds: float = 0) -> None:
        """Each connection is accepted at once, and carries nothing for `opening_seconds`."""
        self.target, self.port = target, port or free_port()
        self.bytes_per_second, self.opening_seconds = bytes_per_second, opening_seconds
        self.carried_bytes = 0
        self.sockets = [socket.create_server(("127.0.0.1", self.port))]
        self.sockets[0].setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)

    @property
    def endpoint(self) -> str:
        return f"127.0.0.1:{self.port}"

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                outer, inner = self.sockets[0].accept()[0], socket.socket()
                self.sockets += [outer, inner]
                if inner.connect_ex(("127.0.0.1", self.target)):
                    outer.close()
                    continue
                for ends in ((outer, inner), (inner, outer)):
                    threading.Thread(target=self._carry, args=ends, daemon=True).start()

    def _carry(self, source: socket.socket, target: socket.socket) -> None:
        time.sleep(self.opening_seconds)
        with contextlib.suppress(OSError):
            while data := source.recv(4096):
                time.sleep(len(data) / self.bytes_per_second)
                self.carried_bytes += len(data)
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def __enter__(self) -> Self:
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        for end in self.sockets:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()
