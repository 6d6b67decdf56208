"""A single member on a real file system that something else has filled."""

import contextlib
import os
import pathlib
import subprocess
import threading

import grpc
import pytest
from cluster_load import eventually
from harness import Member, etcdctl
from semantics import Server
from support.status import remedy

pytestmark = pytest.mark.slow

DISK_MEBIBYTES = 400
VALUE_BYTES = 100_000


@contextlib.contextmanager
def member_on(kind: str, folder: pathlib.Path):
    """A running member on a new file system of this kind. Its log goes to another disk."""
    image, path = folder / "image", folder / "disk"
    path.mkdir()
    with open(image, "wb") as file:
        file.truncate(DISK_MEBIBYTES << 20)
    subprocess.run([f"/sbin/mkfs.{kind}", "-q", image], check=True, capture_output=True)
    mounted = subprocess.run(
        ["mount", "-o", "loop", image, path], check=False, capture_output=True, text=True)
    if mounted.returncode != 0:
        pytest.skip(f"cannot mount {kind}: {mounted.stderr.strip()}")
    try:
        server = Server("martlet", data_dir=str(path))
        server.log_name = str(folder / "server.log")
        with server:
            yield server
    finally:
        subprocess.run(["umount", "-l", path], check=False)
        image.unlink()


def fill(member: Member) -> None:
    """Takes all free space, also what the file system only finds after it has written its data."""
    with open(os.path.join(member.directory, "filler"), "ab", buffering=0) as file:
        for size in (16 << 20, 1 << 20, 4096, 4096):
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
            subprocess.run(["sync", "-f", member.directory], check=True)


@contextlib.contextmanager
def competing_for_space(member: Member):
    """Takes space as soon as the member releases it."""
    done = threading.Event()

    def take() -> None:
        with open(os.path.join(member.directory, "filler"), "ab", buffering=0) as file:
            while not done.is_set():
                with contextlib.suppress(OSError):
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, 1 << 20)

    thread = threading.Thread(target=take)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def free_space(member: Member) -> None:
    def remove_filler(_) -> None:
        os.remove(os.path.join(member.directory, "filler"))
        # btrfs reports the space only after its next commit.
        subprocess.run(["sync", "-f", member.directory], check=True)
    remedy(member, "disk", {"Free space": remove_filler})


def put_until_refused(server: Server) -> int:
    for number in range(2000):
        try:
            server.put(b"full/%04d" % number, os.urandom(VALUE_BYTES))
        except grpc.RpcError as error:
            assert "no space left on device" in error.details(), error
            return number
    raise AssertionError("the full disk took 200 MB")


def punch_holes(server: Server) -> None:
    for number in range(30):
        server.put(b"gone/%02d" % number, os.urandom(10 * VALUE_BYTES))
    server.maintenance.Defragment(server.pb.DefragmentRequest())
    server.compact(server.delete(b"gone/", b"gone0").header.revision, physical=True)
    for _ in range(3):
        # LMDB frees pages only after further commits, and each compaction makes one.
        server.compact(server.put(b"tick").header.revision, physical=True)
    eventually("the member punches holes", lambda: "returned free space" in server.log())


@pytest.mark.root
@pytest.mark.parametrize("maintenance, restarts", [
    ("defrag", False), ("defrag", True), pytest.param("holes", False, marks=pytest.mark.long)])
def test_the_reserve_outlasts_maintenance(stubs, tmp_path, maintenance, restarts):
    with member_on("ext4", tmp_path) as server:
        for number in range(30):
            server.put(b"early/%02d" % number, os.urandom(VALUE_BYTES))
        if maintenance == "defrag":
            etcdctl(server, "defrag", "--command-timeout=60s", timeout=90)
        else:
            punch_holes(server)
        fill(server)
        if maintenance == "defrag":
            with competing_for_space(server):
                count = put_until_refused(server)
            fill(server)
        else:
            count = put_until_refused(server)
        if restarts:
            server.restart(kill=True)
            fill(server)
        deleted = server.delete(b"full/", b"full0")
        assert deleted.deleted == count
        server.compact(deleted.header.revision, physical=True)
        eventually("writes are accepted again", lambda: server.put(b"again", b"works"), seconds=60)
        assert server.get(b"early/", b"early0", count_only=True).count == 30
        assert "flush failed" not in pathlib.Path(server.log_path).read_text()
        free_space(server)


@pytest.mark.root
def test_reads_on_a_full_btrfs(stubs, tmp_path):
    """btrfs needs a new block for each write, also for one through a mapping."""
    with member_on("btrfs", tmp_path) as server:
        server.put(b"a", b"1")
        # After a restart the value is in the store's file, and is read in a transaction.
        server.restart()
        fill(server)
        for _ in range(3):
            assert etcdctl(server, "get", "a", "--command-timeout=20s").stdout == "a\n1\n"
            fill(server)
        assert server.process.poll() is None
        free_space(server)


def test_no_file_of_the_data_directory_is_mapped_for_writing():
    with Member("martlet") as member:
        etcdctl(member, "defrag", "--command-timeout=60s", timeout=90)
        maps = pathlib.Path(f"/proc/{member.process.pid}/maps").read_text().splitlines()
        modes = [line.split()[1] for line in maps if member.directory in line]
        assert modes and all("w" not in mode for mode in modes), modes
