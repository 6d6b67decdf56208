"""A mock of the Kubernetes API over TLS, with tokens, roles and conflicts."""

import collections
import contextlib
import http.server
import json
import re
import socketserver
import ssl
import threading
import time
import uuid

from certificates import Authority

from support.kube.network import Sandbox
from support.kube.objects import Objects, Refusal

PORT = 443
PATH = re.compile(r"/(?:api|apis/(apps))/v1/namespaces/([\w-]+)/(\w+)(?:/([\w.-]+))?(/status)?")
VERBS = {"GET": "get", "PATCH": "patch", "POST": "create"}


class APIServer(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, sandbox: Sandbox, objects: Objects, faults: list[str]):
        self.address, self.objects, self.faults = sandbox.address, objects, faults
        # While it is false, every request fails with 503.
        self.is_available = True
        # The same for these pods.
        self.unreachable_for: set[str] = set()
        # While it is set, every request fails with 429 and this Retry-After. `throttled` has their pods, paths and times.
        self.retry_after: int | None = None
        self.throttled: list[tuple[str, str, float]] = []
        # Otherwise a request beyond the Role is a fault.
        self.expects_refusals = False
        # The pod's name and its service account, by token.
        self.tokens: dict[str, tuple[str, str]] = {}
        # How often each pod has tried to read the state Secret.
        self.polls: collections.Counter[str] = collections.Counter()
        self.authority = Authority(sandbox.folder)
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(*self.authority.issue("api", san=f"IP:{self.address}"))
        sandbox.run(lambda: socketserver.TCPServer.__init__(self, (self.address, PORT), Handler))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()

    def finish_request(self, request, client_address) -> None:
        request.settimeout(60)
        with contextlib.suppress(OSError), self.tls.wrap_socket(request, server_side=True) as secured:
            super().finish_request(secured, client_address)

    def respond(self, method: str, path: str, headers, body: bytes) -> dict:
        pod, account = self.tokens.get(headers.get("Authorization", "").removeprefix("Bearer "), ("", ""))
        self.polls[pod] += method == "GET" and path.endswith("-state")
        if self.retry_after is not None:
            self.throttled.append((pod, path, time.monotonic()))
            raise Refusal(429, "TooManyRequests")
        if not self.is_available or pod in self.unreachable_for:
            raise Refusal(503, "ServiceUnavailable")
        if not self.objects.get("serviceaccounts", account):
            raise Refusal(401, "Unauthorized")
        match = PATH.fullmatch(path.partition("?")[0])
        group, namespace, resource, name, part = match.groups("") if match else [""] * 5
        if (namespace != self.objects.namespace
                or not self.objects.allows(account, VERBS[method], group, resource + part, name)):
            if not self.expects_refusals:
                self.faults.append(f"the Role does not allow {pod} to {method} {path}")
            raise Refusal(403, "Forbidden")
        if method == "POST":
            event = {"kind": "Event", **json.loads(body)}
            event["metadata"].setdefault("name", uuid.uuid4().hex)
            return self.objects.put(event)
        item = self.objects.get(resource, name)
        if not item:
            raise Refusal(404, "NotFound")
        if method == "GET":
            return item
        if headers["Content-Type"] != f"application/{'strategic-' * bool(part)}merge-patch+json":
            raise Refusal(415, "UnsupportedMediaType")
        # A pod has only one condition here, so a strategic merge gives the same result.
        return self.objects.patch(item, json.loads(body))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        size = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(size)
        if len(body) < size:
            raise ConnectionResetError
        code = 201 if self.command == "POST" else 200
        try:
            with self.server.objects.lock:
                response = self.server.respond(self.command, self.path, self.headers, body)
        except Refusal as refusal:
            code = refusal.code
            response = {"kind": "Status", "code": code, "reason": str(refusal), "message": str(refusal)}
        content = json.dumps(response).encode()
        self.send_response(code)
        if code == 429:
            self.send_header("Retry-After", str(self.server.retry_after or 1))
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_PATCH = do_POST = do_GET

    def log_message(self, *_) -> None:
        pass
