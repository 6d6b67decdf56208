"""The v2 API of Martlet beside etcd's own: sets and gets a second, on both in turn, several times.

Prints the ratio for each load; absolute figures mean little on a shared machine. The last line says how busy the load
generator was, which has one thread: near 100 % it would be what is measured.
`--smoke` runs everything once and briefly.
"""

import argparse
import pathlib
import re
import resource
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))

import harness  # noqa: E402
import v2_requests  # noqa: E402
from compare import Table  # noqa: E402

FORM = ["-H", ":method: PUT", "-H", "content-type: application/x-www-form-urlencoded"]

# Of the load generator's time, the largest part in which it had work, by load.
busiest = 0.0


def load(member: harness.Member, path: str, requests: int, clients: int, *options: str) -> float:
    """Requests a second over HTTP/1.1, each client with a connection that it keeps."""
    global busiest
    start, used = time.monotonic(), processor_seconds()
    done = subprocess.run(
        ["h2load", "--h1", f"-n{requests}", f"-c{clients}", "-t1", *options,
         f"http://{member.endpoint}/v2/keys{path}"],
        capture_output=True, text=True, check=True, timeout=1200)
    succeeded = re.search(r"status codes: (\d+) 2xx", done.stdout)
    if succeeded is None or int(succeeded[1]) != requests:
        raise AssertionError(done.stdout)
    busiest = max(busiest, (processor_seconds() - used) / (time.monotonic() - start))
    return float(re.search(r"([\d.]+) req/s", done.stdout)[1])


def processor_seconds() -> float:
    """What the programs have used that this one has waited for."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--requests", type=int, default=100_000, help="of each load; one client makes a tenth")
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    requests, rounds = (320, 1) if arguments.smoke else (arguments.requests, arguments.rounds)
    table = Table()
    with tempfile.NamedTemporaryFile("w") as body:
        body.write("value=" + "v" * 256)
        body.flush()
        sets = [f"-d{body.name}", *FORM]
        for _ in range(rounds):
            for kind in ("etcd", "martlet"):
                member = v2_requests.v2_etcd() if kind == "etcd" else harness.Member(kind)
                with member:
                    # The directory is there, and the programs are warm.
                    load(member, "/app/key", requests // 10, 32, *sets)
                    for clients in (1, 32, 128):
                        count = max(clients, requests // (10 if clients == 1 else 1))
                        who = f"{clients} client{'s' if clients > 1 else ''}"
                        table.add(f"set, {who}, calls/s", kind,
                                  load(member, "/app/key", count, clients, *sets))
                        table.add(f"get, {who}, calls/s", kind,
                                  load(member, "/app/key", count, clients))
    table.print({}, v2_requests.V2_RELEASE)
    print(f"load generator: busy for {busiest:.0%} of the time at most")


if __name__ == "__main__":
    main()
