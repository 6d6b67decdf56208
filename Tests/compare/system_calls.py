"""Counts the system calls and wake-ups of three members, per watched update and per idle second, and fails if a count differs
from that in system_calls.json by more than 20 %."""

import argparse
import collections
import contextlib
import pathlib
import queue
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))

import harness
from records import compare_with_record
from soak import make_stubs

COUNTS = pathlib.Path(__file__).with_suffix(".json")
TOLERANCE = 0.2
UPDATES = 1000
VALUE_BYTES = 5000
IDLE_SECONDS = 20
# The start's own work, and the first flush.
SETTLING_SECONDS = 12
SECONDS = 60
CHANNEL_OPTIONS = [("grpc.http2.bdp_probe", 0)]


def sleeps_by_thread(pids: list[int]) -> collections.Counter[pathlib.Path]:
    counts = collections.Counter[pathlib.Path]()
    for pid in pids:
        for path in pathlib.Path(f"/proc/{pid}/task").glob("*/status"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                counts[path] = int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", path.read_text(), re.MULTILINE)[1])
    return counts


def count_wake_ups(pids: list[int], work: Callable[[], None]) -> int:
    before = sleeps_by_thread(pids)
    work()
    return (sleeps_by_thread(pids) - before).total()


def count_system_calls(pids: list[int], work: Callable[[], None]) -> collections.Counter[str]:
    with tempfile.NamedTemporaryFile("r") as summary:
        command = ["strace", "-f", "--summary-only", "--summary-columns=name,calls", "-o", summary.name]
        with subprocess.Popen([*command, *(f"--attach={pid}" for pid in pids)], stderr=subprocess.PIPE, text=True) as strace:
            for _ in pids:
                assert "attached" in (line := strace.stderr.readline()), line
            work()
            strace.send_signal(signal.SIGINT)
            strace.communicate(timeout=SECONDS)
        rows = re.findall(r"^(\w+) +(\d+)$", summary.read(), re.MULTILINE)
    return collections.Counter({name: int(count) for name, count in rows if name != "total"})


@contextlib.contextmanager
def watched_updates(cluster: harness.Cluster) -> Iterator[Callable[[], None]]:
    """Each put goes to the leader, after every member has sent the event of the previous one."""
    pb, services = make_stubs()
    with contextlib.ExitStack() as stack:
        channels = {member: stack.enter_context(grpc.insecure_channel(member.endpoint, CHANNEL_OPTIONS))
                    for member in cluster.members}
        watches = []
        for channel in channels.values():
            requests = queue.Queue()
            requests.put(pb.WatchRequest(create_request={"key": b"key"}))
            stack.callback(requests.put, None)
            watches.append(services.WatchStub(channel).Watch(iter(requests.get, None)))
            assert next(watches[-1]).created
        kv = services.KVStub(channels[cluster.leader()])

        def update() -> None:
            for _ in range(UPDATES):
                revision = kv.Put(pb.PutRequest(key=b"key", value=random.randbytes(VALUE_BYTES)), timeout=SECONDS).header.revision
                assert all(next(watch).events[0].kv.mod_revision == revision for watch in watches)

        yield update


def count(name: str, cluster: harness.Cluster, work: Callable[[], None], units: int) -> dict[str, float]:
    """Runs the work twice, because strace itself stops and wakes the threads."""
    pids = [member.process.pid for member in cluster.members]
    wake_ups, calls = count_wake_ups(pids, work), count_system_calls(pids, work)
    print(f"per {name}:", ", ".join(f"{call} {number / units:.1f}" for call, number in calls.most_common(10)), flush=True)
    return {f"system_calls_per_{name}": round(calls.total() / units, 1), f"wake_ups_per_{name}": round(wake_ups / units, 1)}


def measure() -> dict[str, float]:
    with harness.Cluster("martlet") as cluster:
        time.sleep(SETTLING_SECONDS)
        counts = count("idle_second", cluster, lambda: time.sleep(IDLE_SECONDS), IDLE_SECONDS)
        with watched_updates(cluster) as update:
            # The heaps grow to their size.
            update()
            return counts | count("update", cluster, update, UPDATES)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="record the measured counts")
    options = parser.parse_args()
    if not shutil.which("strace"):
        sys.exit("strace is not installed; run apt-get install strace")
    compare_with_record(COUNTS, measure, TOLERANCE, options.update)


if __name__ == "__main__":
    main()
