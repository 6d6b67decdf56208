"""The flags and commands of etcdctl and etcdutl 3.6 and later."""

import json
import subprocess
import urllib.request

import pytest
from harness import Cluster, Member, etcdctl
from member_tools import martletctl, succeed, tool
from support.repairs import martletutl

pytestmark = pytest.mark.slow


def error(member: Member, *words: str) -> str:
    done = martletctl(member, *words, check=False)
    assert done.returncode != 0
    return done.stderr


def test_a_serializable_member_list_needs_no_quorum():
    with Cluster("martlet", 2) as cluster:
        member, other = cluster.members
        other.kill()
        assert len(succeed(member, "member", "list", "--consistency=s").stdout.splitlines()) == 2
        assert "unknown consistency" in error(member, "member", "list", "--consistency=x")


def test_streams_and_limits():
    with Member("martlet") as member:
        for number in range(8):
            etcdctl(member, "put", f"k{number}", stdin="v" * (1 << 20))
        words = ["get", "k", "--prefix", "--limit=7", "-w=json"]
        assert "larger than max" in error(member, *words, "--max-recv-bytes=5000000")
        is_equal = martletctl(member, *words, "--max-recv-bytes=5000000", "--stream").stdout == martletctl(member, *words).stdout
        assert is_equal
        assert "ResourceExhausted desc = trying to send" in error(member, "put", "new", "v" * 200, "--max-request-bytes=100")
        assert martletctl(member, "get", "new", "--max-request-bytes=100").stdout == ""
        assert "--max-recv-bytes" in martletctl(member, "options").stdout


def test_a_token_replaces_the_login(tmp_path):
    (tmp_path / "key").write_text("k" * 32)
    with Member("martlet", [f"--auth-token=jwt,priv-key={tmp_path}/key,sign-method=HS256"]) as member:
        for command in ("user add root:secret", "auth enable"):
            martletctl(member, *command.split())
        with urllib.request.urlopen(f"http://{member.endpoint}/v3/auth/authenticate", b'{"name":"root","password":"secret"}') as response:
            martletctl(member, "put", "k", "v", f"--auth-jwt-token={json.load(response)['token']}")
        for command in ("get", "watch"):
            assert "invalid auth token" in error(member, command, "k", "--auth-jwt-token=a.b.c")


def test_downgrade():
    with Member("martlet") as member:
        for words in (["validate", "3.6"], ["enable", "3.6"], ["cancel"]):
            assert succeed(member, "downgrade", *words).stdout.startswith(f"Downgrade {words[0]} success, cluster version 3.")
        assert "TARGET_VERSION not provided" in error(member, "downgrade", "enable")


def test_the_offline_tool_waits_for_the_lock():
    with Member("martlet") as member:
        waiting = subprocess.Popen([tool("martletutl"), "--timeout", "100s", "defrag", f"--data-dir={member.directory}/data"])
        assert "in use" in martletutl(member, "defrag", "--timeout=300ms", check=False).stderr
        member.stop()
        assert waiting.wait() == 0
