"""The Swift client shares locks, elections and registries with Go's clientv3 and with etcdctl."""

import contextlib
import pathlib
import subprocess

import pytest
from cluster_load import eventually
from harness import Member, etcd_program
from support import fixtures
from swift_client import outages
from swift_client.administrator import Administrator
from swift_client.worker import Worker

api = fixtures.api
pytestmark = pytest.mark.tools
both_directions = pytest.mark.parametrize("languages", [("swift", "go"), ("go", "swift")], ids="-".join)


@pytest.fixture(scope="module")
def go_worker(tmp_path_factory) -> pathlib.Path:
    return outages.go_worker(tmp_path_factory.mktemp("go"))


@pytest.fixture(scope="module", params=["martlet", "etcd"])
def member(request):
    with Member(request.param, release="3.5") as running:
        yield running


@pytest.fixture
def name(key) -> str:
    return key.decode() + "shared"


@pytest.fixture
def start(member, go_worker, tmp_path_factory):
    """Starts a worker, whose name is its language."""
    with contextlib.ExitStack() as stack:
        yield lambda language: stack.enter_context(contextlib.closing(Worker(
            language, [f"http://{member.endpoint}"], tmp_path_factory.mktemp(language),
            program=go_worker if language == "go" else None)))


@pytest.fixture
def wait_for_keys(api, member, name):
    with contextlib.closing(Administrator(api, [member])) as administrator:
        yield lambda count: eventually(f"{count} keys", lambda: administrator.read(name).count == count)


def assert_busy(worker: Worker, name: str) -> None:
    for count, timeout in enumerate((0, 0.3), 1):
        worker.send(f"lock {name} 600 {timeout}")
        busy = worker.wait_for("busy", count)
        assert worker.name == "go" or busy.time - float(busy.fields[1]) >= timeout
    assert not worker.reports("held")


def wait_for_latest(workers: list[Worker], kind: str, text: str) -> None:
    eventually(f"{kind} is {text!r}", lambda: all(worker.latest(kind) == text for worker in workers))


@both_directions
@pytest.mark.parametrize("timeout", ["", " 600"], ids=["unlimited", "limited"])
def test_lock(start, name, wait_for_keys, languages, timeout):
    holder, waiter = map(start, languages)
    holder.send(f"lock {name} 600 0")
    holder.wait_for("held")
    assert_busy(waiter, name)
    wait_for_keys(1)
    waiter.send(f"lock {name} 600{timeout}")
    wait_for_keys(2)
    assert not waiter.reports("held")
    holder.stop_roles()
    waiter.wait_for("held")
    waiter.stop_roles()
    wait_for_keys(0)


def test_etcdctl_lock(start, member, name, wait_for_keys, tmp_path):
    first, last, output = start("swift"), start("swift"), tmp_path / "etcdctl.log"
    first.send(f"lock {name} 600 0")
    first.wait_for("held")
    command = [etcd_program("etcdctl", "3.5"), f"--endpoints={member.endpoint}", "lock", "--ttl=600", name]
    with output.open("w") as file, subprocess.Popen(command, stdout=file, env={}) as etcdctl:
        try:
            wait_for_keys(2)
            first.wait_for("held", len(first.reports("held")) + 2)
            assert not output.read_text()
            first.stop_roles()
            eventually("etcdctl has the lock", output.read_text)
            assert_busy(last, name)
            last.send(f"lock {name} 600 600")
            wait_for_keys(2)
        finally:
            etcdctl.terminate()
    last.wait_for("held")


@both_directions
def test_election(start, name, wait_for_keys, languages):
    leader, successor = map(start, languages)
    observers = [start("swift"), start("go")]
    leader.send(f"campaign {name} 600")
    leader.wait_for("held")
    successor.send(f"campaign {name} 600")
    wait_for_keys(2)
    for observer in observers:
        observer.send(f"observe {name}")
    wait_for_latest(observers, "leader", leader.name)
    assert not successor.reports("held")
    leader.stop_roles()
    successor.wait_for("held")
    wait_for_latest(observers, "leader", successor.name)
    successor.stop_roles()
    # Go's observer does not report the absence of a leader.
    wait_for_latest(observers[:1], "leader", "")


@both_directions
def test_registry(start, name, wait_for_keys, languages):
    first, second = map(start, languages)
    readers = [start("swift"), start("go")]
    first.send(f"register {name}")
    wait_for_keys(1)
    for reader in readers:
        reader.send(f"discover {name}")
    wait_for_latest(readers, "instances", f"{first.name}={first.name}")
    second.send(f"register {name}")
    wait_for_latest(readers, "instances", "go=go swift=swift")
    first.stop_roles()
    wait_for_latest(readers, "instances", f"{second.name}={second.name}")
