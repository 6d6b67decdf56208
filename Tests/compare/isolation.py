"""One team misbehaves in each way that it can, while another team puts 200 keys per second at the same member of three.

The other team must keep its undo, get no error, and keep its p99 within twice that of a quiet cluster. Otherwise the exit status is 1.
A smoke run does not judge the p99.

The misbehaving clients get only the processor time that the members leave. On machines of their own, they would take none.
"""

import argparse
import collections
import concurrent.futures
import os
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
import grpc
import harness
from compare import field, grpc_body
from member_tools import succeed
from support.sessions import Session
from support.stubs import generate_stubs
from support.teams import (
    LIMITS,
    ROOT,
    WAYS,
    add_teams,
    fill,
    misbehaving,
    undone_afterwards,
)

SMOKE = {"seconds": 1, "rounds": 1, "keys": 2_000, "threads": 1, "scale": 50}
FULL = {"seconds": 10, "rounds": 3, "keys": 100_000, "threads": 4, "scale": 1_000}
FLAGS = ["--bcrypt-cost=4", "--quota-backend-bytes=60000000", "--auto-compaction-mode=space", "--auto-compaction-retention=24h"]
RATE = 200
RATIO_MAX = 2
# Its thread keeps the normal priority, which the measuring client inherits.
FOREGROUND = concurrent.futures.ThreadPoolExecutor(1)


def yield_the_processors() -> None:
    """This thread, and all that it starts later, such as gRPC's, run only while a processor is idle."""
    FOREGROUND.submit(lambda: None).result()
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))


def measure(member: harness.Member, folder: pathlib.Path, seconds: int) -> tuple[float, int]:
    """The p99 of the quiet team's puts in milliseconds, and how many of them failed."""
    quiet = Session(member, "quiet")
    body, log = folder / "body", folder / "latencies"
    body.write_bytes(grpc_body(field(1, b"quiet/measured") + field(2, b"v" * 256)))
    log.unlink(missing_ok=True)

    def version() -> int:
        return sum(pair.version for pair in quiet.get("quiet/measured").kvs)
    before = version()
    headers = ["content-type: application/grpc", "te: trailers", f"token: {quiet.metadata[0][1]}"]
    command = ["h2load", "-t1", "-c1", "-m8", f"--rps={RATE}", f"-n{RATE * seconds}", f"-d{body}", f"--log-file={log}",
               *(f"-H{header}" for header in headers), f"http://{member.endpoint}/etcdserverpb.KV/Put"]
    FOREGROUND.submit(subprocess.run, command, check=True, stdout=subprocess.DEVNULL, timeout=300).result()
    latencies = sorted(int(line.split()[2]) for line in log.read_text().splitlines())
    return latencies[len(latencies) * 99 // 100] / 1000, RATE * seconds - (version() - before)


def run(member: harness.Member, folder: pathlib.Path, name: str, ways: tuple[str, ...], sizes: dict[str, int]) -> tuple[float, int]:
    """Prints a row. Returns the median ratio of the p99 to that of the quiet period before it, and the failed puts."""
    rounds, failed, outcomes = [], 0, collections.Counter[grpc.StatusCode]()
    with undone_afterwards(member):
        for _ in range(sizes["rounds"]):
            calm, _ = measure(member, folder, sizes["seconds"])
            with misbehaving(member, ways, sizes["threads"], sizes["scale"]) as seen:
                time.sleep(sizes["seconds"] / 10)
                p99, errors = measure(member, folder, sizes["seconds"])
            outcomes.update(seen)
            rounds.append((calm, p99, p99 / calm))
            failed += errors
    calm, p99, ratio = map(statistics.median, zip(*rounds))
    print(f"| {name} | {outcomes[grpc.StatusCode.OK]:,} | {outcomes[grpc.StatusCode.RESOURCE_EXHAUSTED]:,} | {calm:.2f} | {p99:.2f} "
          f"| {ratio:.2f} | {failed} | kept |", flush=True)
    return ratio, failed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--smoke", action="store_true", help="run each case briefly")
    is_smoke = parser.parse_args().smoke
    sizes = SMOKE if is_smoke else FULL
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory() as name, harness.Cluster("martlet", 3, FLAGS) as cluster:
        if not is_smoke:
            yield_the_processors()
        folder = pathlib.Path(name)
        generate_stubs(folder)
        member = cluster.leader()
        add_teams(member)
        fill(Session(member, "noisy"), "noisy/list/", sizes["keys"])
        succeed(member, *ROOT, "limit", "set", "--prefix=noisy/", "--bytes=10MB")
        print("| the noisy team | admitted | rejected | quiet p99, ms | p99, ms | ratio | the other's errors | its undo |\n" + "|---" * 8 + "|")
        # This case has no goal for the p99: nothing limits the team's rate.
        _, failed = run(member, folder, "rewrites, with only a limit of bytes", ("rewrites",), sizes)
        succeed(member, *ROOT, "limit", "set", "--role=noisy", *LIMITS.split())
        results = [run(member, folder, way, (way,), sizes) for way in WAYS]
        results.append(run(member, folder, "all at once", WAYS, sizes))
    print(f"\nThe role's limits: {LIMITS}")
    is_slow = not is_smoke and any(ratio > RATIO_MAX for ratio, _ in results)
    sys.exit(1 if is_slow or failed or any(errors for _, errors in results) else 0)


if __name__ == "__main__":
    main()
