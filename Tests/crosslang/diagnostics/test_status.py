"""`martletctl status` at healthy and failing clusters, and the explanation of timeouts."""

import concurrent.futures
import contextlib
import itertools
import json
import select
import shutil
import socket
import socketserver
import threading
import time
import urllib.error
import urllib.request

import grpc
import pytest
from certificates import Authority, put_in_place
from cluster_load import eventually
from cluster_network import NetworkCluster, why_impossible
from harness import Cluster, Member, free_port
from managed import ManagedCluster
from member_tools import settings, succeed
from runner import releases
from semantics import wait_until
from sidecars import gateway, proxy
from support.ctl import ctl
from support.hung_disk import HungDisk, build_library
from support.releases import run_release
from support.status import EXIT_CODES, Operator, Step, remedy
from support.unlinted import Files, TLSMember, mutual

pytestmark = pytest.mark.slow

FAST = ["--heartbeat-interval=50", "--election-timeout=500"]


def repeat(words: list[str], is_expected):
    """Repeats a command until its result is as expected, because elections may intervene."""
    def attempt():
        done = ctl(*words)
        assert is_expected(done), done
        return done
    return eventually(" ".join(words), attempt, pause=0.1)


def status(endpoints: str, *parts: str, flags=(), until=lambda report: True) -> dict:
    """The JSON output, once its verdict contains all `parts` and `until` accepts it."""
    def is_expected(done) -> bool:
        report = json.loads(done.stdout)
        return all(part in report["verdict"] for part in parts) and until(report)

    done = repeat([f"--endpoints={endpoints}", *flags, "status", "-w", "json"], is_expected)
    report = json.loads(done.stdout)
    assert (done.returncode, done.stderr) == (EXIT_CODES[report["health"]], ""), done
    return report


def commands(report: dict) -> list[str]:
    return [step["command"] for problem in report["problems"] for step in problem["steps"]
            if "command" in step]


def has_details(report: dict) -> bool:
    """A member that responds late is listed without its details."""
    return all("version" in member and "report" in member for member in report["members"])


@contextlib.contextmanager
def round_robin(paths: list[str]):
    """Yields the endpoint of a relay to these Unix sockets, which Martlet's gateway cannot dial."""
    targets = itertools.cycle(paths)

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as inner:
                inner.connect(next(targets))
                other = {inner: self.request, self.request: inner}
                while data := (source := select.select(list(other), [], [])[0][0]).recv(1 << 16):
                    other[source].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), Relay) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


def http_status(member: Member, path: str, body: bytes | None = None) -> int:
    try:
        with urllib.request.urlopen(f"http://{member.endpoint}{path}", body, timeout=60) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        return error.code


def test_from_healthy_to_no_quorum_and_back():
    with Cluster("martlet", flags=[*FAST, "--enable-v2"]) as cluster:
        first, second, third = cluster.members
        with gateway(*cluster.endpoints.split(",")) as relay, proxy(first.endpoint) as sidecar:
            for endpoints in (cluster.endpoints, relay.endpoint, sidecar.endpoint):
                report = status(endpoints, "Healthy: 3 of 3 members", until=has_details)
                assert [member["name"] for member in report["members"]] == ["m1", "m2", "m3"]
                for member in report["members"]:
                    assert member["version"].startswith("Martlet ")
                    assert member["report"]["quota_bytes"] == 2 << 30

            third.kill()
            for endpoints in (cluster.endpoints, relay.endpoint):
                report = status(endpoints, "Degraded: m3 has been down for ",
                                "; one more failure stops writes")
                assert commands(report) == ["martletctl member replace m3"]
        text = repeat([f"--endpoints={first.endpoint}", "status"],
                      lambda done: done.stdout.startswith("Degraded: m3 has been down"))
        assert "\n      martletctl member replace m3\n" in text.stdout and text.returncode == 1

        second.kill()
        report = status(cluster.endpoints, "No quorum: m1 cannot reach m2 and m3")
        assert commands(report)[-1] == f"martletutl recover --data-dir {first.directory}/data"
        put = [f"--endpoints={first.endpoint}", "--command-timeout=1s", "put", "k", "v"]
        done = repeat(put, lambda done: "\nNo quorum: m1 cannot reach m2 and m3" in done.stderr)
        assert done.returncode == 1 and done.stderr.startswith("Error: "), done

        # A survivor that restarts serves reports, and nothing else.
        assert first.stop() == 0
        status(cluster.endpoints, "Unreachable: cannot connect to any of the 3 endpoints")
        first.start(wait=False)
        status(first.endpoint, "No quorum: m1 cannot reach m2 and m3")
        read = [f"--endpoints={first.endpoint}", "--command-timeout=1s", "get", "k",
                "--consistency=s"]
        assert repeat(read, lambda done: "\nNo quorum: m1" in done.stderr).returncode == 1
        paths = ["/livez", "/readyz", "/health", "/v2/keys/"]
        assert [http_status(first, path) for path in paths] == [200, 503, 503, 503]
        assert http_status(first, "/v3/kv/range", b'{"key":"YQ==","serializable":true}') == 503

        second.start()
        first.wait_until_healthy()
        repeat(put, lambda done: done.returncode == 0)
        wait_until(lambda: http_status(first, "/v2/keys/") == 200, "the v2 API is not served")
        remedy(cluster, "m3 has been down", {"Start it": lambda _: third.start()})


@pytest.mark.exhaustive
def test_a_gateway_leads_clients_away_from_a_member_that_is_not_ready():
    with Cluster("martlet", size=2, flags=FAST) as cluster, Member("martlet") as ready:
        waiting, lost = cluster.members
        lost.kill()
        waiting.kill()
        waiting.start(wait=False)
        status(waiting.endpoint, "No quorum: m1 cannot reach m2")
        with gateway(waiting.endpoint, ready.endpoint) as relay:
            # The gateway alternates, so one of the two clients begins at the waiting member.
            for _ in range(2):
                done = ctl(f"--endpoints={relay.endpoint}", "--command-timeout=60s", "put", "k", "v")
                assert done.returncode == 0, done


@pytest.mark.root
@pytest.mark.exhaustive
@pytest.mark.skipif(why_impossible() is not None, reason=why_impossible() or "")
def test_a_member_that_is_cut_off():
    with NetworkCluster(flags=FAST) as cluster:
        cluster.switch.isolate(cluster.members[0].number)
        endpoints = [f"unix://{member.socket_path}" for member in cluster.members]
        report = status(endpoints[0], "No quorum: m1 cannot reach m2 and m3")
        assert commands(report)[0].startswith("martletctl status --endpoints http://")
        report = status(",".join(endpoints), "Degraded: m1 is running but cut off")
        assert report["has_quorum"] and commands(report) == []

        # Only a client that has first met m1, and then reconnected, knows that m1 is running.
        with round_robin([member.socket_path for member in cluster.members]) as relay:
            status(relay, "Degraded: m1 is running but cut off")
        remedy(cluster, "m1 is running but cut off", {"Check the network": lambda _: cluster.switch.heal()})


def test_a_learner_that_never_starts_and_an_alarm():
    with Member("martlet") as member:
        succeed(member, "member", "add", "x", "--learner", f"--peer-urls=http://127.0.0.1:{free_port()}")
        own, = remedy(member, "has not started", {"remove it": Step.run})["members"]
        alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(int(own["id"], 16))}
        assert http_status(member, "/v3/maintenance/alarm", json.dumps(alarm).encode()) == 200
        status(member.endpoint, "Writes are rejected: the NOSPACE alarm is raised for m1")
        remedy(member, "NOSPACE", dict.fromkeys(["history", "largest prefixes", "disarm"], Step.run))

        with grpc.insecure_channel(member.endpoint) as channel:
            call = channel.unary_unary("/martletpb.Reports/ClusterReport")
            with concurrent.futures.ThreadPoolExecutor(50) as pool:
                assert all(pool.map(lambda _: call(b"", timeout=60), range(200)))


def test_a_managed_cluster_with_a_read_replica():
    with ManagedCluster(size=1) as cluster:
        replica = cluster.join("r", "--read-replica")
        founder = cluster.members[0]
        flags = [f"--config={cluster.admin_config}"]
        report = status(replica.endpoint, "Healthy: 1 of 1 member, 1 read replica", flags=flags, until=has_details)
        assert report["client_certificate"]["expires"] > time.time()
        for member in report["members"]:
            renewed = {row["use"] for row in member["report"]["certificates"] if row["renews_itself"]}
            assert renewed == {"cert-file", "peer-cert-file"}
        text = cluster.eventually("status")
        assert "renewed automatically" in text and "BEGIN" not in text

        founder.kill()
        status(replica.endpoint, "No quorum: r cannot reach a", flags=flags)
        replica.kill()
        founder.start()
        report = status(founder.endpoint, "Degraded: read replica r has been down for at least ",
                        flags=flags)
        assert commands(report) == ["martletctl member replace r"]
        remedy(cluster, "read replica r has been down", {"Start it": lambda _: replica.start()})


def test_a_password_without_a_quorum():
    with Cluster("martlet", size=2, flags=[*FAST, "--bcrypt-cost=4"]) as cluster:
        survivor, lost = cluster.members
        for words in ("user add root:r", "user grant-role root root", "auth enable"):
            repeat([f"--endpoints={survivor.endpoint}", "--user=root:r", *words.split()],
                   lambda done: done.returncode == 0 or "already exists" in done.stderr)
        lost.kill()
        flags = ["--user=root:r", "--command-timeout=1s"]
        report = status(survivor.endpoint, "No quorum: there is no leader at", flags=flags)
        assert "a password login needs a quorum" in report["problems"][0]["cause"]
        repeat([f"--endpoints={survivor.endpoint}", *flags, "get", "k"],
               lambda done: "\nNo quorum: " in done.stderr)
        remedy(Operator(survivor, *flags), "has no leader", {"Start the members": lambda _: lost.start()})


def test_a_hung_disk(tmp_path):
    member = Member("martlet", FAST)
    with HungDisk(member, build_library(tmp_path)) as disk, member:
        disk.wanted = lambda site: site.thread == "martlet-log" and site.call == "fdatasync"
        put = [f"--endpoints={member.endpoint}", "--command-timeout=1s", "put", "k", "v"]
        repeat(put, lambda _: not disk.hanging.empty())
        with disk.hanging.get()[1] as hang:
            status(member.endpoint, "Writes are rejected: m1 cannot write to its disk")
            repeat(put, lambda done: "\nMember m1 cannot write to its disk" in done.stderr)
            disk.wanted = lambda site: False
            remedy(member, "cannot write to its disk", {"repair the disk": lambda _: hang.close()})


def test_certificates_that_expire(tmp_path):
    files = Files(tmp_path)
    files.ca = Authority(tmp_path, days=365)
    server, client = files.ca.issue("soon", days=10), files.ca.issue("bob", days=20)
    with TLSMember("martlet", files, mutual(files), client, certificate=server) as member:
        flags = [f"--cacert={files.ca.certificate}"]
        status(member.endpoint, "Unreachable", flags=flags,
               until=lambda report: "certificate" in report["problems"][0]["cause"])
        flags += [f"--cert={client[0]}", f"--key={client[1]}"]
        report = status(member.endpoint, "Degraded: the cert-file of m1 expires in ", flags=flags)
        assert server[0] in report["problems"][0]["steps"][0]["text"]
        summaries = [problem["summary"] for problem in report["problems"]]
        assert not any("this client's certificate" in text for text in summaries), "it has most of its validity left"

        def replace_both(_) -> None:
            renewed = (*files.ca.issue("later", days=90), *files.ca.issue("alice", days=90))
            for source, target in zip(renewed, (*server, *client), strict=True):
                put_in_place(source, target)
        remedy(Operator(member, *flags), "the cert-file of m1", {f"Replace {server[0]}": replace_both})


@pytest.mark.exhaustive
def test_a_lost_machine_is_replaced_and_a_lost_quorum_recovered():
    with Cluster("martlet", flags=[*FAST, "--strict-reconfig-check=false"]) as cluster:
        first, second, third = cluster.members
        succeed(first, "put", "k", "v")
        third.kill()
        shutil.rmtree(f"{third.directory}/data")

        def replace(step: Step) -> None:
            third.initial_cluster = settings(step.run())["ETCD_INITIAL_CLUSTER"]
            third.flags = [*third.flags, "--initial-cluster-state=existing"]
            third.start()
        report = remedy(cluster, "m3 has been down", {"replace it": replace})
        assert report["verdict"] == "Healthy: 3 of 3 members"

        second.kill()
        third.kill()

        def recover(step: Step) -> None:
            first.stop()
            step.run(typed="yes\n")
            first.start()
        report = remedy(first, "m1 cannot reach m2 and m3", {"As a last resort": recover})
        assert report["verdict"] == "Healthy: 1 of 1 member"
        assert succeed(first, "get", "k").stdout == "k\nv\n"


@pytest.mark.etcd
@pytest.mark.parametrize("release", ["3.4", "3.5"])
def test_etcd(release):
    with Cluster("etcd", flags=FAST, release=release) as cluster:
        first, second, third = cluster.members
        report = status(first.endpoint, "Healthy: 3 of 3 members",
                        until=lambda report: report["members"][0].get("report", {}).get("quota_bytes"))
        assert report["members"][0]["version"].startswith(f"etcd {release}.")
        assert report["members"][0]["report"]["quota_bytes"] == 2 << 30
        third.kill()
        status(first.endpoint, "Degraded: m3 is down; one more failure stops writes")
        second.kill()
        report = status(first.endpoint, "No quorum: m1 cannot reach m2 and m3",
                        flags=["--command-timeout=2s"])
        assert "--force-new-cluster" in report["problems"][0]["steps"][-1]["text"]


@pytest.mark.release
def test_a_cluster_with_a_released_member():
    with contextlib.closing(Cluster("martlet", flags=FAST)) as cluster:
        new, old, _ = cluster.members
        run_release(old)
        cluster.start()
        for asked in (new, old):
            report = status(asked.endpoint, "Healthy: 3 of 3 members",
                            until=lambda report: "Martlet" in report["members"][1].get("version", ""))
            assert report["members"][1]["version"].startswith(f"Martlet {releases.VERSION}")
