"""Counts the server's instructions per put, get and guarded update with callgrind, and fails if a
count differs from that in instructions.json by more than 3 %."""

import argparse
import json
import pathlib
import platform
import random
import re
import shutil
import subprocess
import sys
import tempfile

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))

import harness
from soak import make_stubs

COUNTS = pathlib.Path(__file__).with_suffix(".json")
TOLERANCE = 0.03
KEYS = [b"/registry/leases/node-%04d" % number for number in range(20)]
ROUNDS = 60
SECONDS = 120
# Timers rarely fire, and slow requests are not logged.
FLAGS = ["--heartbeat-interval=5000", "--election-timeout=50000",
         "--warning-apply-duration=1m", "--warning-unary-request-duration=1m"]


class CountedMember(harness.Member):
    def command(self) -> list[str]:
        # Debian's valgrind cannot read Swift's debug information. The symbols remain.
        original, *flags = super().command()
        program = f"{self.directory}/martlet"
        subprocess.run(["objcopy", "--strip-debug", original, program], check=True)
        # The member sizes its map by this limit. The default exceeds valgrind's address space.
        return ["prlimit", f"--as={32 << 30}", "valgrind", "--tool=callgrind", "--instr-atstart=no",
                f"--callgrind-out-file={self.directory}/profile", program, *flags]

    def control(self, *words: str) -> None:
        subprocess.run(["vgdb", f"--pid={self.process.pid}", *words], check=True,
                       capture_output=True, timeout=SECONDS)

    def profile(self) -> str:
        """The profile of all threads since the previous one."""
        self.control("dump")
        (path,) = pathlib.Path(self.directory).glob("profile.*")
        text = path.read_text()
        path.unlink()
        return text


class Client:
    """Has one request in flight, because the size of a batch would depend on timing."""

    def __init__(self, channel: grpc.Channel):
        self.pb, services = make_stubs()
        self.kv = services.KVStub(channel)
        self.random = random.Random(1)
        self.revisions = {}

    def request(self, key: bytes):
        return self.pb.PutRequest(key=key, value=self.random.randbytes(50).hex().encode() * 5)

    def put(self, key: bytes) -> None:
        self.revisions[key] = self.kv.Put(self.request(key), timeout=SECONDS).header.revision

    def get(self, key: bytes) -> None:
        response = self.kv.Range(self.pb.RangeRequest(key=key), timeout=SECONDS)
        assert response.kvs[0].mod_revision == self.revisions[key]

    def guarded_update(self, key: bytes) -> None:
        response = self.kv.Txn(self.pb.TxnRequest(
            compare=[{"key": key, "target": "MOD", "mod_revision": self.revisions[key]}],
            success=[{"request_put": self.request(key)}],
            failure=[{"request_range": {"key": key}}]), timeout=SECONDS)
        assert response.succeeded
        self.revisions[key] = response.header.revision


def measure(profiles: pathlib.Path | None) -> dict[str, int]:
    counts = {}
    harness.START_SECONDS = SECONDS
    with (CountedMember("martlet", FLAGS) as member,
          grpc.insecure_channel(member.endpoint, [("grpc.http2.bdp_probe", 0)]) as channel):
        client = Client(channel)
        member.control("instrumentation", "on")
        for operation in (client.put, client.get, client.guarded_update):
            rounds = []
            for _ in range(ROUNDS):
                for key in KEYS:
                    operation(key)
                profile = member.profile()
                total = int(re.search(r"^totals: (\d+)", profile, re.MULTILINE)[1])
                rounds.append((total // len(KEYS), profile))
            name = operation.__name__
            print(f"{name}, by round:", *(count for count, _ in rounds), flush=True)
            # Timers and flushes only add instructions, and some of the short rounds have none.
            counts[name], profile = min(rounds)
            if profiles:
                profiles.mkdir(parents=True, exist_ok=True)
                (profiles / f"callgrind.out.{name}").write_text(profile)
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="record the measured counts")
    parser.add_argument("--profiles", type=pathlib.Path, metavar="DIR",
                        help="save the profiles of the counted rounds, for callgrind_annotate")
    options = parser.parse_args()
    if not shutil.which("valgrind"):
        sys.exit("valgrind is not installed; run apt-get install valgrind")
    recorded, machine = json.loads(COUNTS.read_text()), platform.machine()
    if machine not in recorded and not options.update:
        sys.exit(f"{COUNTS.name} has no counts for {machine}; record them with --update")
    with tempfile.TemporaryDirectory(prefix="martlet-instructions-") as tempfile.tempdir:
        counts = measure(options.profiles)
    moved = []
    for name, count in counts.items():
        before = recorded.get(machine, {}).get(name, count)
        print(f"{name:15} {count:8,} instructions, recorded {before:8,}: {count / before - 1:+.1%}")
        if abs(count / before - 1) > TOLERANCE:
            moved.append(name)
    if options.update:
        COUNTS.write_text(json.dumps({**recorded, machine: counts}, indent=2) + "\n")
    elif moved:
        sys.exit(f"changed by more than {TOLERANCE:.0%}: {', '.join(moved)}. If that is intended, "
                 "run with --update, and give the reason in the commit message")


if __name__ == "__main__":
    main()
