"""A Service for clients outside the pods' network: a Unix socket that leads to any ready pod."""

import contextlib
import random
import selectors
import socket
import socketserver
import tempfile
import threading

from support.kube.cluster import Kubernetes

CLIENT_PORT = 2379


class Service(socketserver.ThreadingUnixStreamServer):
    """With an ordinal, it leads to that pod even if it is not ready."""

    daemon_threads = True

    def __init__(self, kubernetes: Kubernetes, set_name: str, ordinal: int | None = None):
        self.kubernetes, self.set_name, self.ordinal = kubernetes, set_name, ordinal
        # The path of a test's own directory may be too long for a socket.
        self._folder = tempfile.TemporaryDirectory(prefix="martlet-test-service-")
        super().__init__(f"{self._folder.name}/socket", socketserver.BaseRequestHandler)
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
        self._folder.cleanup()

    def finish_request(self, request, _) -> None:
        pods = [pod for ordinal, pod in self.kubernetes.pods_of(self.set_name).items()
                if ordinal == self.ordinal or (self.ordinal is None and pod.is_ready and not pod.is_deleted)]
        if not pods:
            return
        with (contextlib.suppress(OSError), self.kubernetes.control_plane.run(socket.socket) as member,
              selectors.DefaultSelector() as selector):
            member.settimeout(10)
            member.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            member.connect((random.choice(pods).sandbox.address, CLIENT_PORT))
            selector.register(request, selectors.EVENT_READ, member)
            selector.register(member, selectors.EVENT_READ, request)
            while True:
                for key, _ in selector.select():
                    if not (data := key.fileobj.recv(1 << 16)):
                        return
                    key.data.sendall(data)
