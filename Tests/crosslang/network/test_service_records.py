"""SRV records are looked up as resolv.conf says."""

import contextlib
import subprocess

import pytest
from harness import Member
from managed import program
from name_server import NamedNetwork

pytestmark = pytest.mark.root


@pytest.mark.parametrize("is_truncated", [False, True])
def test_a_search_domain_and_a_second_server(tmp_path, is_truncated):
    resolver = "search other.test example.test\nnameserver 127.0.0.9\nnameserver ::1\noptions ndots:5\n"
    with contextlib.closing(NamedNetwork(tmp_path, {}, resolver=resolver)) as network:
        network.cuts_datagrams = is_truncated

        def put() -> subprocess.CompletedProcess:
            with Member("martlet") as member:
                network.services["_etcd-client._tcp.etcd.example.test"] = [(0, 0, member.port, "localhost")]
                return subprocess.run([program("martletctl"), "--discovery-srv=etcd", "put", "k", "v"],
                                      capture_output=True, text=True, timeout=60, check=False)

        done = network.run(put)
    assert done.stdout == "OK\n", done
    assert "_etcd-client._tcp.etcd.other.test" in network.asked
