"""Calls RPCs by names such as `KV/Range`, with dictionaries as requests."""

import collections
import contextlib
import importlib
import pathlib
import queue
from collections.abc import Iterable, Iterator
from typing import Any

import grpc
from google.protobuf import descriptor, message_factory
from semantics import CHANNEL_OPTIONS
from support.stubs import generate_stubs

Fields = dict[str, Any]
IN_FLIGHT = 64
# Filled by `load`.
METHODS: dict[str, descriptor.MethodDescriptor] = {}


def load(folder: pathlib.Path) -> None:
    generate_stubs(folder)
    for file in folder.glob("*_pb2.py"):
        for service in importlib.import_module(file.stem).DESCRIPTOR.services_by_name.values():
            METHODS.update({f"{service.name}/{method.name}": method for method in service.methods})


def prefix(text: str | bytes) -> Fields:
    key = text.encode() if isinstance(text, str) else text
    return {"key": key, "range_end": key[:-1] + bytes([key[-1] + 1])}


class Connection:
    def __init__(self, endpoint: str, credentials: grpc.ChannelCredentials | None = None):
        self.channel = (grpc.secure_channel(endpoint, credentials, CHANNEL_OPTIONS) if credentials
                        else grpc.insecure_channel(endpoint, CHANNEL_OPTIONS))
        self.metadata: list[tuple[str, str]] = []

    def close(self) -> None:
        self.channel.close()

    def log_in(self, user: str, password: str) -> None:
        self.metadata = [("token", self.call("Auth/Authenticate", name=user, password=password).token)]

    def _stub(self, name: str) -> Any:
        method = METHODS[name]
        request, response = map(message_factory.GetMessageClass, (method.input_type, method.output_type))
        kind = "_".join("stream" if is_stream else "unary" for is_stream in (method.client_streaming, method.server_streaming))
        return getattr(self.channel, kind)(f"/{method.containing_service.full_name}/{method.name}",
                                           lambda fields: request(**fields).SerializeToString(), response.FromString)

    def call(self, method: str, /, **fields: object) -> Any:
        """Returns the response, or an iterator of the responses."""
        return self._stub(method)(fields, metadata=self.metadata)

    def start(self, method: str, /, **fields: object) -> grpc.Future:
        return self._stub(method).future(fields, metadata=self.metadata)

    def many(self, method: str, requests: Iterable[Fields], in_flight: int = IN_FLIGHT) -> list[Any]:
        stub, pending, responses = self._stub(method), collections.deque(), []
        for fields in requests:
            if len(pending) == in_flight:
                responses.append(pending.popleft().result())
            pending.append(stub.future(fields, metadata=self.metadata))
        return responses + [future.result() for future in pending]

    @contextlib.contextmanager
    def stream(self, method: str, requests: Iterable[Fields]) -> Iterator[Iterator[Any]]:
        """Sends the requests, and keeps the stream open until the block ends."""
        pending: queue.SimpleQueue = queue.SimpleQueue()
        for fields in requests:
            pending.put(fields)
        responses = self._stub(method)(iter(pending.get, None), metadata=self.metadata)
        try:
            yield responses
        finally:
            responses.cancel()
            pending.put(None)

    @contextlib.contextmanager
    def watches(self, requests: list[Fields]) -> Iterator[Iterator[Any]]:
        """Creates the watches on one stream, and yields its events."""
        with self.stream("Watch/Watch", ({"create_request": fields} for fields in requests)) as responses:
            for _ in requests:
                response = next(responses)
                assert response.created and not response.canceled, response
            yield (event for response in responses for event in response.events)

    def count(self, text: str = "k/") -> int:
        return self.call("KV/Range", **prefix(text), count_only=True).count

    def revision(self) -> int:
        return self.call("KV/Range", key=b"k/").header.revision
