"""S3 servers on loopback that check signatures, and a relay in front of them that injects faults.

    with s3_server() as s3, Relay(s3) as relay:
        subprocess.run([..., s3.url("prefix")], env={**os.environ, **relay.environment()})

`s3_server` is moto, or the real server that MARTLET_S3_SERVER names: garage, minio or seaweedfs.
Their programs are in MARTLET_S3_BIN_DIR, by default where `Tests/install --tests` puts Garage."""

import contextlib
import dataclasses
import functools
import http.client
import http.server
import json
import os
import pathlib
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator

import boto3
import botocore.config
import botocore.exceptions
from harness import ROOT, START_SECONDS, Member, free_port
from typing_extensions import Self

BUCKET = "backups"
REGION = "us-east-1"
SERVER = os.environ.get("MARTLET_S3_SERVER") or "moto"
BIN_DIR = pathlib.Path(os.environ.get("MARTLET_S3_BIN_DIR") or ROOT / ".build/s3-server/bin")
PROGRAMS = {"garage": BIN_DIR / "garage", "minio": BIN_DIR / "minio", "seaweedfs": BIN_DIR / "weed"}


@dataclasses.dataclass
class S3Server:
    """A running server with the empty bucket `BUCKET`."""

    port: int
    key_id: str
    secret: str

    def url(self, prefix: str) -> str:
        return f"s3://{BUCKET}/{prefix}"

    def environment(self, endpoint: str | None = None) -> dict[str, str]:
        """The variables for this server. They also override those of the caller's own account."""
        return {
            "AWS_ENDPOINT_URL": endpoint or f"http://127.0.0.1:{self.port}",
            "AWS_ACCESS_KEY_ID": self.key_id, "AWS_SECRET_ACCESS_KEY": self.secret,
            "AWS_REGION": REGION, "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "AWS_ENDPOINT_URL_S3": "", "AWS_SESSION_TOKEN": "", "AWS_PROFILE": "",
            "AWS_CA_BUNDLE": "", "no_proxy": "127.0.0.1,localhost", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_CONTAINER_CREDENTIALS_FULL_URI": "",
        }

    def connect(self, service: str, attempts: int = 1):
        return boto3.client(
            service, endpoint_url=f"http://127.0.0.1:{self.port}", region_name=REGION,
            aws_access_key_id=self.key_id, aws_secret_access_key=self.secret,
            config=botocore.config.Config(proxies={}, retries={"total_max_attempts": attempts}))

    @functools.cached_property
    def client(self):
        """boto3's client, to inspect and alter the bucket. moto takes no locks, so a listing may fail
        while a member adds or deletes objects."""
        return self.connect("s3", attempts=4)

    def objects(self, prefix: str = "") -> dict[str, int]:
        """The sizes by key."""
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix)
        return {item["Key"]: item["Size"] for page in pages for item in page.get("Contents", [])}

    def unfinished_uploads(self, prefix: str = "") -> list[str]:
        listing = self.client.list_multipart_uploads(Bucket=BUCKET, Prefix=prefix)
        return [upload["Key"] for upload in listing.get("Uploads", [])]


class S3Member(Member):
    """A member with its own AWS_* variables."""

    def __init__(self, variables: dict[str, str], *flags: str):
        super().__init__("martlet", list(flags))
        self.variables = variables

    def command(self) -> list[str]:
        return ["env", *map("=".join, self.variables.items()), *super().command()]


@contextlib.contextmanager
def _running(command: list[str], folder: str, set_up: Callable[[], object],
             **variables: str) -> Iterator[None]:
    """Starts a server, and repeats `set_up` until it succeeds."""
    log = pathlib.Path(folder, "server.log")
    environment = {k: v for k, v in os.environ.items()
                   if not k.startswith(("AWS_", "MINIO_", "GARAGE_", "WEED_"))}
    with log.open("wb") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=folder,
            env={**environment, "AWS_EC2_METADATA_DISABLED": "true", **variables})
    try:
        deadline = time.monotonic() + 2 * START_SECONDS
        while True:
            try:
                set_up()
                break
            except (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError,
                    subprocess.CalledProcessError) as error:
                if process.poll() is not None or time.monotonic() > deadline:
                    raise AssertionError(log.read_text(errors="replace")[-4000:]) from error
                time.sleep(0.1)
        yield
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def moto(page_keys: int = 1000) -> Iterator[S3Server]:
    """moto, whose listings have at most `page_keys` keys on a page."""
    port = free_port()
    iam = S3Server(port, "unchecked", "unchecked").connect("iam")
    # It checks every request after the three that create the user.
    with tempfile.TemporaryDirectory(prefix="martlet-test-moto-") as folder, _running(
            [sys.executable, "-m", "moto.server", "--host=127.0.0.1", f"--port={port}"], folder,
            lambda: iam.create_user(UserName="martlet"),
            INITIAL_NO_AUTH_ACTION_COUNT="3", MOTO_S3_DEFAULT_MAX_KEYS=str(page_keys)):
        policy = {"Version": "2012-10-17",
                  "Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}
        iam.put_user_policy(UserName="martlet", PolicyName="all", PolicyDocument=json.dumps(policy))
        key = iam.create_access_key(UserName="martlet")["AccessKey"]
        server = S3Server(port, key["AccessKeyId"], key["SecretAccessKey"])
        server.client.create_bucket(Bucket=BUCKET)
        yield server


@contextlib.contextmanager
def seaweedfs() -> Iterator[S3Server]:
    server = S3Server(free_port(), "martlet", "secret/of+the/tests")
    with tempfile.TemporaryDirectory(prefix="martlet-test-seaweedfs-") as folder:
        pathlib.Path(folder, "s3.json").write_text(json.dumps({"identities": [{
            "name": "martlet", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{"accessKey": server.key_id, "secretKey": server.secret}]}]}))
        ports = [f"-{part}.port{kind}={free_port()}"
                 for part in ("master", "volume", "filer") for kind in ("", ".grpc")]
        command = [
            PROGRAMS["seaweedfs"], "server", f"-dir={folder}", "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1", *ports,
            "-master.telemetry=false", "-master.volumeSizeLimitMB=256", "-volume.max=100",
            "-s3", "-s3.ip.bind=127.0.0.1", f"-s3.port={server.port}", "-s3.port.iceberg=0",
            f"-s3.port.grpc={free_port()}", f"-s3.config={folder}/s3.json",
            f"-s3.localSocket={folder}/s3.sock", f"-filer.localSocket={folder}/filer.sock"]
        with _running(command, folder, lambda: server.client.create_bucket(Bucket=BUCKET)):
            yield server


@contextlib.contextmanager
def minio() -> Iterator[S3Server]:
    server = S3Server(free_port(), "martlet", "secret/of+the/tests")
    with tempfile.TemporaryDirectory(prefix="martlet-test-minio-") as folder, _running(
            [PROGRAMS["minio"], "server", f"--address=127.0.0.1:{server.port}",
             f"--certs-dir={folder}/certs", f"{folder}/data"], folder,
            lambda: server.client.create_bucket(Bucket=BUCKET),
            MINIO_ROOT_USER=server.key_id, MINIO_ROOT_PASSWORD=server.secret, HOME=folder,
            MINIO_UPDATE="off", MINIO_CALLHOME_ENABLE="off", MINIO_BROWSER="off"):
        yield server


@contextlib.contextmanager
def garage() -> Iterator[S3Server]:
    """Garage, which has neither telemetry nor an update check."""
    server = S3Server(free_port(), "GK" + os.urandom(12).hex(), os.urandom(32).hex())
    with tempfile.TemporaryDirectory(prefix="martlet-test-garage-") as folder:
        rpc = f"127.0.0.1:{free_port()}"
        pathlib.Path(folder, "garage.toml").write_text(f"""
            metadata_dir = "{folder}/meta"
            data_dir = "{folder}/data"
            db_engine = "sqlite"
            replication_factor = 1
            rpc_bind_addr = "{rpc}"
            rpc_public_addr = "{rpc}"
            rpc_secret = "{os.urandom(32).hex()}"
            [s3_api]
            s3_region = "{REGION}"
            api_bind_addr = "127.0.0.1:{server.port}"
            """)
        program = [PROGRAMS["garage"], "-c", f"{folder}/garage.toml"]

        def run(*words: str) -> str:
            return subprocess.run([*program, *words], capture_output=True, text=True, check=True,
                                  timeout=START_SECONDS).stdout
        with _running([*program, "server"], folder, lambda: run("status")):
            run("layout", "assign", "-z", "test", "-c", "10G", run("node", "id", "-q")[:16])
            run("layout", "apply", "--version", "1")
            run("key", "import", "--yes", server.key_id, server.secret)
            run("bucket", "create", BUCKET)
            run("bucket", "allow", "--read", "--write", "--owner", BUCKET, "--key", server.key_id)
            yield server


def s3_server(page_keys: int = 1000,
              kind: str = SERVER) -> contextlib.AbstractContextManager[S3Server]:
    """Only moto has smaller pages than 1,000 keys."""
    if kind == "moto":
        return moto(page_keys)
    return {"garage": garage, "minio": minio, "seaweedfs": seaweedfs}[kind]()


class Exchange(http.server.BaseHTTPRequestHandler):
    """One request to the relay. A fault is a function that takes it and sends the response."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Relay"

    def relay(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        self.body = self.rfile.read(length)
        if len(self.body) < length:
            return hang_up(self)
        self.server.fault_for(self)(self)

    do_GET = do_PUT = do_POST = do_DELETE = relay

    def forward(self) -> tuple[int, dict[str, str], bytes]:
        """Passes the request on with its Host header, which is signed."""
        headers = {name: value for name, value in self.headers.items() if name != "Expect"}
        connection = http.client.HTTPConnection("127.0.0.1", self.server.target.port, timeout=120)
        with contextlib.closing(connection):
            connection.request(self.command, self.path, self.body or None, headers)
            response = connection.getresponse()
            own = ("connection", "content-length", "transfer-encoding")
            kept = {name: value for name, value in response.getheaders() if name.lower() not in own}
            return response.status, kept, response.read()

    def respond(self, status: int, headers: dict[str, str], body: bytes,
                sent_bytes: int | None = None) -> None:
        self.send_response_only(status)
        for name, value in {**headers, "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body[:sent_bytes])

    def log_message(self, *_) -> None:
        pass


Fault = Callable[[Exchange], None]


def no_fault(exchange: Exchange) -> None:
    exchange.respond(*exchange.forward())


def hang_up(exchange: Exchange) -> None:
    exchange.close_connection = True


def lose_response(exchange: Exchange) -> None:
    """The server executes the request, and the client does not learn that."""
    exchange.forward()
    hang_up(exchange)


def truncate(exchange: Exchange) -> None:
    """The connection ends in the middle of the response's body."""
    status, headers, body = exchange.forward()
    exchange.respond(status, headers, body, sent_bytes=len(body) // 2)
    hang_up(exchange)


def stall(exchange: Exchange) -> None:
    """No response, until the client closes the connection."""
    exchange.rfile.read(1)
    hang_up(exchange)


def slow(seconds: float) -> Fault:
    def fault(exchange: Exchange) -> None:
        time.sleep(seconds)
        no_fault(exchange)
    return fault


def answer(status: int, body: str, headers: dict[str, str] | None = None) -> Fault:
    return lambda exchange: exchange.respond(status, headers or {}, body.encode())


def error(status: int = 500, code: str = "InternalError", message: str = "injected",
          headers: dict[str, str] | None = None) -> Fault:
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
    return answer(status, body, headers)


@dataclasses.dataclass
class Rule:
    fault: Fault
    when: Callable[[Exchange], bool]
    # How many more requests it applies to.
    remaining: float


class Relay(http.server.ThreadingHTTPServer):
    """Forwards requests to `target`. With a certificate and its key, it serves HTTPS."""

    def __init__(self, target: S3Server, certificate: tuple[str, str] | None = None):
        super().__init__(("127.0.0.1", free_port()), Exchange)
        self.target = target
        self.scheme = "https" if certificate else "http"
        # The method, the path with the query, and the headers of every request.
        self.requests: list[tuple[str, str, dict[str, str]]] = []
        self.connections: list[socket.socket] = []
        self.rules: list[Rule] = []
        self.lock = threading.Lock()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(
                self.socket, server_side=True, do_handshake_on_connect=False)

    def environment(self) -> dict[str, str]:
        return self.target.environment(f"{self.scheme}://127.0.0.1:{self.server_port}")

    def inject(self, fault: Fault, times: float = float("inf"), method: str | None = None,
               path: str = "") -> Rule:
        """Applies a fault to the next requests with this method whose path and query contain
        `path`. Of several rules that match, the oldest applies."""
        rule = Rule(fault, lambda e: method in (None, e.command) and path in e.path, times)
        with self.lock:
            self.rules.append(rule)
        return rule

    def heal(self) -> None:
        with self.lock:
            self.rules.clear()

    @contextlib.contextmanager
    def cut_off(self) -> Iterator[None]:
        """Within the block, every new request loses its connection."""
        rule = Rule(hang_up, lambda _: True, float("inf"))
        with self.lock:
            self.rules.insert(0, rule)
        try:
            yield
        finally:
            rule.remaining = 0

    def fault_for(self, exchange: Exchange) -> Fault:
        with self.lock:
            self.requests.append((exchange.command, exchange.path, dict(exchange.headers)))
            for rule in self.rules:
                if rule.remaining > 0 and rule.when(exchange):
                    rule.remaining -= 1
                    return rule.fault
        return no_fault

    def process_request(self, request, client_address) -> None:
        self.connections.append(request)
        super().process_request(request, client_address)

    def handle_error(self, request, client_address) -> None:
        # Clients are killed, and reject certificates.
        if not isinstance(sys.exc_info()[1], OSError):
            super().handle_error(request, client_address)

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_) -> None:
        self.shutdown()
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self.server_close()
