"""Relays on loopback, and clusters whose members reach each other through them."""

import contextlib
import queue
import socket
import threading
import time

from harness import Cluster, Member, free_port


class Relay:
    """Forwards connections from `outer_port` to `hidden_port`. It can delay data in both directions, and refuse connections."""

    def __init__(self, outer_port: int, hidden_port: int, delay: float = 0.0):
        self.outer_port, self.hidden_port, self.delay = outer_port, hidden_port, delay
        self.open_port()

    def open_port(self) -> None:
        self.sockets = [socket.create_server(("127.0.0.1", self.outer_port))]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                outer, _ = self.sockets[0].accept()
                self.sockets.append(outer)
                try:
                    inner = socket.create_connection(("127.0.0.1", self.hidden_port))
                except OSError:
                    outer.close()
                    continue
                self.sockets.append(inner)
                for source, target in ((outer, inner), (inner, outer)):
                    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    pieces = queue.Queue()
                    threading.Thread(target=self.read, args=(source, pieces), daemon=True).start()
                    threading.Thread(target=self.write, args=(target, pieces), daemon=True).start()

    def read(self, source: socket.socket, pieces: queue.Queue) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                pieces.put((time.monotonic() + self.delay, data))
        pieces.put(None)

    @staticmethod
    def write(target: socket.socket, pieces: queue.Queue) -> None:
        with contextlib.suppress(OSError):
            for due, data in iter(pieces.get, None):
                time.sleep(max(0.0, due - time.monotonic()))
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def close_port(self) -> None:
        """Ends the connections and refuses new ones."""
        for end in self.sockets:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()


class RelayedMember(Member, Relay):
    """Peers reach it through a relay."""

    def __init__(self, *arguments, **options):
        Member.__init__(self, *arguments, **options)
        Relay.__init__(self, self.peer_port, free_port())

    def open_port(self) -> None:
        """At the member's current peer port, which a test may have changed."""
        self.outer_port = self.peer_port
        super().open_port()

    def command(self) -> list[str]:
        flag = "--listen-peer-urls="
        return [f"{word.partition('://')[0]}://127.0.0.1:{self.hidden_port}" if word.startswith(flag) else word
                for word in super().command()]

    def close(self) -> None:
        super().close()
        self.close_port()


class RelayedCluster(Cluster):
    def _member(self, number: int) -> Member:
        return RelayedMember(self.kind, list(self.flags), name=f"m{number}")
