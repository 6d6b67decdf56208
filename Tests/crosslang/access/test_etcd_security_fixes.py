"""Two ways around the permissions that etcd has closed in 3.7.5 and 3.7.6."""

import contextlib
import http.client
import json
import ssl
from collections.abc import Iterator

import grpc
import pytest
import sidecars
from certificates import Authority
from harness import Member, free_port
from member_tools import succeed
from support import fixtures
from support.unlinted import block, number

api = fixtures.api
pytestmark = pytest.mark.slow
ROOT = "--user=root:secret"


def enable_authentication(member: Member) -> None:
    """ann has permission only for the key `a`. The key `b` follows it."""
    for command in ("put a own", "put b other", "user add root:secret", "user add ann:secret", "role add one",
                    "user grant-role root root", "user grant-role ann one", "role grant-permission one readwrite a", "auth enable"):
        succeed(member, *command.split())


@pytest.fixture(params=["member", "proxy"])
def place(request) -> Iterator[Member | sidecars.Sidecar]:
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        enable_authentication(member)
        with sidecars.proxy(member.endpoint) if request.param == "proxy" else contextlib.nullcontext(member) as reached:
            yield reached


def test_an_empty_range_end_means_one_key(api, place):
    """Encoders omit an empty field, so the messages are built from bytes."""
    pb = api.pb
    only_a = block(1, b"a") + block(2, b"")
    with api.patient(place) as channel:
        def options(user: str) -> dict:
            token = api.grpc.AuthStub(channel).Authenticate(pb.AuthenticateRequest(name=user, password="secret"), timeout=60).token
            return {"metadata": [("token", token)], "timeout": 60}
        ann, root = options("ann"), options("root")

        def call(method: str, request: bytes):
            return getattr(pb, f"{method}Response").FromString(channel.unary_unary(f"/etcdserverpb.KV/{method}")(request, **ann))

        with pytest.raises(grpc.RpcError, match="permission denied"):
            call("Range", block(1, b"a") + block(2, b"\0"))
        # With a limit or a revision, a read takes other paths.
        for rest in (b"", number(3, 10), number(4, 3)):
            assert [pair.key for pair in call("Range", only_a + rest).kvs] == [b"a"]
        streamed = b"".join(channel.unary_stream("/etcdserverpb.KV/RangeStream")(only_a, **ann))
        assert b"own" in streamed and b"other" not in streamed
        is_own = number(2, 3) + block(3, b"a") + block(7, b"own") + block(64, b"")
        done = call("Txn", block(1, is_own) + block(2, block(1, only_a)))
        assert done.succeeded and done.responses[0].response_range.count == 1

        watch = channel.stream_stream("/etcdserverpb.Watch/Watch", response_deserializer=pb.WatchResponse.FromString)(
            iter([block(1, only_a + number(3, 1))]), **ann)
        assert call("DeleteRange", only_a).deleted == 1
        assert call("Txn", block(2, block(3, only_a))).responses[0].response_delete_range.deleted == 0
        events: list = []
        while len(events) < 2:
            events += next(watch).events
        watch.cancel()
        assert [event.kv.key for event in events] == [b"a", b"a"]
        assert api.grpc.KVStub(channel).Range(pb.RangeRequest(key=b"b"), **root).count == 1


def test_a_json_request_never_acts_as_the_certificate_of_the_server(tmp_path):
    """etcd's gateway calls its server with the server's certificate, which counted as the user without `Accept`."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue("server", common_name="root")
    port = free_port()
    member = Member("martlet")
    member.flags = [f"--listen-client-urls=http://{member.endpoint},https://127.0.0.1:{port}", f"--cert-file={certificate}",
                    f"--key-file={key}", "--client-cert-auth", f"--trusted-ca-file={authority.certificate}", "--bcrypt-cost=4"]
    with member:
        enable_authentication(member)
        for name in ("ann", "stranger"):
            context = ssl.create_default_context(cafile=authority.certificate)
            context.load_cert_chain(*authority.issue(name))
            for headers in ({}, {"Accept": "*/*"}, {"Accept": ""}, {"Grpc-Metadata-Martlet-Gateway": ""}):
                for path, field in (("kv/range", "key"), ("kv/deleterange", "key"), ("auth/user/get", "name"), ("lock/lock", "name")):
                    with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=60)) as connection:
                        connection.request("POST", f"/v3/{path}", json.dumps({field: "Yg=="}), headers)
                        assert "user name is empty" in json.load(connection.getresponse())["message"], (name, headers, path)
        assert succeed(member, ROOT, "get", "b").stdout == "b\nother\n"
