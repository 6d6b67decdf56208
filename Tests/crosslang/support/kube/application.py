"""A client of a release, and a light load that verifies every acknowledged write."""

import contextlib
import itertools
import threading
import time
from collections.abc import Iterator

import grpc
from cluster_load import API
from semantics import CHANNEL_OPTIONS

from support.kube.release import Release
from support.kube.service import Service

CALL_SECONDS = 10
WRITE_PERIOD_SECONDS = 0.05
# After this time, the writer tries a new connection.
WRITE_SECONDS = 1


class Application:
    """`tls` has the entries of a client Secret; by default, each connection reads the release's.
    `login` is a user and a password."""

    def __init__(self, api: API, release: Release, tls: dict[str, bytes] | None = None,
                 login: tuple[str, str] | None = None):
        self.api, self.release, self.tls, self.login = api, release, tls, login
        self.acknowledged: list[bytes] = []
        self._times: list[float] = []
        self._numbers = itertools.count()

    @contextlib.contextmanager
    def _connect(self, service: Service, stub: str) -> Iterator:
        """Yields a function that calls a method with the fields of its request."""
        target = f"unix:{service.server_address}"
        options = [*CHANNEL_OPTIONS, ("grpc.default_authority", self.release.service_host),
                   ("grpc.ssl_target_name_override", self.release.service_host)]
        tls = self.tls or self.release.client_secret()
        assert tls or not self.release.is_managed, "the client Secret is empty"
        credentials = grpc.ssl_channel_credentials(*map(tls.get, ("ca.crt", "tls.key", "tls.crt")))
        metadata = []
        with (grpc.secure_channel(target, credentials, options) if tls
              else grpc.insecure_channel(target, options)) as channel:
            def call(method: str, seconds: float = CALL_SECONDS, stub: str = stub, **fields):
                descriptor = self.api.pb.DESCRIPTOR.services_by_name[stub].methods_by_name[method]
                request = getattr(self.api.pb, descriptor.input_type.name)(**fields)
                function = getattr(getattr(self.api.grpc, f"{stub}Stub")(channel), method)
                return function(request, timeout=seconds, metadata=metadata)
            if self.login:
                name, password = self.login
                metadata.append(("token", call("Authenticate", 3, "Auth", name=name, password=password).token))
            yield call

    def _service(self, ordinal: int | None = None) -> contextlib.closing:
        return contextlib.closing(Service(self.release.kubernetes, self.release.set_name, ordinal))

    def attempt(self, method: str, ordinal: int | None = None, **fields):
        """Calls a method such as KV.Put once, through the Service or at one pod."""
        stub, name = method.split(".")
        with self._service(ordinal) as service, self._connect(service, stub) as call:
            return call(name, **fields)

    def call(self, method: str, ordinal: int | None = None, **fields):
        """Repeats the call until it succeeds."""
        return self.release.kubernetes.wait(method, lambda: self.attempt(method, ordinal, **fields))

    def assert_refused(self, text: str, method: str, **fields) -> None:
        """Repeats the call until it fails with the text. It must never succeed."""
        def outcome() -> str:
            try:
                return f"a response: {self.attempt(method, **fields)}"
            except grpc.RpcError as error:
                assert text in error.details(), error
                return "a refusal"
        assert self.release.kubernetes.wait(method, outcome) == "a refusal"

    def keys(self, ordinal: int | None = None) -> set[bytes]:
        pairs = self.call("KV.Range", ordinal, key=b"app/load/", range_end=b"app/load0").kvs
        assert all(pair.value == pair.key for pair in pairs)
        return {pair.key for pair in pairs}

    def verify(self) -> None:
        acknowledged = set(self.acknowledged)
        for ordinal in self.release.pods:
            missing = acknowledged - self.keys(ordinal)
            assert not missing, f"pod {ordinal} lacks acknowledged writes: {sorted(missing)}"

    def wait_for_writes(self) -> None:
        wanted = len(self.acknowledged) + 3
        self.release.kubernetes.wait("writes", lambda: len(self.acknowledged) >= wanted)

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        has_ended = threading.Event()
        with self._service() as service:
            thread = threading.Thread(target=self._write, args=[service, has_ended], daemon=True)
            thread.start()
            try:
                yield
            finally:
                has_ended.set()
                thread.join()

    @contextlib.contextmanager
    def case(self, name: str, is_available: bool = True) -> Iterator[None]:
        """Writes during the block and until the release is complete again, then verifies all writes.
        If the cluster is not available at first, the pause counts from the start of the block."""
        with self.writing():
            if is_available:
                self.wait_for_writes()
            self._times = [time.monotonic()]
            yield
            self.release.wait_until_complete()
            self.wait_for_writes()
        self.verify()
        pause = max(later - earlier for earlier, later in itertools.pairwise(self._times))
        print(f"\n{name} ({'managed' if self.release.is_managed else 'plain'}): longest pause {pause:.2f} s, "
              f"{len(self._times) - 1} writes in {self._times[-1] - self._times[0]:.1f} s")

    def _write(self, service: Service, has_ended: threading.Event) -> None:
        while not has_ended.wait(WRITE_PERIOD_SECONDS):
            with contextlib.suppress(grpc.RpcError, AssertionError), self._connect(service, "KV") as call:
                while not has_ended.is_set():
                    key = b"app/load/%06d" % next(self._numbers)
                    call("Put", WRITE_SECONDS, key=key, value=key)
                    self._times.append(time.monotonic())
                    self.acknowledged.append(key)
                    has_ended.wait(WRITE_PERIOD_SECONDS)
