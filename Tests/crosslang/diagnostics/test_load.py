"""`martletctl top --by`, `martletctl slow` and the console's Load page. Rates depend on the machine, so the tests compare
the sources with each other; `compare/load.py` checks the rates themselves."""

import contextlib
import json
import subprocess
import urllib.request

import pytest
import terminals
from browser import Browser, Page
from cluster_load import eventually
from console import Console
from harness import Cluster, Member, paused
from member_tools import martletctl, succeed, tool
from support.load_clients import APIS, GRPCReader, reader, repeating, top
from support.status import remedy

pytestmark = pytest.mark.slow

ALL_ARE_SLOW = "--warning-unary-request-duration=1ns"
HOSTILE = b"/\x1b[2J<img src=x>\n/\xff/key"


@pytest.fixture(scope="module")
def member():
    with Member("martlet", ["--enable-v2"]) as running:
        yield running


@contextlib.contextmanager
def reading(*plan):
    """Repeats a list of reads, each of which is a client and a key."""
    def step() -> None:
        for client, key in plan:
            client.get(key)

    try:
        with repeating(step):
            yield
    finally:
        for client, _ in plan:
            client.close()


@contextlib.contextmanager
def watching(member: Member, *words: str):
    with subprocess.Popen([tool("martletctl"), f"--endpoints={member.endpoint}", "watch", *words], env={},
                          stdout=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def wait_for_half(member: Member, by: str, name: str, *flags: str) -> dict:
    def look() -> dict:
        report = top(member, by, *flags)
        assert report["rows"] and report["rows"][0].get("name") == name, report
        assert 0.45 <= report["rows"][0]["share"] <= 0.55, report
        return report
    return eventually(f"{name} has half of the load", look)


@pytest.mark.parametrize("api", APIS)
def test_the_client_that_sends_half_of_the_load(member, api) -> None:
    network = f"127.1.{APIS.index(api)}"
    heavy = reader(member, f"{network}.200", api, keeps_alive=False)
    plan = []
    for number in range(1, 50):
        plan += [(heavy, b"/%s/heavy/%d" % (api.encode(), number)),
                 (reader(member, f"{network}.{number}", api), b"/%s/light%d/key" % (api.encode(), number))]
    with reading(*plan):
        row = wait_for_half(member, "client", f"{network}.200")["rows"][0]
        assert row["bytes_in"] > 0 and row["bytes_out"] > 0 and row["writes"] == 0
        wait_for_half(member, "prefix", f"/{api}/heavy/")
        eventually("depth 1", lambda: top(member, "prefix", "--depth=1")["named"].get(f"/{api}/", {}).get("share", 0) > 0.9)
        method = "v2/keys/GET" if api == "v2" else "KV/Range"
        eventually("the method", lambda: top(member, "method")["named"].get(method, {}).get("share", 0) > 0.9)


def test_programs_on_one_host_are_told_apart(member) -> None:
    heavy, *others = [GRPCReader(member, "127.1.9.1") for _ in range(13)]
    name = f"127.1.9.1:{heavy.socket.getsockname()[1]}"
    with reading(*[(client, b"key") for other in others for client in (heavy, other)]):
        wait_for_half(member, "connection", name)
        eventually("the connection below its host",
                   lambda: f"   {name}\n" in martletctl(member, "top", "--by=client", "--count=1").stdout)

        def reads() -> bool:
            row, = json.loads(martletctl(member, "top", "--count=1", "--interval=200ms", "-w", "json").stdout)
            return int(row["READS/S"] or 0) > 0 and row["WRITES/S"] == "0"
        eventually("the member's reads", reads)


def test_watchers_and_events(member) -> None:
    def row() -> dict:
        return top(member, "prefix", "--sort=watchers")["named"].get("/watched/", {})

    def put() -> None:
        request = urllib.request.Request(f"http://{member.endpoint}/v3/kv/put", b'{"key": "L3dhdGNoZWQvYQ=="}')
        urllib.request.urlopen(request, timeout=60).close()

    def has_two_events_for_each_write() -> bool:
        found = row()
        return found.get("writes", 0) > 0 and 1.8 <= found["events"] / found["writes"] <= 2.2

    with watching(member, "/watched/", "--prefix"), watching(member, "/watched/a"), watching(member, "/watched/b"):
        eventually("three watchers", lambda: row().get("watchers") == 3)
        assert top(member, "client")["named"]["127.0.0.1"]["watchers"] == 3
        with repeating(put):
            eventually("two events for each write", has_two_events_for_each_write)
    eventually("no watchers", lambda: top(member, "user")["total"]["watchers"] == 0)


def test_invalid_arguments(member) -> None:
    for words, complaint in {
        "top --by=host": "--by must be one of client, connection", "top --by=user --sort=size": "--sort must be one of",
        "top --by=prefix --depth=5": "between 1 and 4", "top --by=user --depth=1": "requires --by prefix",
        "top --sort=time": "--sort requires --by", "slow --limit=0": "must be positive", "slow now": "no arguments",
        "top --by=user --count=1 --limit=1001": "at most 1000", "top --by=user --count=1 --interval=0": "must be positive",
        "top --by=user --count=1 --cluster=false": "all members", "top --by=user --count=-1": "must not be negative",
    }.items():
        done = martletctl(member, *words.split(), check=False)
        assert done.returncode != 0 and complaint in done.stderr, (words, done.stderr)


def test_plain_top_accepts_what_it_always_has(member) -> None:
    assert "ENDPOINT" in succeed(member, "top", "--count=1", "--interval=0", "--cluster=false").stdout


def test_names_differ_from_labels_and_truncation_is_marked(member) -> None:
    names = {"(total)": '"(total)"', " ": '" "', "é" * 47 + "日本": "é" * 47 + "…"}
    with reading(*[(GRPCReader(member, "127.1.6.1"), key.encode()) for key in names]):
        def are_listed() -> bool:
            text = martletctl(member, "top", "--by=prefix", "--count=1", "--limit=1000").stdout
            assert all(f"  {name}\n" in text for name in names.values()), text
            return True
        eventually("the names", are_listed)


def test_the_table_fits_the_terminal(member) -> None:
    command = ["sh", "-c", 'stty cols 80 rows 10 <&1 && exec "$@"', "sh", tool("martletctl"), f"--endpoints={member.endpoint}",
               "--command-timeout=60s", "top", "--by=prefix", "--sort=bytes-in", "--count=2", "--interval=100ms"]

    def full_screen() -> list[str]:
        lines = terminals.run(command, "out").terminal.split("\x1b[2J")[-1].splitlines()
        assert sum("/wide" in line for line in lines) >= 7, lines
        return lines
    with reading(*[(GRPCReader(member, "127.1.5.1"), b"/wide%d/%s/key" % (number, b"x" * 60)) for number in range(12)]):
        lines = eventually("a full screen", full_screen)
    assert len(lines) == 9 and max(map(len, lines)) <= 80, lines
    assert "IN/S" in lines[0] and lines[-1].endswith("(total)") and any(line.endswith("x…") for line in lines), lines


def test_endpoints_without_reports_are_skipped(member, etcd) -> None:
    for endpoints in [(etcd.endpoint, member.endpoint), (member.endpoint, etcd.endpoint)] * 2:
        for words in ("top --by=user --count=1", "slow"):
            done = subprocess.run([tool("martletctl"), f"--endpoints={','.join(endpoints)}", "--dial-timeout=60s",
                                   "--command-timeout=60s", *words.split()],
                                  env={}, capture_output=True, text=True, timeout=120, check=False)
            assert done.returncode == 0, done.stderr


def test_etcd_has_no_reports(etcd) -> None:
    assert "does not report load" in martletctl(etcd, "top", "--by=client", check=False).stderr


def test_users_and_their_slow_requests() -> None:
    with Member("martlet", [ALL_ARE_SLOW, "--bcrypt-cost=4"]) as member:
        for words in ("user add root:secret", "user grant-role root root", "user add alice:secret", "role add writer",
                      "role grant-permission writer readwrite shop/ --prefix", "user grant-role alice writer",
                      "auth enable"):
            succeed(member, *words.split())
        root, alice = "--user=root:secret", "--user=alice:secret"
        for words in ("top --by=user --count=1", "slow"):
            done = martletctl(member, alice, *words.split(), check=False)
            assert "permission denied" in done.stderr and "root role" in done.stderr and not done.stdout
            assert "root role" in martletctl(member, *words.split(), check=False).stderr

        succeed(member, alice, "put", "shop/name", "classified")
        listed = succeed(member, root, "slow", "-w", "json").stdout
        put = next(request for request in json.loads(listed)["requests"] if request["method"] == "KV/Put")
        assert (put["user"], put["key"], put["api"], put["member"], put["result"]) == ("alice", "shop/name", "grpc", "m1", "OK")
        assert put["client"].startswith("127.0.0.1:") and "consensus" in put["phases"] and "classified" not in listed
        assert sum(put["phases"].values()) == pytest.approx(put["seconds"], abs=1e-5)
        assert "KV/Put shop/name  OK\n    from alice at 127.0.0.1:" in succeed(member, root, "slow").stdout

        def denials() -> bool:
            martletctl(member, alice, "get", "elsewhere", check=False)
            return top(member, "user", root)["named"].get("alice", {}).get("errors", 0) > 0
        eventually("alice's denied reads", denials)


def test_users_and_methods_of_one_connection_are_told_apart() -> None:
    with Member("martlet", ["--bcrypt-cost=4"]) as member, contextlib.closing(GRPCReader(member, "127.1.8.1")) as client:
        for user in ("root", "alice", "carol"):
            succeed(member, "user", "add", f"{user}:secret")
            succeed(member, "user", "grant-role", user, "root")
        succeed(member, "auth", "enable")

        def log_in(user: str) -> bytes:
            body = json.dumps({"name": user, "password": "secret"}).encode()
            with urllib.request.urlopen(f"http://{member.endpoint}/v3/auth/authenticate", body, timeout=60) as response:
                return json.load(response)["token"].encode()
        alice, carol = log_in("alice"), log_in("carol")

        def step() -> None:
            client.get(b"a", b"b", token=alice)
            client.get(b"c", token=alice, method=b"DeleteRange")
            client.get(b"c", token=carol, method=b"DeleteRange")

        def has_ratio(by: str, first: str, second: str, ratio: int) -> bool:
            rows = top(member, by, "--user=root:secret")["named"]
            assert first in rows and second in rows, rows
            assert rows[first]["requests"] / rows[second]["requests"] == pytest.approx(ratio, rel=0.1), rows
            return True

        with repeating(step):
            eventually("the users' shares", lambda: has_ratio("user", "alice", "carol", 3))
            eventually("the methods' shares", lambda: has_ratio("method", "KV/Range", "KV/DeleteRange", 1))


@pytest.mark.exhaustive
def test_the_sum_over_a_cluster_with_missing_members() -> None:
    with Cluster("martlet", flags=[ALL_ARE_SLOW]) as cluster:
        first, second, third = cluster.members
        plan = [(GRPCReader(one, "127.1.8.1"), b"/spread/key") for one in cluster.members]
        plan += [(GRPCReader(third, f"127.1.8.{number}"), b"/other%d/key" % number) for number in (2, 3, 4)]
        with reading(*plan):
            wait_for_half(first, "client", "127.1.8.1")
        eventually("slow requests of all members", lambda: {"m1", "m2", "m3"} == {
            request["member"] for request in json.loads(succeed(first, "slow", "--limit=1000", "-w", "json").stdout)["requests"]})
        third.kill()
        with paused(second.process):
            assert [missing["name"] for missing in top(first, "user", "--command-timeout=60s")["missing"]] == ["m2", "m3"]
            assert "member m2 is not included" in martletctl(first, "slow", "--command-timeout=60s").stderr
            listed = json.loads(martletctl(first, "slow", "--limit=1000", "--command-timeout=60s", "-w", "json").stdout)
            assert not [request for request in listed["requests"] if request["method"].startswith("Load/")]
        remedy(cluster, "m3", {"Start it": lambda _: third.start()})


@pytest.mark.exhaustive
def test_hostile_keys_stay_text_on_the_terminal_and_the_page() -> None:
    with Member("martlet", [ALL_ARE_SLOW]) as member, Browser() as browser, Page(browser) as page, \
            Console(f"--endpoints={member.endpoint}", "--command-timeout=60s") as console, \
            reading((GRPCReader(member, "127.1.7.1"), HOSTILE)):
        for words in ("top --by=prefix --count=1", "slow"):
            def output(words: str = words) -> str:
                text = martletctl(member, *words.split()).stdout
                assert r'"/\x1b[2J<img src=x>\n/\xff/' in text
                return text
            assert "\x1b" not in eventually(words, output)
        page.open(console.address)
        page.wait("document.title.startsWith('Keys')")
        page.click("nav a", "Load")
        page.see("127.1.7.1", "#top")
        page.click(".choice button", "prefix")
        page.see("ESC[2J<img src=x>LF/\\xff/", "#top")
        page.see("<img src=x>", "#slow")
        assert page.run("document.querySelectorAll('main img').length") == 0
        page.run("const depth = document.getElementById('depth'); depth.value = '1'; depth.dispatchEvent(new Event('change'))")
        page.wait("document.querySelector('#top td').innerText.endsWith('LF/')")
        assert page.complaints() == []
