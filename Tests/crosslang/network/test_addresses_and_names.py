"""Listening and name resolution, as in Go. Each test has a network namespace of its own."""

import contextlib
import socket
import subprocess
import urllib.request

import pytest
from cluster_load import eventually
from harness import Cluster, Member, free_port, martlet_binary
from member_tools import succeed, wait_for_log
from name_server import NamedNetwork
from support.mock_bucket import MockBucket, get

pytestmark = pytest.mark.root


@pytest.fixture
def inside(tmp_path):
    """Runs a function in a network whose resolver asks 127.0.0.9, where nothing listens."""
    with contextlib.closing(NamedNetwork(tmp_path, {}, resolver="nameserver 127.0.0.9\n")) as network:
        yield network.run


def assert_both_families(port: int, path: str = "/health") -> None:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    eventually("IPv4", lambda: opener.open(f"http://127.0.0.1:{port}{path}", timeout=30).read())
    assert opener.open(f"http://[::1]:{port}{path}", timeout=30).read()


def test_the_wildcards_of_a_member_serve_both_families(inside):
    def body():
        member, metrics = Member("martlet"), free_port()
        ports = {"client": member.port, "peer": member.peer_port, "metrics": metrics}
        member.flags += [f"--listen-{name}-urls=http://0.0.0.0:{port}" for name, port in ports.items()]
        member.flags.append("--warning-unary-request-duration=1ns")
        with member:
            assert_both_families(member.port)
            assert_both_families(member.peer_port, "/version")
            assert_both_families(metrics)
            succeed(member, "put", "key", "value")
            wait_for_log(member, '"remote":"127.0.0.1:')
    inside(body)


def test_a_wildcard_leaves_room_for_an_ipv6_url(inside):
    def body():
        member = Member("martlet")
        member.flags.append(f"--listen-client-urls=http://0.0.0.0:{member.port},http://[::1]:{member.port}")
        with member:
            assert_both_families(member.port)
    inside(body)


@pytest.mark.parametrize(("program", "host"), [("gateway", "0.0.0.0"), ("grpc-proxy", "")])
def test_the_wildcards_of_proxies_serve_both_families(inside, program, host):
    def body():
        port = free_port()
        # The name's first address, ::1, refuses the connection.
        with Member("martlet") as member, subprocess.Popen(
                [martlet_binary(), program, "start", f"--endpoints=m1.localhost:{member.port}",
                 f"--listen-addr={host}:{port}"]) as proxy:
            try:
                assert_both_families(port)
            finally:
                proxy.kill()
    inside(body)


def test_a_bucket_below_localhost_is_on_this_machine(inside):
    def body():
        with MockBucket().serve() as s3:
            variables = {"AWS_ENDPOINT_URL": f"http://s3.localhost:{s3.server_port}", "no_proxy": "*",
                         "AWS_S3_ADDRESSING_STYLE": "virtual"}
            assert "there is no backup" in get(s3.environment() | variables)
    inside(body)


def test_a_name_stands_for_its_ipv4_address_in_peer_urls(inside, tmp_path):
    def body():
        (tmp_path / "hosts").write_text("::1 both.test\n127.0.0.1 both.test\n")
        subprocess.run(["mount", "--bind", tmp_path / "hosts", "/etc/hosts"], check=True)
        member = Member("martlet")
        member.initial_cluster = f"m1=http://both.test:{member.peer_port}"
        with member:
            succeed(member, "put", "key", "value")
    inside(body)


def test_a_slow_name_does_not_delay_other_peers(inside):
    def body():
        cluster = Cluster("martlet", 2)
        for member in cluster.members:
            member.initial_cluster += ",m3=http://slow.test:2380"
        with socket.socket(type=socket.SOCK_DGRAM) as silent:
            silent.bind(("127.0.0.9", 53))
            with cluster:
                first, second = cluster.members
                second.kill()
                wait_for_log(first, '"error":"Connection refused"')
                second.start()
    inside(body)
