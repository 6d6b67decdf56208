"""The client library beside Go's clientv3, grpcio and martlet-bench, against one server.

Prints rates, the client's CPU time and latencies as a table. Only figures of one run compare: the
server and the clients share the machine's cores. `--smoke` runs everything once and briefly.
"""

import argparse
import asyncio
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from types import ModuleType
from typing import NamedTuple

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "crosslang"), str(TESTS)]

import harness
from support import go
from support.stubs import generate_stubs

KEY = b"00000000"
VALUE = b"v" * 256
Stubs = tuple[ModuleType, ModuleType]


class Case(NamedTuple):
    operation: str
    workers: int
    total: int


class Figures(NamedTuple):
    """The results of one run; 0 for what was not measured."""
    rate: float
    cpu_microseconds: float
    p50_milliseconds: float
    p99_milliseconds: float


CASES = (
    Case("put", 1, 5_000), Case("put", 64, 50_000),
    Case("get", 1, 10_000), Case("get", 64, 50_000),
    Case("watch", 8, 160_000), Case("watch", 64, 640_000),
    Case("lock", 1, 2_000), Case("lock", 8, 2_000),
    Case("with-lock", 1, 2_000), Case("with-lock", 8, 2_000),
)


def make_stubs(folder: pathlib.Path) -> Stubs:
    """What grpcio-tools makes of proto/; returns the modules of the messages and of the calls."""
    generate_stubs(folder)
    import rpc_pb2
    import rpc_pb2_grpc
    return rpc_pb2, rpc_pb2_grpc


def measure(*command: str | pathlib.Path) -> Figures:
    """Runs a program that prints martlet-bench's JSON."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    report = json.loads(done.stdout.strip().splitlines()[-1])
    latency = report["latencyMilliseconds"]
    return Figures(report["rate"], report.get("cpuMicroseconds", 0), latency["p50"], latency["p99"])


async def grpcio(endpoint: str, stubs: Stubs, operation: str, workers: int, total: int) -> Figures:
    """The same with grpcio, as many calls under way as there are workers."""
    import grpc
    messages, calls = stubs
    latencies = []
    left = iter(range(total))
    async with grpc.aio.insecure_channel(endpoint) as channel:
        stub = calls.KVStub(channel)
        await stub.Put(messages.PutRequest(key=KEY, value=VALUE))

        async def work() -> None:
            for _ in left:
                start = time.perf_counter()
                if operation == "put":
                    await stub.Put(messages.PutRequest(key=KEY, value=VALUE))
                else:
                    await stub.Range(messages.RangeRequest(key=KEY))
                latencies.append(time.perf_counter() - start)

        begin, cpu = time.perf_counter(), time.process_time()
        await asyncio.gather(*(work() for _ in range(workers)))
        seconds, cpu = time.perf_counter() - begin, time.process_time() - cpu
    latencies.sort()
    return Figures(total / seconds, 1e6 * cpu / total, 1000 * latencies[total // 2],
                   1000 * latencies[total * 99 // 100])


class Clients:
    """The clients that are compared."""

    def __init__(self, folder: pathlib.Path, baseline: pathlib.Path | None, smoke: bool) -> None:
        self.stubs = make_stubs(folder)
        self.programs = {
            "go": go.build(TESTS / "compare/library.go", folder / "go", optimized=not smoke),
            "library": pathlib.Path(harness.martlet_binary()).parent / "martlet-bench",
        }
        if baseline:
            self.programs["baseline"] = baseline.resolve()

    def kinds(self, case: Case) -> list[str]:
        plain = ["martlet-bench", "grpcio"] if case.operation in ("put", "get") else []
        return [*self.programs, *plain]

    def run(self, kind: str, endpoint: str, case: Case) -> Figures:
        operation, workers, total = case
        flags = [f"--endpoints={endpoint}", f"--clients={workers}", f"--total={total}",
                 f"--val-size={len(VALUE)}"]
        match kind:
            case "grpcio":
                return asyncio.run(grpcio(endpoint, self.stubs, operation, workers, total // 4))
            case "go":
                return measure(self.programs[kind], *flags, operation)
            case "martlet-bench":
                command = "put" if operation == "put" else "range"
                return measure(self.programs["library"], command, *flags, "--json")
            case _:
                return measure(self.programs[kind], "library", operation, *flags, "--json")


def print_rows(case: Case, results: dict[str, list[Figures]]) -> None:
    """Prints medians. A ratio is the median of the ratios within each round."""
    for kind, rounds in results.items():
        rate, cpu, p50, p99 = (statistics.median(values) for values in zip(*rounds))
        ratios = [statistics.median(a.rate / b.rate for a, b in zip(rounds, results[other]))
                  if other in results else 0 for other in ("go", "baseline")]
        formats = zip((rate, *ratios, cpu, p50, p99), (",.0f", ".2f", ".2f", ".1f", ".3f", ".3f"))
        cells = " | ".join(format(value, spec) if value else "" for value, spec in formats)
        print(f"| {case.operation}, {case.workers} | {kind} | {cells} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--server", choices=("martlet", "etcd"), default="martlet")
    parser.add_argument("--only", nargs="+", choices=sorted({case.operation for case in CASES}))
    parser.add_argument("--baseline", type=pathlib.Path,
                        help="a martlet-bench that was built with another version of the library")
    options = parser.parse_args()
    cases = [case._replace(total=128) if options.smoke else case for case in CASES
             if not options.only or case.operation in options.only]
    with tempfile.TemporaryDirectory() as folder:
        clients = Clients(pathlib.Path(folder), options.baseline, options.smoke)
        if options.server == "etcd":
            print(f"The server is {harness.etcd_name()}.\n")
        print("| case, tasks | with | per second | of Go | of baseline "
              "| CPU, µs | p50, ms | p99, ms |")
        print("|---" * 8 + "|")
        for case in cases:
            kinds = clients.kinds(case)
            results: dict[str, list[Figures]] = {kind: [] for kind in kinds}
            with harness.Member(options.server) as member:
                for _ in range(1 if options.smoke else options.rounds):
                    for kind in kinds:
                        results[kind].append(clients.run(kind, member.endpoint, case))
                    kinds.append(kinds.pop(0))
            print_rows(case, results)


if __name__ == "__main__":
    main()
