"""What martletctl and the gRPC proxy report about a member that has lost its quorum."""

import pathlib
import subprocess
import urllib.error
import urllib.request

import pytest
from harness import Cluster, etcdctl
from semantics import wait_until
from sidecars import proxy
from support.ctl import ctl
from support.unlinted import Files, TLSMember, mutual

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def survivor(tmp_path_factory):
    """The last of two members, with the flags of its certificate users: `root`, and `alice` who may
    read nothing. `before` has the results of the same commands while there was a quorum."""
    folder = tmp_path_factory.mktemp("quorum")
    files = Files(folder)
    root = files.ca.issue("root")
    cluster = Cluster("martlet", size=2, flags=["--bcrypt-cost=4"])
    first = cluster.members[0]
    member = TLSMember("martlet", files, [*mutual(files), *first.flags], root, first.directory)
    member.peer_port, member.initial_cluster = first.peer_port, first.initial_cluster
    member.owns_directory = True
    cluster.members[0] = member
    member.root, member.alice = (
        [f"--endpoints={member.endpoint}", f"--cacert={files.ca.certificate}", f"--cert={pair[0]}",
         f"--key={pair[1]}"] for pair in (root, files.alice))
    with cluster:
        patience = "--command-timeout=60s"
        for words in (["user", "add", "root:r"], ["user", "grant-role", "root", "root"],
                      ["user", "add", "alice:a"], ["auth", "enable"]):
            done = ctl(*member.root, patience, *words)
            assert done.returncode == 0, done
        member.before = {
            "health": ctl(*member.alice, patience, "endpoint", "health"),
            "denied": ctl(*member.alice, patience, "get", "health"),
            "save": ctl(*member.root, patience, "snapshot", "save", str(folder / "s.db")),
            "log": pathlib.Path(member.log_path).read_text()}
        cluster.members[1].kill()
        yield member


def test_endpoint_health_needs_a_quorum_without_permission_too(survivor):
    assert survivor.before["health"].returncode == 0, survivor.before["health"]
    done = ctl(*survivor.alice, "--command-timeout=2s", "endpoint", "health")
    assert done.returncode == 1 and "is unhealthy" in done.stderr, done


def test_a_read_is_not_denied_without_a_quorum(survivor):
    """etcdctl takes the denial as a sign of health."""
    assert "permission denied" in survivor.before["denied"].stderr
    done = etcdctl(survivor, *survivor.alice[1:], "--command-timeout=2s", "endpoint", "health",
                   check=False)
    assert done.returncode == 1 and "is unhealthy" in done.stderr, done
    assert "permission denied" in ctl(*survivor.alice, "get", "health", "--consistency=s").stderr


def test_status_works_with_a_certificate(survivor):
    def has_no_quorum() -> bool:
        done = ctl(*survivor.alice, "status")
        return done.returncode == 2 and done.stdout.startswith("No quorum: m1 cannot reach m2;")

    wait_until(has_no_quorum, "no verdict")


def test_status_does_without_a_password_login(survivor):
    def run(*words: str) -> subprocess.CompletedProcess:
        return ctl(*survivor.alice, "--user=alice:a", "--command-timeout=3s", *words)

    wait_until(lambda: run("status").stdout.startswith("No quorum: m1 cannot reach m2;"), "no verdict")


def test_a_stale_snapshot_replaces_no_file_unless_that_is_allowed(survivor, tmp_path):
    assert (survivor.before["save"].returncode, survivor.before["save"].stderr) == (0, "")
    assert "may be stale" not in survivor.before["log"]
    nightly, aside = tmp_path / "nightly.db", tmp_path / "nightly.db.stale"
    nightly.write_text("newer")
    done = ctl(*survivor.root, "snapshot", "save", str(nightly))
    assert done.returncode == 1 and f"saved at {aside} instead" in done.stderr and not done.stdout, done
    assert nightly.read_text() == "newer" and set(tmp_path.iterdir()) == {nightly, aside}
    assert ctl("snapshot", "status", str(aside)).returncode == 0

    done = ctl(*survivor.root, "snapshot", "save", str(nightly), "--allow-stale")
    assert done.returncode == 0 and "the snapshot may be stale" in done.stderr, done
    assert ctl("snapshot", "status", str(nightly)).returncode == 0
    wait_until(lambda: "may be stale" in pathlib.Path(survivor.log_path).read_text(), "no warning")


def test_the_health_of_a_proxy_needs_a_leader(survivor):
    def is_unhealthy() -> bool:
        try:
            urllib.request.urlopen(f"http://{sidecar.endpoint}/health", timeout=60).close()
        except urllib.error.HTTPError as error:
            return b"no leader" in error.read()
        return False

    with proxy(survivor.endpoint, flags=survivor.alice[1:]) as sidecar:
        wait_until(is_unhealthy, "the proxy is still healthy")
