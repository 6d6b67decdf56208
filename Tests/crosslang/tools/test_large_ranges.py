"""The tools read a large range in bounded pieces, with few requests, and at one revision."""

import json
import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterable, Iterator

import pytest
import sidecars
from harness import Cluster, Member
from member_tools import catch_up, martletctl, succeed, tool
from semantics import Server
from support import bulk, fixtures
from support.releases import run_release
from support.teams import add_teams

pytestmark = pytest.mark.slow
api = fixtures.api

SMALL_KEYS, LARGE_KEYS = 5000, 150
LARGE_VALUE = b"v" * 1_000_000
PEAK_BYTES_MAX = 120 << 20
# A process of its own, because a child's peak includes that of the process from which it was forked.
MEASURE = """
import os, sys
_, status, usage = os.wait4(os.posix_spawn(sys.argv[1], sys.argv[1:], {}), 0)
print(usage.ru_maxrss << 10, file=sys.stderr)
sys.exit(os.waitstatus_to_exitcode(status))
"""


def put_all(server: Server, keys: Iterable[bytes], value: bytes = b"v") -> None:
    call = server.channel.unary_unary("/etcdserverpb.KV/Txn")
    puts = [bulk.field(2, bulk.field(2, bulk.field(1, key) + bulk.field(2, value))) for key in keys]
    for start in range(0, len(puts), 125):
        call(b"".join(puts[start:start + 125]), timeout=60, wait_for_ready=True)


def fill_mixed(server: Server) -> None:
    put_all(server, (b"quiet/leases/%05d" % number for number in range(SMALL_KEYS)))
    for number in range(LARGE_KEYS):
        server.put(b"quiet/secrets/%05d" % number, LARGE_VALUE)


def run_bounded(endpoint: str, *words: str) -> int:
    """Checks the command's peak memory, and returns the length of its output."""
    command = [sys.executable, "-c", MEASURE, tool("martletctl"), f"--endpoints={endpoint}", "--command-timeout=60s", *words]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        length = sum(map(len, iter(lambda: process.stdout.read(1 << 20), b"")))
        errors = process.stderr.read().decode()
    assert process.returncode == 0, errors
    assert int(errors.split()[-1]) < PEAK_BYTES_MAX
    return length


def counter(member: Member, name: str, labels: str = "") -> float:
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=60) as response:
        lines = response.read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if re.match(rf"{name}\b", line) and labels in line)


def cost(member: Member, *words: str) -> tuple[str, float, float]:
    """The command's output, its requests for keys, and the bytes of their responses."""
    def totals() -> tuple[float, float]:
        return (counter(member, "grpc_server_started_total", '"etcdserverpb.KV"'),
                counter(member, "etcd_network_client_grpc_sent_bytes_total"))
    before = totals()
    output = martletctl(member, "--command-timeout=60s", *words).stdout
    after = totals()
    return output, after[0] - before[0], after[1] - before[1]


@pytest.fixture(scope="module", params=["martlet", "etcd"])
def store(request, stubs) -> Iterator[Server]:
    with Server(request.param) as server:
        fill_mixed(server)
        yield server


@pytest.fixture(scope="module")
def mixed(stubs) -> Iterator[Server]:
    with Server("martlet") as server:
        fill_mixed(server)
        put_all(server, (b"noisy/%05d" % number for number in range(100)))
        add_teams(server)
        yield server


@pytest.fixture(scope="module", params=["martlet", "etcd"])
def member(request, stubs) -> Iterator[Server]:
    """Many small keys."""
    with Server(request.param) as server:
        put_all(server, (b"small/%03d/%03d" % divmod(number, 100) for number in range(50_000)))
        put_all(server, (b"large/%d/%05d" % divmod(number, 6000) for number in range(30_000)))
        yield server


@pytest.mark.parametrize("words", [
    pytest.param(words, marks=pytest.mark.exhaustive, id=" ".join(words))
    for words in (["export"], ["search", "secrets"], ["diff", "quiet/", "--rev=2"], ["get", "--tree"], ["usage"],
                  ["get", "quiet/", "--prefix"], ["get", "quiet/", "--prefix", "-w=json"], ["get", "", "--from-key", "--stream"],
                  ["undo", "quiet/", "--rev=2", "--dry-run"])])
def test_large_values_after_small_ones(store, words):
    assert run_bounded(store.endpoint, *words) > 0


@pytest.mark.exhaustive
def test_a_diff_with_a_file_that_lacks_the_large_values(store, tmp_path):
    path = tmp_path / "small.json"
    path.write_text(json.dumps([{"key": f"quiet/secrets/{number:05}", "value": "v"} for number in range(0, LARGE_KEYS, 2)]))
    assert run_bounded(store.endpoint, "diff", "quiet/", str(path)) > 0


def test_a_team_exports_through_the_proxy(mixed):
    with sidecars.proxy(mixed.endpoint) as proxy:
        assert run_bounded(proxy.endpoint, "--user=quiet:quiet", "export", "quiet/") > LARGE_KEYS * len(LARGE_VALUE)


@pytest.mark.exhaustive
def test_a_user_searches_several_ranges(mixed):
    succeed(mixed, "--user=root:root", "role", "grant-permission", "noisy", "--prefix", "read", "quiet/")
    lines = martletctl(mixed, "--user=noisy:noisy", "search", "--keys-only", "/").stdout.splitlines()
    assert len(lines) == 100 + SMALL_KEYS + LARGE_KEYS
    assert lines == sorted(set(lines))
    assert run_bounded(mixed.endpoint, "--user=noisy:noisy", "search", "secrets") > 0


@pytest.mark.release
@pytest.mark.exhaustive
def test_a_member_of_the_last_release_streams(stubs):
    with run_release(Server("martlet")) as server:
        fill_mixed(server)
        assert run_bounded(server.endpoint, "export") > LARGE_KEYS * len(LARGE_VALUE)


def test_small_directories_share_requests(member):
    output, requests, _ = cost(member, "ls", "small/")
    assert output.splitlines() == [f"small/{number:03}/" for number in range(500)]
    assert requests <= 15


def test_large_directories_are_skipped(member):
    output, requests, sent = cost(member, "ls", "large/")
    assert output.splitlines() == [f"large/{number}/" for number in range(5)]
    assert requests <= 10
    assert sent < 30_000


@pytest.mark.exhaustive
def test_requests_do_not_grow_with_the_keys(member):
    output, requests, _ = cost(member, "export")
    assert len(json.loads(output)) == 80_000
    assert requests <= (2 if member.kind == "martlet" else 40)


@pytest.mark.parametrize("flags", [
    pytest.param([], id="all"), pytest.param(["--min-mod-rev=30", "--max-mod-rev=500"], id="filtered", marks=pytest.mark.exhaustive)])
def test_a_tree_in_pieces_equals_the_whole_one(member, flags):
    is_equal = cost(member, "get", "--tree", *flags)[0] == cost(member, "get", "--tree", "--limit=999999", *flags)[0]
    assert is_equal


@pytest.mark.parametrize("flags", ["-w=json", *(
    pytest.param(flags, marks=pytest.mark.exhaustive)
    for flags in ("-w=simple", "-w=fields --limit=10001", "-w=protobuf", "-w=json --min-mod-rev=9"))])
def test_get_in_pieces_equals_one_response(member, flags):
    def output(*more: str) -> bytes:
        command = [tool("martletctl"), f"--endpoints={member.endpoint}", "--command-timeout=60s", "get", "large/", "--prefix"]
        return subprocess.run([*command, *flags.split(), *more], capture_output=True, env={}, timeout=120, check=True).stdout
    # Only the server can sort, so it sends one response.
    is_equal = output() == output("--order=ASCEND")
    assert is_equal


def test_an_export_keeps_its_revision_across_a_failover(api):
    with Cluster("martlet") as cluster:
        with api.patient(cluster.leader()) as channel:
            for number in range(300):
                request = api.pb.PutRequest(key=b"k/%03d" % number, value=b"v" * 100_000)
                api.grpc.KVStub(channel).Put(request, timeout=60)
        catch_up(cluster.members)
        command = [tool("martletctl"), f"--endpoints={cluster.endpoints}", "--command-timeout=60s", "export"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, env={}) as export:
            # The full pipe holds the stream open.
            beginning = export.stdout.read(8_000_000)
            succeed(cluster.members[0], "del", "k/299")
            succeed(cluster.members[0], "put", "k/300", "late")
            [streaming] = [each for each in cluster.members if counter(each, "grpc_server_started_total", '"RangeStream"')]
            streaming.kill()
            entries = json.loads(beginning + export.stdout.read())
        assert export.returncode == 0
        assert [entry["key"] for entry in entries] == [f"k/{number:03}" for number in range(300)]
        assert any(counter(each, "grpc_server_started_total", '"RangeStream"') for each in cluster.members if each is not streaming)
