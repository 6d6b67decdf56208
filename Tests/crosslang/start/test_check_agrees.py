"""`--check` and the start agree, and a start that fails has not converted etcd's data."""

import os
import pathlib
import random
import shutil
import socket

import pytest
from certificates import Authority
from harness import Cluster, Member, free_port
from managed import ManagedCluster
from seeds import make_seed
from support import starts
from support.repairs import FLAGS, put

pytestmark = pytest.mark.slow


def random_flags(generator, folder, taken):
    ports = [free_port(), free_port(), free_port(), taken]

    def urls():
        hosts = ["127.0.0.1", "127.0.0.1", "127.0.0.2", "localhost", "[::1]"]
        return ",".join(f"http://{generator.choice(hosts)}:{generator.choice(ports)}" for _ in range(generator.randint(1, 2)))

    def path():
        return f"{folder}/{generator.choice(['new', 'new', 'file', '', 'missing/new', 'file/new', 'dangling', 'loop'])}"

    choices = [
        *(f"--listen-{name}-urls={urls()}" for name in ("client", "client-http", "metrics", "peer")),
        f"--listen-metrics-urls=unix://{path()}.sock", f"--audit-log={path()}", f"--log-outputs=stderr,{path()}",
        "--socket-reuse-port", "--force-new-cluster", "--auto-tls", "--feature-gates=AllAlpha=true", "--enable-v2=false",
        f"--auto-compaction-retention={generator.choice(['1h', 'soon'])}", f"--max-txn-ops={generator.choice([5, -5, 'x'])}",
        generator.choice([f"--{name}={path()}" for name in ("encryption-key-file", "cert-file", "client-crl-file", "wal-dir")])]
    return generator.sample(choices, generator.randint(1, 3))


@pytest.mark.seeded
@pytest.mark.etcd
@pytest.mark.parametrize("count", [15, pytest.param(200, marks=pytest.mark.exhaustive)])
def test_random_flags(tmp_path, count):
    generator, outcomes = random.Random(make_seed()), set()
    (tmp_path / "file").touch()
    (tmp_path / "dangling").symlink_to("missing/new")
    (tmp_path / "loop").symlink_to("loop")
    with Member("etcd", FLAGS.copy(), release="3.5") as member, socket.create_server(("127.0.0.1", free_port())) as other:
        put(member, "k")
        member.stop()
        member.kind, data = "martlet", pathlib.Path(member.directory, "data")
        for log in data.glob("member/wal/*"):
            os.truncate(log, 1 << 16)
        shutil.copytree(data, tmp_path / "etcd")
        for _ in range(count):
            member.flags = random_flags(generator, tmp_path, other.getsockname()[1])
            before = starts.content(data)
            report, outcome = starts.check(member), starts.attempt(member)
            member.kill()
            assert report["ok"] == (outcome == "serves"), (member.flags, report, member.log())
            assert report["ok"] or starts.content(data) == before, member.flags
            outcomes.add(outcome)
            shutil.rmtree(data)
            shutil.copytree(tmp_path / "etcd", data)
    assert outcomes == {"serves", "refused"}


@pytest.mark.etcd
def test_overlapping_listeners_and_unusable_outputs(tmp_path):
    os.mkfifo(tmp_path / "fifo")
    with Member("etcd", FLAGS.copy(), release="3.5") as member:
        member.kind = "martlet"
        mistakes = [f"--listen-client-urls=http://0.0.0.0:{member.port},http://127.0.0.1:{member.port}", f"--audit-log={tmp_path}"]
        assert [error["code"] for error in starts.check(member, *mistakes)["errors"]] == ["files", "port"]
        member.stop()
        for flag in (*mistakes, f"--audit-log={tmp_path}/fifo"):
            member.flags = [flag]
            starts.refusal(member)
        for side, automatic in (("client", "--auto-tls"), ("peer", "--peer-auto-tls")):
            member.flags = [automatic, f"--listen-{side}-urls=https://127.0.0.1:{free_port()}", f"--{side}-crl-file={tmp_path}/missing",
                            f"{automatic.removesuffix('auto-tls')}trusted-ca-file={Authority(tmp_path).certificate}"]
            assert "missing" in str(starts.check(member)["errors"])
            starts.refusal(member)
        member.flags = ["--force-new-cluster"]
        assert "removes all other members" in str(starts.check(member)["warnings"])


def test_all_invalid_flags_are_reported():
    flags = ["--no-such-flag", "--snapshot-count=x", "--max-learners=0", "--heartbeat-interval=y", "--listen-metrics-urls=z",
             "--feature-gates=None=true", "--log-level=loud", "--nor-this"]
    with Member("martlet") as member:
        messages = [error["message"] for error in starts.check(member, *flags, "value")["errors"]]
        assert len(messages) == len(flags), messages
        assert all(flag[2:].partition("=")[0] in str(messages) for flag in flags), messages


def test_no_refusal_is_dropped():
    with Cluster("martlet") as cluster:
        for member in cluster.members:
            member.kill()
        pathlib.Path(member.directory, "data/member/db/store.mdb").write_bytes(b"x" * 20000)
        assert "is damaged" in str(starts.check(member, "--force-new-cluster")["errors"])
        report = starts.check(member, f"--data-dir={member.directory}/new", "--initial-cluster-state=existing")
        assert "depends on the peers" in report["summary"] and "the start fails" in str(report["warnings"])


def test_init_and_join():
    with ManagedCluster(0) as cluster:
        first = cluster.member("a")
        assert starts.check(first)["action"] == "found" and not first.data.exists()
        assert starts.check(first.start())["action"] == "restart"
        assert "another cluster" in str(starts.check(cluster.member("x"), f"--admin-config={cluster.admin_config}")["errors"])
        assert not starts.check(cluster.member("y", "no-token"))["ok"]
        second = cluster.member("b", cluster.invite())
        assert [error["code"] for error in starts.check(second, f"--client-port={first.port}")["errors"]] == ["port"]
        assert starts.check(second)["action"] == "join" and not second.data.exists()
        second.start()
