"""Counts the server's instructions per put, get, guarded update, request of a user, listed object and compacted
revision with callgrind, and fails if a count differs from that in instructions.json by more than 3 %."""

import argparse
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))

import harness
from conditions import page_cache
from member_tools import martletctl
from records import compare_with_record
from soak import make_stubs

COUNTS = pathlib.Path(__file__).with_suffix(".json")
TOLERANCE = 0.03
KEYS = [b"/registry/leases/node-%04d" % number for number in range(20)]
ROUNDS = 60
SECONDS = 120
# Slow requests are not logged.
FLAGS = ["--warning-apply-duration=1m", "--warning-unary-request-duration=1m"]
RARE_TIMERS = ["--heartbeat-interval=5000", "--election-timeout=50000"]
PASSWORD = "secret"
CHANNEL_OPTIONS = [("grpc.http2.bdp_probe", 0)]
# Enough for a stored index.
OBJECTS = 24_000
OBJECT_BYTES = 3200
BATCH_OBJECTS = 100
LISTS = 10
LISTED_OBJECTS = 500
COMPACTIONS = 8
COMPACTED_REVISIONS = OBJECTS // 10

# A name, the instructions per operation, and their profile.
Count = tuple[str, int, str]


class CountedMember(harness.Member):
    def __init__(self, flags: list[str], is_counted: bool = True):
        super().__init__("martlet", [*FLAGS, *flags])
        self.is_counted = is_counted

    def command(self) -> list[str]:
        if not self.is_counted:
            return super().command()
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

    def profile(self, operations: int) -> tuple[int, str]:
        """The instructions per operation and the profile of all threads, since the previous one."""
        self.control("dump")
        (path,) = pathlib.Path(self.directory).glob("profile.*")
        text = path.read_text()
        path.unlink()
        return int(re.search(r"^totals: (\d+)", text, re.MULTILINE)[1]) // operations, text

    def wait_until_idle(self) -> None:
        # The clock ID that clock_getcpuclockid(3) returns on Linux.
        clock = ~self.process.pid << 3 | 2
        for _ in range(SECONDS):
            before = time.clock_gettime(clock)
            time.sleep(1)
            if time.clock_gettime(clock) - before < 0.03:
                return
        sys.exit(f"the member did not become idle:\n{self.log()}")


class Client:
    """Has one request in flight, because the size of a batch would depend on timing."""

    def __init__(self, channel: grpc.Channel):
        self.pb, services = make_stubs()
        self.kv = services.KVStub(channel)
        self.auth = services.AuthStub(channel)
        self.random = random.Random(1)
        self.revisions = {}
        self.options = {"timeout": SECONDS}

    def log_in(self, user: str) -> None:
        response = self.auth.Authenticate(self.pb.AuthenticateRequest(name=user, password=PASSWORD), timeout=SECONDS)
        self.options["metadata"] = [("token", response.token)]

    def request(self, key: bytes):
        return self.pb.PutRequest(key=key, value=self.random.randbytes(50).hex().encode() * 5)

    def put(self, key: bytes) -> None:
        self.revisions[key] = self.kv.Put(self.request(key), **self.options).header.revision

    def get(self, key: bytes) -> None:
        response = self.kv.Range(self.pb.RangeRequest(key=key), **self.options)
        assert response.kvs[0].mod_revision == self.revisions[key]

    def guarded_update(self, key: bytes) -> None:
        response = self.kv.Txn(self.pb.TxnRequest(
            compare=[{"key": key, "target": "MOD", "mod_revision": self.revisions[key]}],
            success=[{"request_put": self.request(key)}],
            failure=[{"request_range": {"key": key}}]), timeout=SECONDS)
        assert response.succeeded
        self.revisions[key] = response.header.revision

    def write_objects(self, count: int) -> int:
        """Writes text that compresses to that many random objects. Returns the last revision."""
        names = [random.Random(number).randbytes(24).hex() for number in range(32)]
        text = "".join(f"{self.random.choice(names)}: {self.random.getrandbits(40):010x}\n"
                       for _ in range(100_000)).encode()
        puts = []
        for number in self.random.sample(range(OBJECTS), count):
            start = self.random.randrange(len(text) - OBJECT_BYTES)
            puts.append({"request_put": {"key": object_key(number), "value": text[start:start + OBJECT_BYTES]}})
        for first in range(0, count, BATCH_OBJECTS):
            response = self.kv.Txn(self.pb.TxnRequest(success=puts[first:first + BATCH_OBJECTS]), timeout=SECONDS)
        return response.header.revision

    def list_objects(self, first: int) -> None:
        request = self.pb.RangeRequest(key=object_key(first), range_end=object_key(first + LISTED_OBJECTS))
        assert len(self.kv.Range(request, timeout=SECONDS).kvs) == LISTED_OBJECTS

    def compact(self, revision: int) -> None:
        self.kv.Compact(self.pb.CompactionRequest(revision=revision, physical=True), timeout=SECONDS)


def object_key(number: int) -> bytes:
    return b"/registry/pods/object-%06d" % number


def lowest(name: str, rounds: list[tuple[int, str]]) -> Count:
    """Timers and flushes only add instructions, and some of the short rounds have none."""
    print(f"{name}, by round:", *(count for count, _ in rounds), flush=True)
    return name, *min(rounds)


def count_rounds(name: str, member: CountedMember, operation: Callable[[bytes], None]) -> Count:
    rounds = []
    for _ in range(ROUNDS):
        for key in KEYS:
            operation(key)
        rounds.append(member.profile(len(KEYS)))
    return lowest(name, rounds)


def count_requests() -> Iterator[Count]:
    with (CountedMember(RARE_TIMERS) as member,
          grpc.insecure_channel(member.endpoint, CHANNEL_OPTIONS) as channel):
        client = Client(channel)
        member.control("instrumentation", "on")
        for operation in (client.put, client.get, client.guarded_update):
            yield count_rounds(operation.__name__, member, operation)


def add_users(member: CountedMember) -> None:
    """Each team has a user, a role and a prefix of its name."""
    for team in ("registry", "jobs"):
        martletctl(member, "role", "add", team)
        martletctl(member, "role", "grant-permission", team, "--prefix", "readwrite", f"/{team}/")
    for user in ("root", "registry", "jobs"):
        martletctl(member, "user", "add", f"{user}:{PASSWORD}")
        martletctl(member, "user", "grant-role", user, user)
    martletctl(member, "auth", "enable")


def limit_other_team(member: CountedMember, client: Client) -> None:
    """The team also sends requests, after which the event loop has seen a user with limits."""
    for limit in ("--role=jobs --rate=1000 --read-rate=1MB --write-rate=1MB --watches=10 --leases=10",
                  "--prefix=/jobs/ --bytes=10MB --keys=1000"):
        martletctl(member, f"--user=root:{PASSWORD}", "limit", "set", *limit.split())
    client.log_in("jobs")
    client.put(b"/jobs/first")
    client.get(b"/jobs/first")


def count_user_requests() -> Iterator[Count]:
    """Of a user without limits: first in a cluster that has none, then alongside a team that has all kinds."""
    with (CountedMember([*RARE_TIMERS, "--bcrypt-cost=4"]) as member,
          grpc.insecure_channel(member.endpoint, CHANNEL_OPTIONS) as channel):
        client = Client(channel)
        add_users(member)
        member.control("instrumentation", "on")
        for suffix in ("", "_beside_limits"):
            if suffix:
                limit_other_team(member, client)
            client.log_in("registry")
            for operation in (client.put, client.get):
                yield count_rounds(f"user_{operation.__name__}{suffix}", member, operation)


def write_history(member: CountedMember) -> list[int]:
    """Leaves the member stopped, with everything in its file. Returns the revisions to compact."""
    # A conversion of the new store is not to overlap the writes.
    member.wait_until_idle()
    with grpc.insecure_channel(member.endpoint) as channel:
        client = Client(channel)
        client.write_objects(OBJECTS)
        revisions = [client.write_objects(COMPACTED_REVISIONS) for _ in range(COMPACTIONS)]
    member.stop()
    # A missing index is built at the start.
    member.start().wait_until_idle()
    member.stop()
    return revisions


def count_store() -> Iterator[Count]:
    # A compaction may wait for a tick, so the timers keep their intervals.
    with CountedMember(["--scrub-interval=0"], is_counted=False) as member:
        revisions = write_history(member)
        member.is_counted = True
        member.start()
        page_cache.load(pathlib.Path(member.directory, "data/member/db/store.mdb"))
        with grpc.insecure_channel(member.endpoint, CHANNEL_OPTIONS) as channel:
            client = Client(channel)
            member.control("instrumentation", "on")
            rounds = []
            for number in range(LISTS):
                client.list_objects(number * OBJECTS // LISTS)
                rounds.append(member.profile(LISTED_OBJECTS))
            yield lowest("listed_object", rounds)
            # All are counted, because one may defer work to the next.
            for revision in revisions:
                client.compact(revision)
            yield "compacted_revision", *member.profile(COMPACTIONS * COMPACTED_REVISIONS)


def measure(profiles: pathlib.Path | None) -> dict[str, int]:
    counts = {}
    harness.START_SECONDS = SECONDS
    for name, count, profile in [*count_requests(), *count_user_requests(), *count_store()]:
        counts[name] = count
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
    with tempfile.TemporaryDirectory(prefix="martlet-instructions-") as tempfile.tempdir:
        compare_with_record(COUNTS, lambda: measure(options.profiles), TOLERANCE, options.update)


if __name__ == "__main__":
    main()
