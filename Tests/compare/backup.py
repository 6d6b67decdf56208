"""What the continuous backup costs and achieves: its overhead for clients, also during a verification, the data lost in
a disaster, the speed of a restore, and the lag of a standby.

usage: .build/venv/bin/python Tests/compare/backup.py [--smoke] [--rounds N] [PART...]
The parts are overhead, verification, loss, restore and standby.
"""

import argparse
import collections
import contextlib
import itertools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
import backups
import harness
from cluster_load import eventually
from compare import bench, field
from member_tools import succeed, tool
from store import QUOTA, method, random_values, write

PAIRS = ["--connections=8", "--clients=256", "--key-size=32", "--val-size=256", "--key-space-size=100000"]
SMOKE = {"puts": 2_000, "rate": 500, "seconds": 1, "outage": 1, "megabytes": 5}
FULL = {"puts": 300_000, "rate": 5_000, "seconds": 10, "outage": 60, "megabytes": 1_000}


@contextlib.contextmanager
def target():
    """A backup directory, whose parent can be renamed to cut it off."""
    with tempfile.TemporaryDirectory(prefix="martlet-backup-") as folder:
        pathlib.Path(folder, "share").mkdir()
        yield pathlib.Path(folder, "share/backup")


@contextlib.contextmanager
def backed_up(directory, size):
    """A cluster whose backup has begun; without a backup if `directory` is None."""
    flags = [f"--backup-url=file://{directory}"] if directory else []
    with harness.Cluster("martlet", size, [QUOTA, *flags]) as cluster:
        succeed(cluster.members[0], "put", "first", "key")
        if directory:
            backups.wait_for_backup(cluster.members[0], directory)
        yield cluster


@contextlib.contextmanager
def steady_puts(members, rate):
    """Puts at a fixed rate through each of the members, until the end of the block."""
    command = [tool("martlet-bench"), "put", f"--rate={rate // len(members)}", f"--total={rate * 300}", *PAIRS]
    loads = [subprocess.Popen([*command, f"--endpoints={member.endpoint}"], stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) for member in members]
    try:
        yield
    finally:
        for load in loads:
            load.kill()
            load.wait()


def print_row(title, values):
    """`values` has the results of all rounds without (False) and with (True) what is measured."""
    ratio = statistics.median(on / off for on, off in zip(values[True], values[False]))
    print(f"| {title} | {statistics.median(values[False]):,.2f} | {statistics.median(values[True]):,.2f} "
          f"| {ratio:.2f} |", flush=True)


def overhead(sizes, rounds):
    print("| puts | backup off | backup on | median ratio |\n|---|---|---|---|")
    for size in (1, 3):
        found = collections.defaultdict(lambda: collections.defaultdict(list))
        for number in range(rounds):
            for is_on in (False, True) if number % 2 else (True, False):
                with target() as directory, backed_up(directory if is_on else None, size) as cluster:
                    leader = cluster.leader()
                    found["per second"][is_on].append(bench(leader, "put", f"--total={sizes['puts']}", *PAIRS)["rate"])
                    steady = bench(leader, "put", f"--rate={sizes['rate']}",
                                   f"--total={sizes['rate'] * sizes['seconds']}", *PAIRS)
                    found[f"p99 at {sizes['rate']:,}/s, ms"][is_on].append(steady["latencyMilliseconds"]["p99"])
        for title, values in found.items():
            print_row(f"{size} member(s), {title}", values)


def fill(member, megabytes, length):
    pairs = random_values(megabytes * 1_000_000 // length, [length])
    while batch := list(itertools.islice(pairs, 20_000_000 // length)):
        write(member, batch)


def verification(sizes, rounds):
    """Compares a member that never verifies its backup with one that does so without a break."""
    def logged(message):
        lines = [line for line in member.whole_log()[log_start:].splitlines() if f'"{message}"' in line]
        return lines and json.loads(lines[0])

    steady = [f"--rate={sizes['rate']}", f"--total={sizes['rate'] * sizes['seconds']}", *PAIRS]
    found, durations = collections.defaultdict(lambda: collections.defaultdict(list)), []
    with target() as directory, backed_up(directory, 1) as cluster:
        member = cluster.members[0]
        fill(member, sizes["megabytes"], 4000)
        backups.wait_for_backup(member, directory)
        flags = member.flags
        for number in range(rounds):
            for is_on in (False, True) if number % 2 else (True, False):
                member.stop()
                member.flags = [*flags, f"--backup-verify-interval={'1s' if is_on else '0'}"]
                log_start = len(member.whole_log())
                member.start()
                if is_on:
                    eventually("a verification", lambda: logged("verifying the backup"))
                latency = bench(member, "put", *steady)["latencyMilliseconds"]
                for percentile in ("p50", "p99"):
                    found[percentile][is_on].append(latency[percentile])
                if is_on:
                    result = eventually("its end", lambda: logged("verified the backup"), 3600, pause=0.5)
                    assert "limitation" not in result, result
                    durations.append(result["took"])
    print(f"verification of {sizes['megabytes']:,} MB: {', '.join(durations)}")
    print("| puts | no verification | during one | median ratio |\n|---|---|---|---|")
    for percentile, values in found.items():
        print_row(f"{percentile} at {sizes['rate']:,}/s, ms", values)


class Clock(threading.Thread):
    """Writes the current time to the key `clock` again and again, through any member that works."""

    def __init__(self, members):
        super().__init__(daemon=True)
        self.members = members
        self.stopping = threading.Event()
        self.acknowledged = 0.0

    def run(self):
        for member in itertools.cycle(self.members):
            with contextlib.suppress(grpc.RpcError), method(member, "KV/Put") as put:
                while not self.stopping.wait(0.01):
                    now = time.time()
                    put(field(1, b"clock") + field(2, repr(now).encode()), timeout=1)
                    self.acknowledged = now
                return

    def __enter__(self):
        self.start()
        eventually("the first write", lambda: self.acknowledged)
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.join()


def clock_of(member):
    return float(succeed(member, "get", "clock", "--consistency=s", "--print-value-only").stdout or 0)


def replace_leader(cluster):
    leader = cluster.leader()
    leader.kill()
    cluster.leader()
    leader.start()


def loss(sizes, _):
    with target() as directory, backed_up(directory, 3) as cluster:
        with Clock(cluster.members) as clock:
            replace_leader(cluster)
            with steady_puts(cluster.members, sizes["rate"]):
                directory.parent.rename(directory.parent.with_name("unmounted"))
                time.sleep(sizes["outage"])
            replace_leader(cluster)
            directory.parent.with_name("unmounted").rename(directory.parent)
            backups.wait_for_backup(cluster.members[0], directory)
            replace_leader(cluster)
            with steady_puts(cluster.members, sizes["rate"]):
                time.sleep(sizes["seconds"])
                for member in cluster.members:
                    member.kill()
        copy = harness.Member("martlet", [QUOTA])
        backups.restore(copy, f"file://{directory}")
        with copy:
            print(f"writes lost after four failures: the last {clock.acknowledged - clock_of(copy):.2f} s", flush=True)
        print(backups.backup("list", f"--from=file://{directory}").stdout)


def timed_restore(title, directory):
    """Reports the duration, and the peak of memory other than mapped files."""
    with tempfile.TemporaryDirectory() as folder:
        start, peak = time.monotonic(), 0
        with subprocess.Popen([tool("martletutl"), "backup", "restore", f"--from=file://{directory}",
                               f"--data-dir={folder}/data"], stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as process:
            while process.poll() is None:
                lines = pathlib.Path(f"/proc/{process.pid}/status").read_text().splitlines()
                peak = max([peak, *(int(line.split()[1]) for line in lines if line.startswith("RssAnon"))])
                time.sleep(0.02)
        assert process.returncode == 0
        print(f"restore of {title}: {time.monotonic() - start:.1f} s, {peak / 1000:.0f} MB of memory", flush=True)


def restore(sizes, _):
    megabytes = sizes["megabytes"]
    for length in (4000, 500):
        title = f"{megabytes:,} MB in random values of {length:,} bytes"
        with target() as directory, backed_up(directory, 1) as cluster:
            member = cluster.members[0]
            fill(member, megabytes, length)
            backups.wait_for_backup(member, directory)
            member.stop()
            for base in [item for item in backups.objects(directory) if item.start is None][1:]:
                os.remove(base.path)
            timed_restore(f"{title}, from the log", directory)
            # The directory's mark stays: without it, the member would wait for a mount.
            for history in pathlib.Path(directory).glob("history-*"):
                shutil.rmtree(history)
            backups.wait_for_backup(member.start(), directory)
            member.stop()
            timed_restore(f"{title}, from a base snapshot", directory)


def standby(sizes, _):
    with (target() as directory, backed_up(directory, 3) as cluster, Clock(cluster.members),
          harness.Member("martlet", [QUOTA, f"--standby-of=file://{directory}"]) as follower,
          steady_puts(cluster.members, sizes["rate"] * 2)):
        eventually("the clock at the standby", lambda: clock_of(follower))
        lags, end = [], time.monotonic() + sizes["seconds"] * 3
        while time.monotonic() < end:
            seen = clock_of(follower)
            lags.append(time.time() - seen)
            time.sleep(0.1)
    print(f"standby at {sizes['rate'] * 2:,} puts/s: median lag {statistics.median(lags):.2f} s, "
          f"maximum {max(lags):.2f} s")


def main():
    parts = {part.__name__: part for part in (overhead, verification, loss, restore, standby)}
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("parts", nargs="*", default=list(parts))
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    for name in options.parts:
        parts[name](SMOKE if options.smoke else FULL, 1 if options.smoke else options.rounds)


if __name__ == "__main__":
    main()
