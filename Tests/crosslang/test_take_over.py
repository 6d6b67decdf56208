"""Data directories of etcd that Martlet takes over: those of etcd 3.6 in Tests/etcd-3.6, which no package
offers, and what must hold for all: etcd's files stay as they are, an attempt that was cut off begins anew,
a second start takes nothing over, damage and foreign files are refused."""

import gzip
import hashlib
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import time

import pytest

from cluster_load import eventually
from cluster_network import CLONE_NEWNET, check, in_thread, libc
from harness import ROOT, STEADY, Member, etcdctl, martlet_binary
from member_tools import wait_for_log
from seeds import make_seed
from test_released import READER_LOGIN, ROOT_LOGIN, answer, check_lease, check_pairs
from support.archives import extract

FILES = ROOT / "Tests/etcd-3.6"
TOOK_OVER = "took over etcd's data"
# What etcd 3.6 said of `clean-dir` at revision 205. `killed` has another lease, and so another hash.
HASH_OF_CLEAN = 3027768595


def unpack(name: str, folder: pathlib.Path) -> pathlib.Path:
    """The data directory of an archive, as `folder`/data."""
    folder.mkdir(exist_ok=True)
    extract(FILES / f"{name}.tar.xz", folder)
    made, = folder.iterdir()
    return made.rename(folder / "data")


def content(folder: pathlib.Path) -> dict[str, str]:
    """Every file and directory, with the hash of what is in it."""
    return {str(path.relative_to(folder)):
            hashlib.sha256(path.read_bytes()).hexdigest() if path.is_file() else "directory"
            for path in sorted(folder.rglob("*"))}


def refusal(member: Member) -> str:
    """Why a member does not start."""
    member.start(wait=False)
    try:
        assert member.process.wait(60) != 0
    finally:
        member.close()
    return member.log()


def take_over(data: pathlib.Path, *flags: str) -> subprocess.CompletedProcess:
    program = os.path.join(os.path.dirname(martlet_binary()), "martletutl")
    return subprocess.run([program, "migrate", "take-over", f"--data-dir={data}", *flags],
                          capture_output=True, text=True, timeout=60)


def hash_of(member: Member, revision: int) -> int:
    return answer(member, ROOT_LOGIN, "endpoint", "hashkv", f"--rev={revision}")[0]["HashKV"]["hash"]


def check_lone(member: Member) -> None:
    """The content that both archives of a lone member have."""
    check_pairs(member, FILES, ROOT_LOGIN)
    assert etcdctl(member, READER_LOGIN, "get", "k9", "--print-value-only").stdout
    for words in (["put", "k9", "x"], ["get", "leased"]):
        assert "permission denied" in etcdctl(member, READER_LOGIN, *words, check=False).stderr
    assert "authentication failed" in etcdctl(
        member, "--user=ann:other", "get", "k9", check=False).stderr


@pytest.mark.parametrize("name", ["clean-dir", "killed"])
def test_lone_member(name, tmp_path):
    data = unpack(name, tmp_path)
    before = content(data)
    with Member("martlet", data_dir=str(tmp_path)) as member:
        wait_for_log(member, TOOK_OVER)
        check_lone(member)
        if name == "clean-dir":
            assert hash_of(member, 205) == HASH_OF_CLEAN
        check_lease(member, ROOT_LOGIN)
        etcdctl(member, ROOT_LOGIN, "put", "after", "etcd")
        member.kill()
        member.log_name = "second.log"
        member.start()
        assert TOOK_OVER not in member.log()
        assert etcdctl(member, ROOT_LOGIN, "get", "after", "--print-value-only").stdout == "etcd\n"
        assert member.stop() == 0
    after = content(data)
    after["member/snap/db"] = after.pop("member/snap/db.taken-over")
    assert {path: after.get(path) for path in before} == before
    # etcd's files may go now.
    shutil.rmtree(data / "member/snap")
    shutil.rmtree(data / "member/wal")
    with Member("martlet", data_dir=str(tmp_path)) as member:
        assert etcdctl(member, ROOT_LOGIN, "get", "after", "--print-value-only").stdout == "etcd\n"


class OwnNetwork:
    """A network namespace with nothing but loopback, in which every port is free."""

    def __init__(self):
        def make():
            check(libc.unshare(CLONE_NEWNET), "a network namespace")
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True, capture_output=True)
            return os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.handle = in_thread(make)

    def run(self, body):
        """Runs `body`, in a thread, within the namespace. Its child processes stay there."""
        def enter():
            check(libc.setns(self.handle, CLONE_NEWNET), "setns")
            return body()
        return in_thread(enter)


def check_acknowledged(member: Member) -> None:
    """Each key has the last value that was acknowledged, or one that was sent later."""
    with gzip.open(FILES / "trio-acked.json.gz") as file:
        acknowledged = json.load(file)
    lines = etcdctl(member, "get", "w", "--prefix").stdout.splitlines()
    found = dict(zip(lines[::2], lines[1::2]))
    number = lambda value: int(value.split("-")[1])
    lost = {key: (value, found.get(key)) for key, value in acknowledged.items()
            if key not in found or number(found[key]) < number(value)}
    assert not lost


@pytest.mark.skipif(os.geteuid() != 0, reason="networks of one's own need root")
def test_three_members(tmp_path):
    """Each takes over a directory with a database of its own age and a log of its own length."""
    members = []
    for number, name in enumerate("abc"):
        unpack(f"trio-{name}", tmp_path / name)
        member = Member("martlet", [STEADY], data_dir=str(tmp_path / name), name=name)
        member.port, member.peer_port = 25391 + number, 25381 + number
        members.append(member)

    def start():
        for member in members:
            member.start(wait=False)
        for member in members:
            member.wait_until_healthy()

    def equal_hashes():
        revision = answer(members[0], "get", "w0/000")["header"]["revision"]
        return len({answer(member, "endpoint", "hashkv", f"--rev={revision}")[0]["HashKV"]["hash"]
                    for member in members}) == 1

    def run():
        start()
        check_acknowledged(members[0])
        names = {row["name"] for row in answer(members[1], "member", "list")["members"]}
        assert names == {"a", "b", "c"}
        etcdctl(members[2], "put", "after", "etcd")
        eventually("equal hashes", equal_hashes)
        # The members compare their data all the time, and find it to be the same.
        time.sleep(2)
        assert etcdctl(members[0], "alarm", "list").stdout == ""
        for member in members:
            member.kill()
            member.log_name = "second.log"
        start()
        check_acknowledged(members[1])
        assert etcdctl(members[0], "get", "after", "--print-value-only").stdout == "etcd\n"
        for member in members:
            assert TOOK_OVER not in member.log()
            assert "could not be compared" not in member.log()

    network = OwnNetwork()
    try:
        network.run(run)
    finally:
        for member in members:
            member.close()
        os.close(network.handle)


def test_by_hand(tmp_path):
    data = unpack("killed", tmp_path)
    done = take_over(data, "-w", "json")
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["users"] == 2
    again = take_over(data)
    assert again.returncode != 0 and "not an etcd data directory" in again.stderr
    with Member("martlet", data_dir=str(tmp_path)) as member:
        assert TOOK_OVER not in member.log()
        check_lone(member)


def test_cut_off(tmp_path):
    """Killed at any moment, it either begins anew or was complete."""
    data = unpack("killed", tmp_path)
    program = os.path.join(os.path.dirname(martlet_binary()), "martletutl")
    command = [program, "migrate", "take-over", f"--data-dir={data}"]
    start = time.monotonic()
    subprocess.run(command, check=True, capture_output=True)
    duration = time.monotonic() - start
    chance = random.Random(make_seed(1))
    for _ in range(10):
        (data / "member/IDENTITY").unlink(missing_ok=True)
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        time.sleep(chance.uniform(0, duration))
        process.kill()
        process.wait()
    (data / "member/IDENTITY").unlink(missing_ok=True)
    with Member("martlet", data_dir=str(tmp_path)) as member:
        wait_for_log(member, TOOK_OVER)
        check_lone(member)


def test_separate_log(tmp_path):
    """--wal-dir, which etcd had too: both logs lie there."""
    data = unpack("killed", tmp_path)
    (data / "member/wal").rename(tmp_path / "wal")
    member = Member("martlet", data_dir=str(tmp_path))
    text = refusal(member)
    assert "--wal-dir" in text and "member/wal" in text
    member.flags = [f"--wal-dir={tmp_path}/wal"]
    with member:
        check_lone(member)
        etcdctl(member, ROOT_LOGIN, "put", "after", "etcd")
        member.kill()
        member.start()
        assert etcdctl(member, ROOT_LOGIN, "get", "after", "--print-value-only").stdout == "etcd\n"


def test_log_of_another_member(tmp_path):
    """--wal-dir with a log that Martlet has for other data: it is not removed."""
    with Member("martlet", flags=[f"--wal-dir={tmp_path}/wal"]) as other:
        etcdctl(other, "put", "k", "v")
        other.stop()
        data = unpack("killed", tmp_path / "etcd")
        for file in (data / "member/wal").iterdir():
            shutil.copy(file, tmp_path / "wal")
        ours = Member("martlet", data_dir=str(tmp_path / "etcd"), flags=other.flags)
        assert "contains files of an unrelated Martlet member" in refusal(ours)
        other.start()
        assert etcdctl(other, "get", "k", "--print-value-only").stdout == "v\n"


def test_a_new_cluster_of_one(tmp_path):
    """--force-new-cluster goes on with one of three members' data."""
    unpack("trio-c", tmp_path)
    member = Member("martlet", data_dir=str(tmp_path), name="c", flags=["--force-new-cluster"])
    with member:
        check_acknowledged(member)
        assert len(answer(member, "member", "list")["members"]) == 1


def flip(path: pathlib.Path, offset: int) -> None:
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))


def first_leaf_of_keys(database: pathlib.Path) -> int:
    """Where in the file a stored pair lies."""
    return database.read_bytes().index(b"leased")


@pytest.mark.parametrize("what", ["log", "database", "no database", "no segment", "other log"])
def test_damage_is_refused(what, tmp_path):
    """With the file and the place. Nothing is changed."""
    data = unpack("killed", tmp_path)
    log, = (data / "member/wal").glob("*.wal")
    database = data / "member/snap/db"
    if what == "log":
        flip(log, 5000)
        wanted = rf"{log}: damaged at offset \d+: "
    elif what == "database":
        # The header of the page that has the root of all buckets, in both meta pages' trees.
        for page in range(2, 60):
            flip(database, page * 4096 + 8)
        wanted = rf"{database}: damaged at page \d+: "
    elif what == "no database":
        database.unlink()
        wanted = rf"{database}: is missing"
    elif what == "no segment":
        log.rename(log.with_name("0000000000000001-0000000000000fff.wal"))
        wanted = "member/wal: the log begins at entry 4095, but entries from 202 are needed"
    else:
        unpack("trio-a", tmp_path / "other")
        shutil.copy(next((tmp_path / "other/data/member/wal").glob("*.wal")), log)
        (data / "member/snap/db").unlink()
        shutil.copy(tmp_path / "other/data/member/snap/db", database)
        for snapshot in (data / "member/snap").glob("*.snap"):
            snapshot.unlink()
        log.write_bytes(log.read_bytes()[:60_000])
        wanted = "the end of the log is lost"
    before = content(data)
    text = refusal(Member("martlet", data_dir=str(tmp_path)))
    assert re.search(wanted, text), text
    assert content(data) == before


def test_torn_end_of_the_log(tmp_path):
    """A write that was not completed is no damage: the log ends before it."""
    data = unpack("killed", tmp_path)
    log, = (data / "member/wal").glob("*.wal")
    end = log.read_bytes().rstrip(b"\0")
    # A frame that announces 2000 bytes, of which the disk has only some sectors.
    frame = (2000).to_bytes(8, "little") + b"\x08\x02\x10\x07\x1a\xc0\x0f" + b"x" * 500
    with open(log, "r+b") as file:
        file.seek((len(end) + 7) // 8 * 8)
        file.write(frame)
    with Member("martlet", data_dir=str(tmp_path)) as member:
        check_lone(member)
