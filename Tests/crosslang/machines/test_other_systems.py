"""A member on a machine with many processors, or with a library that it does not support."""

import concurrent.futures
import pathlib
import subprocess

import pytest
from harness import ROOT, Member, etcdctl, martlet_binary
from semantics import Server, WatchStream
from support import preload
from support.memory_limit import state_limit

pytestmark = pytest.mark.slow


def test_another_lmdb_is_refused_and_nothing_changes():
    prefix = preload.words(pathlib.Path(__file__).with_name("other_lmdb.c"))
    with Member("martlet") as member:
        etcdctl(member, "put", "k", "v")
        member.stop()
        data = pathlib.Path(member.directory, "data")

        def files() -> dict:
            return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in data.rglob("*") if path.is_file()}

        before = files()
        tool = [pathlib.Path(martlet_binary()).with_name("martletutl"), "defrag", f"--data-dir={data}"]
        for command in (member.command(), tool):
            done = subprocess.run([*prefix, *command], capture_output=True, text=True, timeout=60, check=False)
            assert done.returncode == 1 and "LMDB 1.0.0" in done.stderr and "damaged" not in done.stderr, done.stderr
            assert files() == before
        assert etcdctl(member.start(), "get", "k").stdout == "k\nv\n"


@pytest.mark.exhaustive
def test_many_processors_do_not_lower_the_capacity(stubs):
    server = Server("martlet")
    prefix = preload.words(ROOT / "Tests/systems/processors.c")
    server.command = lambda command=server.command: [*prefix, *command()]
    with state_limit(server, 512 << 20), WatchStream(server) as stream:
        names = [path.read_text() for path in pathlib.Path(f"/proc/{server.process.pid}/task").glob("*/comm")]
        assert sum(name.startswith("martlet-hash") for name in names) <= 4
        for number in range(20_000):
            stream.send_create(b"watched/%d" % number)
        assert sum(stream.next().canceled for _ in range(20_000)) == 0
        request = server.pb.PutRequest(key=b"k", value=bytes(200_000))
        with concurrent.futures.ThreadPoolExecutor(100) as pool:
            assert len({put.header.revision for put in pool.map(server.kv.Put, [request] * 100)}) == 100
