"""The HTTP client for S3: certificates, proxies and broken responses."""

import base64
import contextlib
import select
import socket
import socketserver
import ssl
import threading
import time
from collections.abc import Iterator

import pytest
import s3_servers
from certificates import Authority
from harness import free_port
from support.mock_bucket import MockBucket, before_bucket, filled_bucket, get

pytestmark = pytest.mark.slow

ONCE = {"AWS_MAX_ATTEMPTS": "1"}


@pytest.fixture(scope="module")
def bucket() -> MockBucket:
    return filled_bucket()


@pytest.fixture(scope="module")
def authority(tmp_path_factory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


class Tunnel(socketserver.StreamRequestHandler):
    """HTTP CONNECT or SOCKS 5 for the user `me` with the password `p@ss`. It notes the requested
    host, but always connects to the relay."""

    rbufsize = 0

    def handle(self) -> None:
        with contextlib.suppress(OSError):
            if self.socks() if self.rfile.read(1) == b"\5" else self.connect():
                self.copy()

    def connect(self) -> bool:
        head = b"".join(iter(lambda: self.rfile.readline().strip(), b""))
        self.server.hosts.append(head.split()[1].decode())
        is_known = base64.b64encode(b"me:p@ss") in head
        self.wfile.write(self.server.response if is_known else b"HTTP/1.1 407 Reason\r\n\r\n")
        return is_known

    def socks(self) -> bool:
        def counted() -> bytes:
            return self.rfile.read(self.rfile.read(1)[0])
        assert 2 in counted()
        self.wfile.write(b"\5\2")
        is_known = (self.rfile.read(1), counted(), counted()) == (b"\1", b"me", b"p@ss")
        self.wfile.write(b"\1\0" if is_known else b"\1\1")
        if is_known:
            assert self.rfile.read(4) == b"\5\1\0\3"
            self.server.hosts.append(f"{counted().decode()}:{int.from_bytes(self.rfile.read(2))}")
            self.wfile.write(b"\5\0\0\1" + bytes(6))
        return is_known

    def copy(self) -> None:
        with socket.create_connection(("127.0.0.1", self.server.relay_port)) as relay:
            while True:
                source = select.select([relay, self.request], [], [])[0][0]
                if not (data := source.recv(1 << 16)):
                    return
                (self.request if source is relay else relay).sendall(data)


@contextlib.contextmanager
def tunnel(relay_port: int, certificate: tuple[str, str] | None) -> Iterator[socketserver.TCPServer]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), Tunnel) as server:
        server.relay_port, server.hosts, server.daemon_threads = relay_port, [], True
        server.response = b"HTTP/1.1 200 Reason\r\n\r\n"
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            server.socket = context.wrap_socket(
                server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


@pytest.mark.parametrize("scheme", ["http", "https", "socks5h"])
def test_requests_go_through_a_proxy(bucket, authority, scheme):
    own = authority.issue("proxy") if scheme == "https" else None
    with (bucket.serve(authority.issue("s3", san="DNS:s3.localhost")) as relay,
          tunnel(relay.server_port, own) as proxy):
        host = f"s3.localhost:{relay.server_port}"

        def variables(password: str) -> dict[str, str]:
            return {**relay.environment(), "AWS_ENDPOINT_URL": f"https://{host}",
                    "AWS_CA_BUNDLE": authority.certificate, "no_proxy": "none",
                    "https_proxy": f"{scheme}://me:{password}@127.0.0.1:{proxy.server_address[1]}"}
        assert get(variables("p%40ss")) == "4"
        assert set(proxy.hosts) == {host}
        assert not any("Proxy-Authorization" in headers for _, _, headers in relay.requests)
        error = get(variables("hunter2") | ONCE)
        assert "check the user and password" in error and "hunter2" not in error


def test_responses_to_connect(bucket, authority):
    with (bucket.serve(authority.issue("s3", san="DNS:s3.localhost")) as relay,
          tunnel(relay.server_port, None) as proxy):
        variables = {**relay.environment(), **ONCE, "no_proxy": "none",
                     "AWS_ENDPOINT_URL": f"https://s3.localhost:{relay.server_port}",
                     "AWS_CA_BUNDLE": authority.certificate,
                     "https_proxy": f"http://me:p%40ss@127.0.0.1:{proxy.server_address[1]}"}
        for head in (b"HTTP/1.0 200 Connection established", b"HTTP/1.1 200 OK\r\nContent-Length: 9",
                     b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked"):
            proxy.response = head + b"\r\n\r\n"
            assert get(variables) == "4", head
        proxy.response = b"HTTP/1.1 403 Forbidden\r\nContent-Length: 6\r\n\r\ndenied"
        assert "HTTP status 403" in get(variables)
        proxy.response = b"SSH-2.0\r\n\r\n"
        assert "the proxy does not speak HTTP" in get(variables)


def test_no_proxy_bypasses_the_proxy(bucket):
    with bucket.serve() as relay:
        variables = {**relay.environment(), **ONCE, "http_proxy": f"127.0.0.1:{free_port()}"}
        assert get(variables | {"no_proxy": "127.0.0.0/8"}) == "4"
        error = get(variables | {"no_proxy": "none"})
        assert "through the proxy" in error and "Connection refused" in error


def test_retry_after_is_honored(bucket):
    arrivals = []

    def is_throttled(_) -> bool:
        arrivals.append(time.monotonic())
        return arrivals[-1] < arrivals[0] + 1.9

    with bucket.serve() as relay:
        before_bucket(relay, s3_servers.error(429, "SlowDown", headers={"Retry-After": "2"}), is_throttled)
        assert get(relay.environment() | {"AWS_MAX_ATTEMPTS": "2"}) == "4"


def test_the_certificate_is_verified(bucket, authority):
    system = {**ONCE, "SSL_CERT_FILE": authority.certificate}
    with bucket.serve(authority.issue("s3")) as relay:
        assert get(relay.environment() | system) == "4"
        assert "AWS_CA_BUNDLE: " in get(relay.environment() | {"AWS_CA_BUNDLE": __file__})
    with bucket.serve(authority.issue("other", san="DNS:other.localhost")) as relay:
        assert "valid for other.localhost, not 127.0.0.1" in get(relay.environment() | system)
        assert relay.requests == []


def test_only_an_alternative_name_identifies_the_server(bucket, authority):
    def result(common_name: str, san: str) -> str:
        with bucket.serve(authority.issue("named", common_name, san=san)) as relay:
            return get(relay.environment() | ONCE | {"AWS_CA_BUNDLE": authority.certificate})
    assert result("other", "IP:127.0.0.1") == "4"
    assert "reissue it with this name in subjectAltName" in result("127.0.0.1", "")
    assert "not 127.0.0.1" in result("127.0.0.1", "DNS:other.localhost")


OK = b"HTTP/1.1 200 OK\r\n"
EMPTY = b"<ListBucketResult/>"


@pytest.mark.parametrize(("response", "cause"), [
    (OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\n<\r\n12\r\n" + EMPTY[1:] + b"\r\n0\r\n\r\n",
     "there is no backup"),
    (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 200 OK\r\n\r\n" + EMPTY, "there is no backup"),
    ((OK + b"Content-Length: 19\r\n\r\n" + EMPTY) * 2, "there is no backup"),
    (OK + b"Content-Length: 20\r\n\r\n" + EMPTY, "closed before the end"),
    (b"SSH-2.0-OpenSSH\r\n", "not valid HTTP"),
    (OK + b"Content-Length: -1\r\n\r\n", "not valid HTTP"),
    (OK + b"Name: value\r\n" * 100_000, "not valid HTTP"),
    (b"HTTP/1.1 101 Switch\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\nmore", "HTTP status 101"),
    (OK + b"\r\n" + b" " * (9 << 20), "more than 8 MiB"),
], ids=["chunked", "interim", "twice", "short", "other protocol", "length", "headers", "upgrade",
        "endless"])
def test_unusual_responses(bucket, response, cause):
    def respond(exchange: s3_servers.Exchange) -> None:
        s3_servers.hang_up(exchange)
        exchange.wfile.write(response)

    with bucket.serve() as relay:
        before_bucket(relay, respond)
        assert cause in get(relay.environment() | ONCE)
