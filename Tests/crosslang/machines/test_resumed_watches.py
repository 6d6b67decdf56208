"""A client that resumes a watch after the revision in a response's header loses no event."""

import contextlib

import grpc
import pytest
from semantics import Server, WatchStream, wait_until
from sidecars import proxy
from support.unlinted import RawClient

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("is_proxied", [False, True])
def test_resuming_after_each_response(stubs, is_proxied):
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Server("martlet"))
        target = stack.enter_context(proxy(server.endpoint)) if is_proxied else server
        channel = stack.enter_context(grpc.insecure_channel(target.endpoint))
        written = [server.put(b"k", b"v" * 10_000).header.revision for _ in range(60)]
        seen, start = [], 1
        while start <= written[-1]:
            with WatchStream(server, channel=channel) as stream:
                stream.create(b"k", start_revision=start)
                response = stream.next()
            seen += [event.kv.mod_revision for event in response.events]
            start = response.header.revision + 1
        assert seen == written


def test_the_proxy_reports_no_progress_to_a_client_that_is_behind(stubs):
    with Server("martlet") as server, proxy(server.endpoint) as sidecar, RawClient(sidecar) as client:
        pb = server.pb
        stream = client.open("/etcdserverpb.Watch/Watch")
        responses = map(pb.WatchResponse.FromString, client.messages(stream))
        for key in (b"idle", b"busy"):
            client.send(stream, pb.WatchRequest(create_request=pb.WatchCreateRequest(key=key)).SerializeToString())
            assert next(responses).created
        written = [server.put(b"busy", b"v" * 100_000).header.revision for _ in range(20)]
        wait_until(lambda: server.metric("etcd_debugging_mvcc_watcher_total") == 1, "the proxy has suspended a watch")
        client.send(stream, pb.WatchRequest(progress_request=pb.WatchProgressRequest()).SerializeToString())
        seen = []
        while (response := next(responses)).events:
            seen += [event.kv.mod_revision for event in response.events]
        assert (seen, response.header.revision) == (written, written[-1])
