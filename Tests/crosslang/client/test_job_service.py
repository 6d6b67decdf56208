"""Builds the example job-service outside the checkout, and runs three copies of it through faults of a managed cluster.

MARTLET_JOB_SERVICE_DIR names a directory that keeps the build between runs. Its manifest, sources and tests are
overwritten. MARTLET_JOB_SERVICE_LIBRARY is the path of another checkout to depend on."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import socket
import subprocess
import threading
import time
from base64 import b64decode

import pytest
from cluster_load import eventually
from cluster_network import Namespace, Switch
from harness import ROOT, Member, etcdctl, free_port, paused
from managed import ManagedCluster, ManagedMember, environment, program
from support.credentials import listed

pytestmark = pytest.mark.long("dependents")

EXAMPLE = ROOT / "Sources/Client/Examples/job-service"
BUILD_FLAGS = ["--build-system", "native", "-debug-info-format", "none", "--disable-index-store"]
PREFIX = "job-service/"
PATIENCE_SECONDS = 120
TOKEN_SECONDS = 5
CERTIFICATE_SECONDS = 20
# The numbers of the network namespaces.
MEMBERS, CLIENTS = (1, 2, 3), 4


def swift(folder: pathlib.Path, *arguments: str, **variables: str) -> str:
    # Otherwise SwiftPM passes the traits in a random order, and each change of order recompiles the library.
    variables["SWIFT_DETERMINISTIC_HASHING"] = "1"
    done = subprocess.run(["swift", *arguments, *BUILD_FLAGS], cwd=folder, env=os.environ | variables, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=3600, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


@pytest.fixture(scope="module")
def package(tmp_path_factory):
    temporary = tmp_path_factory.mktemp("package")
    folder = pathlib.Path(os.environ.get("MARTLET_JOB_SERVICE_DIR", temporary / "job-service")).resolve()
    shutil.copytree(EXAMPLE, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns(".build*", "Package.resolved"))
    library = os.environ.get("MARTLET_JOB_SERVICE_LIBRARY", ROOT)
    manifest = folder / "Package.swift"
    manifest.write_text(manifest.read_text().replace('"../../../.."', f'"{library}"'))
    # SwiftPM's test discovery fails unless the test target has an index.
    index = swift(folder, "build", "--show-bin-path").splitlines()[-1] + "/index/store"
    with manifest.open("a") as file:
        file.write(f'package.targets.last?.swiftSettings = [.unsafeFlags(["-index-store-path", "{index}"])]\n')
    swift(folder, "build", "--build-tests")
    yield folder
    shutil.rmtree(temporary)


class Copy:
    """One process of the service."""

    def __init__(self, binary: pathlib.Path, network: Namespace, port: int, variables: dict, log: pathlib.Path):
        self.network, self.log, self.address = network, log, f"127.0.0.1:{port}"
        with log.open("wb") as output:
            self.process = network.run(lambda: subprocess.Popen(
                [binary], env=variables | {"HTTP_PORT": str(port)}, stdout=output, stderr=output))

    def request(self, method: str, path: str, body: str | None = None) -> str:
        if self.process.poll() is not None:
            pytest.fail(f"{self.address} has exited with {self.process.returncode}")
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=PATIENCE_SECONDS)) as connection:
            self.network.run(connection.connect)
            connection.request(method, path, body)
            response = connection.getresponse()
            assert response.status == (202 if method == "PUT" else 200), self.address
            return response.read().decode()

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
        print(f"{self.address}:\n{self.log.read_text()[-4000:]}")


class Deployment:
    """Three members, each in a network namespace, and three copies in a fourth."""

    def __init__(self, stack: contextlib.ExitStack, binary: pathlib.Path, folder: pathlib.Path):
        self.folder = folder
        self.accepted: set[str] = set()
        self.round = 0
        networks = [stack.enter_context(contextlib.closing(Namespace(number))) for number in (*MEMBERS, CLIENTS)]
        self.switch = stack.enter_context(contextlib.closing(Switch(networks)))
        # Unlike simple tokens, signed ones expire while they are in use.
        (folder / "jwt.key").write_text(os.urandom(32).hex())
        self.cluster = stack.enter_context(ManagedCluster(0, flags=[
            "--bcrypt-cost=4", f"--auth-token=jwt,priv-key={folder}/jwt.key,sign-method=HS256,ttl={TOKEN_SECONDS}s"]))
        self.members = self.cluster.members
        *prefixes, self.cluster.prefix = (["nsenter", f"--net=/proc/{os.getpid()}/fd/{n.handle}"] for n in networks)
        for name, network, prefix in zip("abc", networks, prefixes):
            self.cluster.member(name, host=network.address).prefix = prefix
        self.create_cluster()
        self.cluster.ctl("authority", "recovery-key", f"{folder}/recovery.key")
        self.cluster.ctl("user", "add", "jobs:secret")
        self.cluster.ctl("role", "add", "jobs")
        self.cluster.ctl("role", "grant-permission", "jobs", "readwrite", PREFIX, "--prefix")
        self.cluster.ctl("user", "grant-role", "jobs", "jobs")
        self.issue_certificates()
        self.copies = [
            stack.enter_context(contextlib.closing(
                Copy(binary, networks[-1], port, environment(folder) | variables, folder / f"{port}.log")))
            for port, variables in enumerate(self.configurations(), 8081)]

    def configurations(self) -> list[dict[str, str]]:
        """martletctl's file, variables with a certificate, and variables with a password too."""
        variables = {"ETCDCTL_ENDPOINTS": ",".join(member.endpoint for member in self.members),
                     "ETCDCTL_CACERT": f"{self.folder}/ca.pem", "ETCDCTL_CERT": f"{self.folder}/jobs.pem",
                     "ETCDCTL_KEY": f"{self.folder}/jobs-key.pem"}
        return [{"ETCDCTL_CONFIG": f"{self.folder}/jobs.yaml"}, variables, variables | {"ETCDCTL_USER": "jobs:secret"}]

    def create_cluster(self, *init_flags: str) -> None:
        first, *others = self.members
        first.start(command=[*first.command(), *init_flags])
        for member in others:
            member.token = self.cluster.invite()
            member.start()

    def issue_certificates(self, *flags: str) -> None:
        for output in (f"--output-dir={self.folder}", f"--output-config={self.folder}/jobs.yaml"):
            self.cluster.eventually("user", "certificate", "jobs", output, "--force", *flags)

    def restart_members(self) -> None:
        """Ends all connections, so the copies need valid certificates."""
        for member in self.members:
            member.kill()
            member.start()

    def read(self, prefix: str, at: ManagedMember | None = None) -> dict[str, dict]:
        response = json.loads(self.cluster.eventually("get", "--prefix", PREFIX + prefix, "-w=json", at=at))
        return {b64decode(row["key"]).decode().removeprefix(PREFIX + prefix): row for row in response.get("kvs", [])}

    def submit(self, copy: Copy, job: str) -> None:
        eventually(f"job {job}", lambda: copy.request("PUT", f"/jobs/{job}", job) == "", PATIENCE_SECONDS, 0.2)
        self.accepted.add(job)

    @contextlib.contextmanager
    def under_load(self, name: str):
        """Every copy receives the same jobs meanwhile."""
        stop = threading.Event()

        def run(copy: Copy) -> None:
            number = 0
            while not stop.wait(0.2):
                number += 1
                self.submit(copy, f"{name}-{number}")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = [pool.submit(run, copy) for copy in self.copies]
            try:
                yield
            finally:
                stop.set()
        for result in results:
            result.result()

    def wait_for_agreement(self, greeting: str) -> None:
        def agree() -> bool:
            for copy in self.copies:
                assert copy.request("GET", "/greeting") == greeting, copy.address
                assert sorted(json.loads(copy.request("GET", "/instances"))) == [c.address for c in self.copies]
            assert sorted(copy.request("GET", "/role") for copy in self.copies) == ["follower", "follower", "leader"]
            return True

        eventually("agreement of the copies", agree, PATIENCE_SECONDS, 0.2)

    def change_greeting(self, at: ManagedMember | None = None) -> str:
        self.round += 1
        greeting = f"Hello {self.round}"
        self.cluster.eventually("put", f"{PREFIX}config/greeting", greeting, at=at)
        return greeting

    def check(self, at: ManagedMember | None = None) -> str:
        """Checks all guarantees with new jobs and a new greeting, which it returns."""
        greeting = self.change_greeting(at)
        self.wait_for_agreement(greeting)
        jobs = [f"check-{self.round}-{number}" for number in range(3)]
        for copy, job in zip(self.copies, jobs):
            self.submit(copy, job)
        accepted = self.accepted.copy()
        eventually("no pending job", lambda: accepted.isdisjoint(self.read("pending/", at)), PATIENCE_SECONDS, 0.2)
        results = self.read("results/", at)
        assert accepted <= results.keys()
        # A key's version counts its writes.
        assert not [job for job, row in results.items() if row["version"] != 1]
        assert [b64decode(results[job]["value"]).decode() for job in jobs] == [f"{greeting}, {job}" for job in jobs]
        return greeting


def pause_members(deployment: Deployment) -> None:
    for index, member in enumerate(deployment.members):
        with paused(member.process):
            deployment.check(at=deployment.members[index - 1])


def kill_members(deployment: Deployment) -> None:
    for index, member in enumerate(deployment.members):
        member.kill()
        deployment.check(at=deployment.members[index - 1])
        member.start()


def partition_members(deployment: Deployment) -> None:
    """The copies still reach the isolated member."""
    for index, number in enumerate(MEMBERS):
        deployment.switch.cut([number], MEMBERS)
        deployment.check(at=deployment.members[index - 1])
        deployment.switch.heal()


def expire_tokens(_: Deployment) -> None:
    time.sleep(TOKEN_SECONDS + 1)


def renew_certificates(deployment: Deployment) -> None:
    """The revocation makes the copies use the certificates that will expire."""
    cluster = deployment.cluster
    old = listed(cluster, "certificate", "--user=jobs")
    deployment.issue_certificates(f"--ttl={CERTIFICATE_SECONDS}")
    expiry = time.monotonic() + CERTIFICATE_SECONDS + 1
    for row in old:
        cluster.eventually("certificate", "revoke", row["serial"], "--yes")
    time.sleep(CERTIFICATE_SECONDS / 2)
    deployment.issue_certificates()
    time.sleep(max(0, expiry - time.monotonic()))
    deployment.restart_members()


def compact(deployment: Deployment) -> None:
    """The copies are cut off until their leases have expired and the changes that they missed are compacted."""
    cluster, member = deployment.cluster, deployment.members[0]
    deployment.switch.cut([CLIENTS], MEMBERS)
    outside, cluster.prefix = cluster.prefix, member.prefix
    greeting = deployment.change_greeting()
    eventually("the expiry of the leases", lambda: not leased_keys(deployment), PATIENCE_SECONDS, 0.5)
    revision = json.loads(cluster.eventually("put", "unrelated", "value", "-w=json"))["header"]["revision"]
    cluster.ctl("compaction", str(revision))
    cluster.prefix = outside
    deployment.switch.heal()
    deployment.wait_for_agreement(greeting)


def restore(deployment: Deployment, *flags: str) -> None:
    """The jobs that were accepted after the snapshot are lost, so they are submitted again."""
    first, snapshot = deployment.members[0], f"{deployment.folder}/snapshot.db"
    greeting, saved = deployment.check(), deployment.accepted.copy()
    deployment.cluster.eventually("snapshot", "save", snapshot, at=first)
    deployment.check()
    for member in deployment.members:
        member.kill()
        shutil.rmtree(member.data)
    deployment.cluster.admin_config.unlink()
    subprocess.run([program("martletutl"), "snapshot", "restore", snapshot, f"--data-dir={first.data}", *flags],
                   check=True)
    deployment.create_cluster("--keep-data", f"--recovery-key-file={deployment.folder}/recovery.key")
    deployment.wait_for_agreement(greeting)
    assert deployment.read("results/").keys() == saved
    for job in deployment.accepted - saved:
        deployment.submit(deployment.copies[0], job)


def replace_authorities(deployment: Deployment) -> None:
    deployment.cluster.ctl("authority", "rotate")
    deployment.issue_certificates()
    deployment.check()
    deployment.cluster.ctl("authority", "retire", "--yes")
    deployment.check()
    deployment.restart_members()


def leased_keys(deployment: Deployment) -> list[str]:
    return [key for key, row in deployment.read("").items() if row.get("lease")]


def test_the_service_has_at_most_70_lines():
    assert 0 < sum(len(path.read_text().splitlines()) for path in EXAMPLE.glob("Sources/**/*.swift")) <= 70


def test_unit_tests_with_the_embedded_member(package, monkeypatch):
    monkeypatch.delenv("MARTLET_TEST_ENDPOINTS", raising=False)
    assert "Suite JobsTests passed" in swift(package, "test", "--skip-build")


def test_unit_tests_with_an_external_server(package):
    with Member("martlet") as member:
        output = swift(package, "test", "--skip-build", MARTLET_TEST_ENDPOINTS=f"http://{member.endpoint}")
    assert "Suite JobsTests passed" in output


def test_a_copy_is_registered_only_while_it_listens(package):
    port = free_port()

    def accepts() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with Member("martlet") as member, contextlib.ExitStack() as stack:
        variables = {"ETCDCTL_ENDPOINTS": member.endpoint, "HTTP_PORT": str(port)}
        service = stack.enter_context(subprocess.Popen([package / ".build/debug/JobService"], env=variables))
        stack.callback(service.kill)
        eventually("the registration", lambda: etcdctl(member, "get", "--prefix", f"{PREFIX}instances").stdout)
        assert accepts()
        # The service waits two seconds for the deletion of its key.
        with paused(member.process):
            start = time.monotonic()
            service.terminate()
            eventually("the closed port", lambda: not accepts())
            assert time.monotonic() - start > 1


@pytest.mark.root
def test_three_copies_survive_faults(package, tmp_path):
    with contextlib.ExitStack() as stack:
        deployment = Deployment(stack, package / ".build/debug/JobService", tmp_path)
        deployment.check()
        for fault in (pause_members, kill_members, partition_members, expire_tokens, renew_certificates, compact,
                      replace_authorities):
            print(time.strftime("%X"), fault.__name__)
            with deployment.under_load(fault.__name__):
                fault(deployment)
            deployment.check()
        for flags in (["--keep-revision"], []):
            print(time.strftime("%X"), "restore", *flags)
            restore(deployment, *flags)
            deployment.check()

        eventually("two keys of each copy", lambda: len(leased_keys(deployment)) == 6, PATIENCE_SECONDS, 0.2)
        for copy in deployment.copies:
            copy.process.terminate()
        assert [copy.process.wait(PATIENCE_SECONDS) for copy in deployment.copies] == [0, 0, 0]
        assert not leased_keys(deployment)
