"""A transfer that makes progress is not abandoned, and a slow member is not taken for a dead one."""

import base64
import concurrent.futures
import contextlib
import json
import os
import subprocess
import time
import urllib.request

import pytest
from cluster_load import eventually
from harness import Cluster, Member, free_port
from member_tools import martletctl, succeed, tool
from s3_servers import S3Member
from support.mock_bucket import URL, MockBucket
from support.slow_link import SlowLink

pytestmark = pytest.mark.exhaustive

# 400 kbit/s.
RATE = 50_000


def put_random(endpoint: str, key: str, size: int) -> None:
    body = {"key": base64.b64encode(key.encode()).decode(), "value": base64.b64encode(os.urandom(size)).decode()}
    urllib.request.urlopen(f"http://{endpoint}/v3/kv/put", json.dumps(body).encode(), timeout=200).close()


def behind_link(member: Member, scheme: str = "http", **options: float) -> SlowLink:
    hidden = free_port()
    member.flags.append(f"--listen-peer-urls={scheme}://127.0.0.1:{hidden}")
    return SlowLink(hidden, member.peer_port, **options)


def add_learner(cluster: Cluster) -> Member:
    learner = cluster.joiner()
    succeed(cluster.members[0], "member", "add", learner.name, "--learner", f"--peer-urls={learner.peer_url}")
    return learner


def wait_for_key(member: Member, key: str, seconds: float = 60) -> None:
    eventually(key, lambda: key in martletctl(member, "get", key, "--keys-only", "--consistency=s").stdout,
               seconds, pause=2)


def test_a_snapshot_completes():
    with Cluster("martlet", 1) as cluster:
        leader = cluster.members[0]
        for number in range(6):
            put_random(leader.endpoint, f"key{number}", 1_000_000)
        learner = add_learner(cluster)
        with behind_link(learner, bytes_per_second=RATE) as link:
            learner.start(wait=False)
            wait_for_key(learner, "key5", 200)
            assert "received and saved database snapshot" in learner.whole_log()
            assert link.carried_bytes < 7_000_000


def test_a_large_entry_is_sent_once():
    cluster = Cluster("martlet", 1)
    # Entries can also travel on the learner's connections to the leader.
    with behind_link(cluster.members[0], bytes_per_second=RATE), cluster:
        leader, learner = cluster.members[0], add_learner(cluster)
        succeed(leader, "put", "first", "1")
        with behind_link(learner, bytes_per_second=RATE) as link:
            learner.start(wait=False)
            wait_for_key(learner, "first")
            learner.stop()
            put_random(leader.endpoint, "large", 1_000_000)
            learner.start(wait=False)
            wait_for_key(learner, "large")
            succeed(leader, "put", "last", "1")
            wait_for_key(learner, "last")
            assert link.carried_bytes < 2_000_000


def test_members_with_slow_handshakes_elect_a_leader():
    cluster = Cluster("martlet", 2, ["--peer-auto-tls"])
    with contextlib.ExitStack() as stack:
        for member in cluster.members:
            member.initial_cluster = member.initial_cluster.replace("http:", "https:")
            member.flags.append(f"--initial-advertise-peer-urls=https://127.0.0.1:{member.peer_port}")
            stack.enter_context(behind_link(member, "https", opening_seconds=4))
        stack.enter_context(cluster)
        succeed(cluster.members[0], "put", "key", "value")


def test_a_client_connects_despite_slow_handshakes():
    with Member("martlet") as member, SlowLink(member.port, opening_seconds=3) as link:
        subprocess.run([tool("martletctl"), f"--endpoints={link.endpoint}", "--command-timeout=25s", "get", "key"],
                       check=True, timeout=60)


def test_a_read_may_use_its_whole_deadline():
    with (Member("martlet") as member, SlowLink(member.port, bytes_per_second=RATE) as one,
          SlowLink(member.port, bytes_per_second=RATE) as other):
        put_random(member.endpoint, "key", 16 * RATE)
        subprocess.run([tool("martletctl"), f"--endpoints={one.endpoint},{other.endpoint}", "--command-timeout=30s",
                        "get", "key"], check=True, timeout=60, stdout=subprocess.DEVNULL)


def test_requests_and_a_saved_snapshot_may_take_minutes(tmp_path):
    with (Member("martlet") as member, SlowLink(member.port, bytes_per_second=10_000) as link,
          concurrent.futures.ThreadPoolExecutor() as pool):
        put_random(member.endpoint, "stored", 800_000)
        command = [tool("martletctl"), f"--endpoints={link.endpoint}"]
        transfers = [
            pool.submit(put_random, link.endpoint, "json", 600_000),
            pool.submit(subprocess.run, [*command, "--command-timeout=200s", "put", "grpc"], input=b"x" * 800_000,
                        check=True),
            pool.submit(subprocess.run, [*command, "snapshot", "save", tmp_path / "db"], check=True, timeout=200),
        ]
        assert [transfer.exception() for transfer in transfers] == [None] * 3


@pytest.mark.parametrize("is_buffered", [False, True], ids=["direct", "through a buffering proxy"])
def test_a_slow_upload_to_s3_completes(is_buffered):
    class Bucket(MockBucket):
        def __call__(self, exchange) -> None:
            time.sleep(len(exchange.body) / RATE if is_buffered else 0)
            super().__call__(exchange)

    with (Bucket().serve() as s3,
          SlowLink(s3.server_port, bytes_per_second=float("inf") if is_buffered else RATE) as link,
          S3Member(s3.environment() | {"AWS_ENDPOINT_URL": f"http://{link.endpoint}"},
                   f"--backup-url={URL}") as member):
        def is_uploaded(revision: int) -> bool:
            return f"written up to revision {revision} " in martletctl(member, "status", check=False).stdout

        eventually("a base snapshot", lambda: is_uploaded(1), pause=1)
        put_random(member.endpoint, "key", 26 * RATE)
        eventually("the segment", lambda: is_uploaded(2), 90, pause=3)
        uploads = [path for _, path, headers in s3.requests if int(headers.get("Content-Length", 0)) > RATE]
        assert uploads.count(uploads[0]) == (2 if is_buffered else 1)
