"""The accuracy, memory and cost of load accounting, the cost of the audit log, and what a rate limit does for other users.

usage: .build/venv/bin/python Tests/compare/load.py [--smoke] [--rounds N] [--baseline PROGRAM] [accuracy] [memory] [overhead] [flood]

`--baseline` is a `martlet` without accounting: a build in which `LoopTable.start` does not call `load.attach`.
A smoke run shows only that the loads run: it ends before the reported rates have settled.
"""

import argparse
import concurrent.futures
import contextlib
import ctypes
import itertools
import json
import os
import pathlib
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
import harness
from compare import bench, field, grpc_body
from member_tools import martletctl, succeed, tool
from support.load_clients import APIS, GRPCReader, reader, top

SMOKE = {"rate": 200, "seconds": 1, "prefixes": 2_000, "addresses": 500, "puts": 2_000, "gets": 2_000, "flood": 1}
FULL = {"rate": 2_000, "seconds": 3, "prefixes": 1_000_000, "addresses": 1_000_000, "puts": 120_000, "gets": 250_000,
        "flood": 10}
PAIRS = ["--connections=8", "--clients=256", "--key-size=32", "--val-size=256", "--key-space-size=10000"]
ROOT = "--user=root:secret"


class Program(harness.Member):
    """A member that runs `program`, or else the `martlet` under test."""

    def __init__(self, program=None, is_audited=False):
        super().__init__("martlet", ["--enable-v2", "--quota-backend-bytes=8000000000"])
        self.program = program
        if is_audited:
            self.flags.append(f"--audit-log={self.directory}/audit.log")

    def command(self):
        program, *flags = super().command()
        return [self.program or program, *flags]

    def processor_seconds(self):
        """From the process's CPU clock, because /proc counts in steps of 10 ms."""
        clock = ctypes.c_int()
        assert ctypes.CDLL(None).clock_getcpuclockid(self.process.pid, ctypes.byref(clock)) == 0
        return time.clock_gettime(clock.value)


class HalfLoad(threading.Thread):
    """50 clients at a fixed total rate. The first sends every other request, and `sent` has the times of these."""

    def __init__(self, member, api, rate):
        super().__init__()
        self.clients = [reader(member, f"127.1.0.{number + 1}", api) for number in range(50)]
        self.rate = rate
        self.sent = []
        self.done = threading.Event()

    def run(self):
        start = time.monotonic()
        for count in itertools.count():
            if self.done.wait(max(0, start + count / self.rate - time.monotonic())):
                break
            number = 1 + count // 2 % 49 if count % 2 else 0
            self.clients[number].get(b"/app/client%d/%d" % (number, count))
            if number == 0:
                self.sent.append(time.monotonic())
        for client in self.clients:
            client.close()


def accuracy(sizes, _):
    print(f"| {sizes['seconds']} s after the start (goal: within 5 %) | first row | true rate | reported | error |\n|---|---|---|---|---|")
    for api in APIS:
        with Program() as member:
            time.sleep(sizes["seconds"])
            load = HalfLoad(member, api, sizes["rate"])
            load.start()
            try:
                # Both commands end within the time.
                time.sleep(sizes["seconds"] - 0.3)
                reports = {by: (top(member, by), time.monotonic()) for by in ("client", "prefix")}
            finally:
                load.done.set()
                load.join()
        for by, name in (("client", "127.1.0.1"), ("prefix", "/app/client0/")):
            report, end = reports[by]
            # The rate of the same period, because a busy machine makes the clients fall behind and catch up.
            begin = max(end - report["window_seconds"], load.sent[0])
            true_rate = sum(begin <= moment <= end for moment in load.sent) / (end - begin)
            row = report["rows"][0]
            verdict = "" if row["name"] == name else " (WRONG)"
            print(f"| {api}, by {by} | {row['name']}{verdict} | {true_rate:.0f}/s | {row['requests']:.0f}/s "
                  f"| {row['requests'] / true_rate - 1:+.1%} |", flush=True)


def read_prefixes(member, numbers):
    with contextlib.closing(GRPCReader(member, "127.0.0.1")) as client:
        for start in range(0, len(numbers), 100):
            client.get(*(b"/%d/%d/%d/%d/key" % (number, number, number, number) for number in numbers[start:start + 100]))


def read_from_addresses(member, numbers):
    """One connection for each request. It is reset, so that the kernel keeps nothing."""
    body = b'{"key":"YQ==","serializable":true}'
    request = b"POST /v3/kv/range HTTP/1.1\r\nHost: test\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
    for start in range(0, len(numbers), 50):
        batch = []
        for number in numbers[start:start + 50]:
            client = socket.socket()
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.bind((socket.inet_ntoa((0x7F10_0000 + number).to_bytes(4, "big")), 0))
            client.connect(("127.0.0.1", member.port))
            client.sendall(request)
            batch.append(client)
        for client in batch:
            with client:
                assert client.recv(4096).startswith(b"HTTP/1.1 200")


def memory(sizes, _):
    print("| distinct sources (goal: under 20 MB) | added memory | seconds |\n|---|---|---|")
    for name, read in (("prefixes", read_prefixes), ("addresses", read_from_addresses)):
        with Program() as member:
            read(member, [0] * (sizes[name] // 100))
            before, start = member.anonymous_bytes(), time.monotonic()
            read(member, range(sizes[name]))
            assert top(member, "prefix" if name == "prefixes" else "client")["rows"]
            print(f"| {sizes[name]:,} {name} | {(member.anonymous_bytes() - before) / 1e6:.1f} MB "
                  f"| {time.monotonic() - start:.0f} |", flush=True)


def measure(member, command, total):
    """The server's processor time for one request, in microseconds."""
    before = member.processor_seconds()
    bench(member, command, f"--total={total}", *PAIRS)
    return (member.processor_seconds() - before) / total * 1e6


@contextlib.contextmanager
def pinned(cores):
    """Restricts this thread, and the threads and processes that it starts meanwhile."""
    before = os.sched_getaffinity(0)
    os.sched_setaffinity(0, cores)
    try:
        yield
    finally:
        os.sched_setaffinity(0, before)


def measure_together(builds, load, sizes):
    """The servers share one core and run at the same time, so changes in the machine's speed affect them equally."""
    *others, core = sorted(os.sched_getaffinity(0))
    with contextlib.ExitStack() as stack:
        with pinned([core]):
            members = [stack.enter_context(Program(**build)) for build in builds.values()]
        with pinned(others or [core]), concurrent.futures.ThreadPoolExecutor(len(members)) as pool:
            list(pool.map(lambda member: measure(member, "put", sizes["puts"] // 6), members))
            command, total = ("put", sizes["puts"]) if load == "put" else ("range", sizes["gets"])
            return dict(zip(builds, pool.map(lambda member: measure(member, command, total), members)))


def overhead(sizes, arguments):
    baseline = {"baseline": {"program": arguments.baseline}} if arguments.baseline else {}
    builds = {"put": {"accounting": {}, "audit log": {"is_audited": True}, **baseline}, "get": {"accounting": {}, **baseline}}
    rounds = {load: [measure_together(dict(list(chosen.items())[::-1 if number % 2 else 1]), load, sizes)
                     for number in range(arguments.rounds)] for load, chosen in builds.items()}
    print("| cost (goals: accounting 3 %, audit log 10 %) | CPU per request without | with | change of the requests per CPU second |"
          "\n|---|---|---|---|")
    for name, other, load in (("accounting", "baseline", "put"), ("accounting", "baseline", "get"), ("audit log", "accounting", "put")):
        if other not in builds[load]:
            continue
        cells = [f"{statistics.median(costs[build] for costs in rounds[load]):.2f} µs" for build in (other, name)]
        changes = [costs[other] / costs[name] - 1 for costs in rounds[load]]
        cells.append(f"{statistics.median(changes):+.1%} ({min(changes):+.1%} to {max(changes):+.1%})")
        print(f"| {name}, {load} | {' | '.join(cells)} |", flush=True)


def put_load(member, user, folder, *options):
    """The command of an h2load that puts the key `user` with that user's token."""
    login = urllib.request.Request(f"http://{member.endpoint}/v3/auth/authenticate",
                                   json.dumps({"name": user, "password": "secret"}).encode())
    with urllib.request.urlopen(login, timeout=60) as response:
        token = json.load(response)["token"]
    body = pathlib.Path(folder, user)
    body.write_bytes(grpc_body(field(1, user.encode()) + field(2, b"v" * 256)))
    return ["h2load", "-t1", f"-d{body}", "-H", "content-type: application/grpc", "-H", "te: trailers", "-H", f"token: {token}",
            *options, f"http://{member.endpoint}/etcdserverpb.KV/Put"]


def version(member, key):
    found = json.loads(succeed(member, ROOT, "get", key, "-w", "json").stdout).get("kvs")
    return found[0]["version"] if found else 0


def quiet_p99(member, folder, seconds):
    """The p99 in milliseconds of 200 puts a second, and how many of them failed."""
    log = pathlib.Path(folder, "latencies")
    log.unlink(missing_ok=True)
    before = version(member, "quiet")
    subprocess.run(put_load(member, "quiet", folder, "-c1", "-m8", "--rps=200", f"-n{200 * seconds}", f"--log-file={log}"),
                   check=True, stdout=subprocess.DEVNULL, timeout=300)
    latencies = sorted(int(line.split()[2]) for line in log.read_text().splitlines())
    return latencies[len(latencies) * 99 // 100] / 1000, 200 * seconds - (version(member, "quiet") - before)


def start(stack, command):
    process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    stack.callback(process.kill)


def flood(sizes, _):
    users = ("quiet", "noisy")
    with harness.Cluster("martlet", 3, ["--bcrypt-cost=4"]) as cluster, tempfile.TemporaryDirectory() as folder, \
            contextlib.ExitStack() as stack:
        member = cluster.leader()
        setup = ["user add root:secret", "user grant-role root root"]
        for user in users:
            setup += [f"user add {user}:secret", f"role add {user}", f"role grant-permission {user} readwrite {user}",
                      f"user grant-role {user} {user}"]
        for words in [*setup, "limit set --user noisy --rate 500", "auth enable"]:
            succeed(member, *words.split())
        leases = []
        for user in users * 2:
            leases.append(succeed(member, f"--user={user}:secret", "lease", "grant", "5").stdout.split()[1])
            start(stack, [tool("martletctl"), f"--endpoints={member.endpoint}", f"--user={user}:secret", "lease", "keep-alive", leases[-1]])
        idle, _ = quiet_p99(member, folder, sizes["flood"])
        start(stack, put_load(member, "noisy", folder, "-c8", "-m32", "-D600"))
        time.sleep(sizes["flood"] / 5)
        flooded, failed = quiet_p99(member, folder, sizes["flood"])
        noisy = top(member, "user", ROOT)["named"].get("noisy", {"requests": 0, "errors": 0})
        alive = martletctl(member, ROOT, "lease", "list").stdout
        print("| flood (goals: twice the idle p99, no expired lease) | |\n|---|---|")
        print(f"| the flooding user, limited to 500/s | {noisy['requests']:,.0f}/s, of which {noisy['errors']:,.0f}/s are rejected |")
        print(f"| the other user's p99 | {idle:.2f} ms idle, {flooded:.2f} ms in the flood: {flooded / idle:.2f} times |")
        print(f"| the other user's failed puts | {failed} |")
        print(f"| expired leases | {sum(lease not in alive for lease in leases)} of {len(leases)} |", flush=True)


def main():
    parts = {part.__name__: part for part in (accuracy, memory, overhead, flood)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--baseline")
    parser.add_argument("parts", nargs="*")
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(parts):
        parser.error(f"unknown parts: {', '.join(sorted(unknown))}")
    if arguments.smoke:
        arguments.rounds = 1
    for name in arguments.parts or parts:
        parts[name](SMOKE if arguments.smoke else FULL, arguments)
        print()


if __name__ == "__main__":
    main()
