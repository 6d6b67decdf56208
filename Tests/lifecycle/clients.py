"""The application: its connections, its light load, and its record of acknowledged writes."""

import contextlib
import functools
import importlib
import itertools
import pathlib
import threading
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import grpc
import yaml
from cluster_load import CHANNEL_OPTIONS

from lifecycle.beliefs import Belief, NotYet, expect, patiently

WRITE_PERIOD_SECONDS = 0.4
LOAD = {"key": b"load/", "range_end": b"load0"}
LEASE = 7


def lease_of(key: bytes) -> int:
    """A tenth of the keys have a lease that outlasts the run."""
    return LEASE if key.endswith(b"3") else 0


class Identity(NamedTuple):
    authority: bytes
    key: bytes
    certificate: bytes


class ConfigFile(NamedTuple):
    """A configuration file of martletctl."""

    identity: Identity
    urls: list[str]

    @staticmethod
    def read(path: pathlib.Path) -> "ConfigFile":
        expect(path.exists(), f"{path} is missing")
        return _parse(path.read_text())


@functools.cache
def _parse(text: str) -> ConfigFile:
    fields = yaml.safe_load(text)
    identity = Identity(*(fields[name].encode() for name in ("cacert", "key", "cert")))
    return ConfigFile(identity, fields["endpoints"])


class Endpoint(NamedTuple):
    name: str
    address: str
    identity: Identity | None
    # The name in the server's certificate, if that lacks the address.
    server_name: str = ""

    def call(self, method: str, seconds: float = 10, **fields: Any) -> Any:
        """Calls a method of the service KV or Lease once."""
        return self._call(_shared_channel(self), method, seconds, fields)

    def accepts(self, identity: Identity) -> bool:
        """Whether a new connection with this certificate can read."""
        assert self.identity
        trusting = identity._replace(authority=self.identity.authority)
        with _channel(self._replace(identity=trusting)) as channel, contextlib.suppress(NotYet):
            self._call(channel, "Range", 10, {"key": b"load/", "serializable": True})
            return True
        return False

    def _call(self, channel: grpc.Channel, method: str, seconds: float,
              fields: dict[str, Any]) -> Any:
        messages = importlib.import_module("rpc_pb2")
        request = getattr(messages, f"{method}Request")(**fields).SerializeToString()
        path = f"/etcdserverpb.{'Lease' if method.startswith('Lease') else 'KV'}/{method}"
        try:
            response = channel.unary_unary(path)(request, timeout=seconds)
        except grpc.RpcError as error:
            raise NotYet(f"{method} at {self.name}: {error.details()}") from None
        return getattr(messages, f"{method}Response").FromString(response)


def _channel(endpoint: Endpoint) -> grpc.Channel:
    options = [*CHANNEL_OPTIONS, ("grpc.enable_http_proxy", 0)]
    if not endpoint.identity:
        return grpc.insecure_channel(endpoint.address, options)
    if endpoint.server_name:
        options.append(("grpc.ssl_target_name_override", endpoint.server_name))
    credentials = grpc.ssl_channel_credentials(*endpoint.identity)
    return grpc.secure_channel(endpoint.address, credentials, options)


_shared_channel = functools.lru_cache(maxsize=8)(_channel)


class Ledger:
    """Every write has a new key, and goes to the next member."""

    def __init__(self, endpoints: Callable[[], list[Endpoint]]):
        # The revision of each key.
        self.acknowledged: dict[bytes, int] = {}
        # The oldest revision that must be readable.
        self.retained = 1
        # The revision that the last check has seen at every member, the backup and the standby.
        self.secured = 0
        # Holding it pauses the load.
        self.lock = threading.RLock()
        self._endpoints, self._numbers = endpoints, itertools.count()
        self._has_lease = False

    def write(self) -> int:
        return patiently(Belief.ACCESS, lambda: self._attempt(10))

    def up_to(self, revision: int) -> dict[bytes, int]:
        return {key: at for key, at in self.acknowledged.copy().items() if at <= revision}

    def accept_loss_after(self, revision: int) -> None:
        with self.lock:
            self.acknowledged = self.up_to(revision)

    def _attempt(self, seconds: float) -> int:
        with self.lock:
            number, endpoints = next(self._numbers), self._endpoints()
            expect(endpoints, "no member is running")
            key = b"load/%06d" % number
            endpoint = endpoints[number % len(endpoints)]
            if not self._has_lease and endpoint.call("LeaseTimeToLive", seconds, ID=LEASE).TTL < 0:
                endpoint.call("LeaseGrant", seconds, ID=LEASE, TTL=86_400)
            self._has_lease = True
            response = endpoint.call("Put", seconds, key=key, value=key, lease=lease_of(key))
            self.acknowledged[key] = response.header.revision
            return self.acknowledged[key]

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        has_ended = threading.Event()

        def load() -> None:
            while not has_ended.wait(WRITE_PERIOD_SECONDS):
                with contextlib.suppress(NotYet):
                    self._attempt(1)
        thread = threading.Thread(target=load, daemon=True)
        thread.start()
        try:
            yield
            assert thread.is_alive(), "the load has failed"
        finally:
            has_ended.set()
            thread.join()
