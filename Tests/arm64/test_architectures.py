"""Programs for x86-64 and arm64 work together and open each other's files. `run` starts these tests."""

import functools
import json
import pathlib
import random
import subprocess

import backups
import pytest
from cluster_load import Load, check_equal_stores, check_linearizable
from harness import ROOT, STEADY, Cluster, Member, martlet_binary
from member_tools import succeed, wait_for_log
from support import fixtures

X86 = pathlib.Path(martlet_binary()).parent
ARM = ROOT / ".build/arm64/bin"
BOTH_DIRECTIONS = pytest.mark.parametrize(
    ("first", "second"), [(X86, ARM), (ARM, X86)], ids=["x86-arm", "arm-x86"])

api = fixtures.api


def output(*words: object) -> str:
    done = subprocess.run([*map(str, words)], capture_output=True, text=True, timeout=3600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class PortableMember(Member):
    """Runs the server in the directory `programs`, which may change between starts."""

    def __init__(self, programs: pathlib.Path, *flags: str, **options: str) -> None:
        super().__init__("martlet", list(flags), **options)
        self.programs = programs

    def command(self) -> list[str]:
        return [str(self.programs / "martlet"), *super().command()[1:]]


class PortableCluster(Cluster):
    def _member(self, number: int) -> Member:
        return PortableMember(X86, *self.flags, name=f"m{number}")


def fill(api, member: Member) -> tuple[int, int]:
    """Writes compressible and random values of many sizes. Returns the revision and its hash."""
    generator = random.Random(1)
    with api.patient(member) as channel:
        put = functools.partial(api.grpc.KVStub(channel).Put, timeout=60)
        for number in range(400):
            length = generator.randrange(2 << number % 18)
            value = generator.randbytes(length) if number % 3 == 0 else b"pod %6d" % number * (length // 10)
            revision = put(api.pb.PutRequest(key=generator.randbytes(6), value=value)).header.revision
    return revision, backups.hash_at(member, revision)


def check_content(member: Member, revision: int, expected_hash: int) -> None:
    assert backups.hash_at(member, revision) == expected_hash
    succeed(member, "scrub")


@pytest.mark.parametrize("seed", range(4))
def test_a_seed_gives_the_same_run(seed: int) -> None:
    x86, arm = (output(programs / "martlet-sim", "--seed", seed).splitlines()[0] for programs in (X86, ARM))
    assert "trace hash" in x86 and arm == x86


@BOTH_DIRECTIONS
def test_mixed_cluster(api, tmp_path: pathlib.Path, first: pathlib.Path, second: pathlib.Path) -> None:
    cluster = PortableCluster("martlet", flags=[STEADY, "--snapshot-count=100", "--snapshot-catchup-entries=10"])
    *majority, other = cluster.members
    for member in cluster.members:
        member.programs = second if member is other else first
    with cluster:
        assert other.stop() == 0
        succeed(majority[0], "put", "the leader", "is in the majority")
        fill(api, majority[0])
        other.start()
        wait_for_log(other, "applied snapshot")
        with Load(api, cluster.members, clients=3) as load:
            for member in cluster.members:
                load.wait_for_progress()
                member.kill()
                load.wait_for_progress()
                member.start()
            history = load.stop()
        check_linearizable(api, history, other, tmp_path / "history")
        check_equal_stores(api, cluster.members)


@BOTH_DIRECTIONS
@pytest.mark.parametrize("is_encrypted", [False, True], ids=["plain", "encrypted"])
def test_files_open_on_the_other_architecture(
        api, tmp_path: pathlib.Path, first: pathlib.Path, second: pathlib.Path, is_encrypted: bool) -> None:
    key, snapshot, backup = tmp_path / "key", tmp_path / "snapshot", tmp_path / "backup"
    output(first / "martletutl", "key", "generate", key)
    flags = [f"--encryption-key-file={key}"] if is_encrypted else []
    with PortableMember(first, f"--backup-url=file://{backup}", *flags) as member:
        # The stop flushes the first half to the store, and the kill leaves the end in the log.
        fill(api, member)
        assert member.stop() == 0
        content = fill(api, member.start())
        output(first / "martletctl", f"--endpoints={member.endpoint}", "--dial-timeout=60s",
               "snapshot", "save", snapshot)
        backups.wait_for_backup(member, backup)
        member.kill()
        member.programs, member.flags = second, flags
        check_content(member.start(), *content)

    backup_flags = [f"--backup-key-file={key}"] if is_encrypted else []
    for restore in (["snapshot", "restore", snapshot, "--keep-revision"],
                    ["backup", "restore", f"--from=file://{backup}", "--keep-revision", *backup_flags]):
        copy = PortableMember(second, *flags, data_dir=str(tmp_path / f"from-{restore[0]}"))
        output(second / "martletutl", *restore, *flags, f"--data-dir={copy.directory}/data", "--name=m1",
               f"--initial-cluster=m1={copy.peer_url}", f"--initial-advertise-peer-urls={copy.peer_url}")
        with copy:
            check_content(copy, *content)


GUEST_SCRIPT = """
export ETCDCTL_DIAL_TIMEOUT=300s ETCDCTL_COMMAND_TIMEOUT=300s
cp -a /shared/before/data /tmp/data
martlet --name m1 --data-dir /tmp/data &
until wget -q -O- http://127.0.0.1:2379/health; do kill -0 $!; sleep 1; done
martletctl scrub
martletctl defrag
seq 100000 | martletctl put written-in-the-guest
martletctl endpoint hashkv -w json >/shared/hash
kill $!
wait $!
mkdir /shared/after
cp -a /tmp/data /shared/after
"""


def test_a_member_moves_to_large_pages_and_back(api, tmp_path: pathlib.Path) -> None:
    (tmp_path / "before").mkdir()
    with PortableMember(X86, data_dir=str(tmp_path / "before")) as member:
        revision, before = fill(api, member)
        assert member.stop() == 0
    output(ROOT / "Tests/arm64/boot", tmp_path, GUEST_SCRIPT)
    after = json.loads((tmp_path / "hash").read_text())[0]["HashKV"]["hash"]
    with PortableMember(X86, data_dir=str(tmp_path / "after")) as member:
        check_content(member, revision, before)
        check_content(member, revision + 1, after)
