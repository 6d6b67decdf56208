"""--enable-distributed-tracing, against a collector that decodes with OpenTelemetry's own messages."""

import base64
import concurrent.futures
import contextlib
import importlib
import json
import os
import socket
import threading
import urllib.request

import grpc
import pytest
from cluster_load import eventually
from damage import metrics
from harness import Member, free_port
from member_tools import wait_for_log
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.proto.trace.v1.trace_pb2 import Span
from typing_extensions import Self

pytestmark = pytest.mark.slow

PARENT = "00f067aa0ba902b7"
ALWAYS = "--distributed-tracing-sampling-rate=1000000"


class Collector(trace_service_pb2_grpc.TraceServiceServicer):
    def __init__(self, address: str | None = None):
        self.address = address or f"127.0.0.1:{free_port()}"
        self.requests: list[trace_service_pb2.ExportTraceServiceRequest] = []
        self.rejected = 0
        self.error: grpc.StatusCode | None = None
        self.responds = threading.Event()
        self.responds.set()

    def Export(self, request, context):
        self.responds.wait()
        if self.error is not None:
            context.abort(self.error, "on purpose")
        self.requests.append(request)
        return trace_service_pb2.ExportTraceServiceResponse(partial_success={"rejected_spans": self.rejected})

    def __enter__(self) -> Self:
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
        trace_service_pb2_grpc.add_TraceServiceServicer_to_server(self, self.server)
        self.server.add_insecure_port(self.address)
        self.server.start()
        return self

    def __exit__(self, *_) -> None:
        self.responds.set()
        self.server.stop(0).wait()

    def spans(self) -> list[Span]:
        return [span for request in list(self.requests) for resource in request.resource_spans
                for scope in resource.scope_spans for span in scope.spans]

    def wait_for(self, trace: str, count: int = 2) -> list[Span]:
        """The spans of a trace, the call's first."""
        def complete() -> list[Span] | None:
            found = [span for span in self.spans() if span.trace_id.hex() == trace]
            return sorted(found, key=lambda span: -span.kind) if len(found) == count else None
        return eventually(f"{count} spans", complete)


class Client:
    def __init__(self, member: Member, channel: grpc.Channel):
        self.member = member
        self.pb = importlib.import_module("rpc_pb2")
        services = importlib.import_module("rpc_pb2_grpc")
        self.kv, self.lease = services.KVStub(channel), services.LeaseStub(channel)
        self.auth = services.AuthStub(channel)

    def call(self, method, request, *metadata: tuple[str, str], flags: str = "01") -> str:
        """Calls within a new trace, and returns its ID."""
        trace = os.urandom(16).hex()
        method(request, metadata=[("traceparent", f"00-{trace}-{PARENT}-{flags}"), *metadata], timeout=60)
        return trace

    def put(self, key: bytes = b"key", flags: str = "01") -> str:
        return self.call(self.kv.Put, self.pb.PutRequest(key=key, value=b"secret-value"), flags=flags)

    def read_many(self, count: int) -> None:
        request = self.pb.RangeRequest(key=b"many", serializable=True)
        for _ in range(count // 100):
            for call in [self.kv.Range.future(request, timeout=60) for _ in range(100)]:
                call.result()

    def dropped(self, reason: str) -> float:
        return metrics(self.member)[f'martlet_tracing_dropped_spans_total{{reason="{reason}"}}']

    def exported(self) -> float:
        return metrics(self.member)["martlet_tracing_exported_spans_total"]


@contextlib.contextmanager
def traced(address: str, *flags: str, prefix: str = "--", kind: str = "martlet"):
    flags = (f"{prefix}enable-distributed-tracing", f"{prefix}distributed-tracing-address={address}", *flags)
    with Member(kind, list(flags), release="3.5") as member, grpc.insecure_channel(member.endpoint) as channel:
        yield Client(member, channel)


@pytest.fixture
def collector(stubs):
    with Collector() as running:
        yield running


def attributes(owner) -> dict:
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in owner.attributes}


@pytest.mark.etcd
def test_a_call_has_the_span_that_etcd_exports(collector):
    seen = {}
    for kind in ("etcd", "martlet"):
        names = ["--experimental-distributed-tracing-service-name=store",
                 "--experimental-distributed-tracing-instance-id=one"]
        with traced(collector.address, *names, prefix="--experimental-", kind=kind) as client:
            trace = client.call(client.kv.Put, client.pb.PutRequest(key=b"key"), ("tracestate", "vendor=1"))
            span = collector.wait_for(trace, 1 if kind == "etcd" else 2)[0]
        assert 0 < span.start_time_unix_nano <= span.end_time_unix_nano and len(span.span_id) == 8
        assert (span.name, span.kind) == ("etcdserverpb.KV/Put", Span.SPAN_KIND_SERVER)
        assert (span.parent_span_id.hex(), span.trace_state, span.status.code) == (PARENT, "vendor=1", 0)
        resource = attributes(collector.requests[-1].resource_spans[0].resource)
        assert resource == {"service.name": "store", "service.instance.id": "one"}
        seen[kind] = attributes(span)
        assert seen[kind].pop("net.sock.peer.port") > 0
    assert seen["etcd"].items() <= seen["martlet"].items()


def test_operations_have_keys_but_no_values_or_credentials(collector):
    with traced(collector.address) as client:
        pb, kv = client.pb, client.kv
        put = pb.PutRequest(key=b"\xffkey" + b"y" * 1000, value=b"secret-value")
        txn = pb.TxnRequest(compare=[pb.Compare(key=b"c", target=pb.Compare.VALUE, value=b"secret-value")],
                            success=[{"request_put": pb.PutRequest(key=b"s", value=b"secret-value")}])
        cases = [
            (kv.Put, put, "put", {"key": "\ufffdkey" + "y" * 252}),
            (kv.Range, pb.RangeRequest(key=b"a", range_end=b"b", limit=3, keys_only=True), "range",
             {"range_begin": "a", "range_end": "b", "rev": 0, "limit": 3, "count_only": False, "keys_only": True}),
            (kv.DeleteRange, pb.DeleteRangeRequest(key=b"a"), "delete_range", {"range_begin": "a", "range_end": ""}),
            (kv.Txn, txn, "txn",
             {"compare_first_key": "c", "success_first_key": "s", "success_first_type": "put", "read_only": False,
              "success_first_lease": 0, "compare_len": 1, "success_len": 1, "failure_len": 0}),
            (kv.Compact, pb.CompactionRequest(revision=2), "compact", {"is_physical": False, "rev": 2}),
            (client.lease.LeaseGrant, pb.LeaseGrantRequest(ID=7, TTL=600), "lease_grant", {"id": 7, "ttl": 600}),
            (client.lease.LeaseRevoke, pb.LeaseRevokeRequest(ID=7), "lease_revoke", {"id": 7}),
        ]
        traces = [client.call(method, request, ("baggage", "secret-baggage")) for method, request, _, _ in cases]
        user = pb.AuthUserAddRequest(name="user", password="secret-password")
        collector.wait_for(client.call(client.auth.UserAdd, user), 1)
        for trace, (_, _, name, expected) in zip(traces, cases, strict=True):
            call, operation = collector.wait_for(trace)
            assert (operation.name, attributes(operation)) == (name, expected)
            assert operation.parent_span_id == call.span_id != operation.span_id

        trace = os.urandom(16).hex()
        with pytest.raises(grpc.RpcError) as failure:
            kv.Put(pb.PutRequest(), metadata=[("traceparent", f"00-{trace}-{PARENT}-01"), ("token", "secret-token")])
        call = eventually("the span", lambda: [
            span for span in collector.spans() if span.trace_id.hex() == trace and "/" in span.name])[0]
        assert attributes(call)["rpc.grpc.status_code"] == failure.value.code().value[0]
    assert not [request for request in collector.requests if b"secret" in request.SerializeToString()]


@pytest.mark.parametrize("rate", [0, 1000000])
def test_the_callers_decision_holds_and_an_invalid_parent_is_none(collector, rate):
    trace = "ab" * 16
    invalid = ["", "00", f"00-{trace.upper()}-{PARENT}-01", f"ff-{trace}-{PARENT}-01", f"00-{trace}-{'0' * 16}-01",
               f"00-{'0' * 32}-{PARENT}-01", f"00-{trace}-{PARENT}-01-x", f"00_{trace}-{PARENT}-01"]
    with traced(collector.address, f"--distributed-tracing-sampling-rate={rate}") as client:
        client.put(b"unsampled", flags="00")
        for text in invalid:
            client.kv.Put(client.pb.PutRequest(key=b"root"), metadata=[("traceparent", text)])
        client.kv.Put(client.pb.PutRequest(key=b"later"), metadata=[("traceparent", f"01-{trace}-{PARENT}-03-x")])
        # The calls of one connection are exported in order.
        collector.wait_for(client.put(b"sampled"))
    keys = [attributes(span)["key"] for span in collector.spans() if span.name == "put"]
    assert keys == ["root"] * (len(invalid) if rate else 0) + ["later", "sampled"]
    roots = {span.trace_id for span in collector.spans() if span.name.endswith("/Put") and not span.parent_span_id}
    assert len(roots) == keys.count("root")


def test_the_rate_is_per_million_and_batches_are_bounded(collector):
    with traced(collector.address, "--distributed-tracing-sampling-rate=250000") as client:
        client.read_many(2000)
        collector.wait_for(client.put())
        eventually("the count", lambda: client.exported() == len(collector.spans()))
    # The standard deviation is 19.
    assert 350 < sum(span.name == "range" for span in collector.spans()) < 650
    assert max(len(request.resource_spans[0].scope_spans[0].spans) for request in collector.requests) <= 512


def test_the_json_gateway_continues_the_trace_to_a_unix_socket(stubs, tmp_path_factory):
    address = f"unix://{tmp_path_factory.mktemp('otlp')}/socket"
    with Collector(address) as collector, traced(address) as client:
        for header in ("Traceparent", "Grpc-Metadata-Traceparent"):
            trace = os.urandom(16).hex()
            body = json.dumps({"key": base64.b64encode(b"json").decode()}).encode()
            request = urllib.request.Request(f"http://{client.member.endpoint}/v3/kv/put", body,
                                             {header: f"00-{trace}-{PARENT}-01"})
            urllib.request.urlopen(request, timeout=60).close()
            call, operation = collector.wait_for(trace)
            assert (call.parent_span_id.hex(), attributes(operation)) == (PARENT, {"key": "json"})


def test_lost_spans_are_counted_and_the_export_resumes(stubs):
    collector = Collector()
    with traced(collector.address) as client:
        client.put()
        eventually("a warning", lambda: "failed to export spans" in client.member.log())
        with collector:
            eventually("an export", lambda: client.put() and client.exported())
            collector.rejected = 1 << 40
            eventually("a rejection", lambda: client.put() and client.dropped("rejected"))
            assert client.dropped("rejected") < 1 << 20
            failed = client.dropped("export_failed")
            collector.error = grpc.StatusCode.INVALID_ARGUMENT
            eventually("a failure", lambda: client.put() and client.dropped("export_failed") > failed)
        wait_for_log(client.member, "the trace collector accepts spans again")


def test_a_hung_collector_stops_neither_requests_nor_the_shutdown(collector):
    collector.responds.clear()
    with traced(collector.address, ALWAYS) as client:
        eventually("a full queue", lambda: client.read_many(1000) or client.dropped("queue_full"))
        assert client.member.stop() == 0


def test_a_collector_that_never_speaks_does_not_stop_the_shutdown(stubs):
    with socket.create_server(("127.0.0.1", free_port())) as listener:
        listener.settimeout(60)
        with traced(f"127.0.0.1:{listener.getsockname()[1]}") as client:
            client.put()
            with listener.accept()[0]:
                assert client.member.stop() == 0
