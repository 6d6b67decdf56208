"""What the store's format costs and saves: sizes on disk compared with etcd, and speed compared
with an earlier build, with and without encryption.

usage: .build/venv/bin/python Tests/compare/store.py [--smoke] [--baseline DIR] [sizes] [speed]

DIR has the `martlet` to compare with, built for release. Without it, the baseline is this build,
and its ratio shows the noise.
"""

import argparse
import collections
import contextlib
import itertools
import json
import os
import pathlib
import random
import re
import statistics
import sys
import tempfile
import time

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
import harness
from compare import PUT, RANGE_LINEARIZABLE, H2Load, bench, field
from support.kubernetes_objects import objects as sample_objects

QUOTA = "--quota-backend-bytes=8000000000"
SMALL_PAIRS = ["--conns=4", "--clients=256", "--key-space-size=20000", "--val-size=256"]
# Digests, UIDs, and the hashes and suffixes in generated names.
IDENTIFIER = re.compile(
    rb"[0-9a-f]{64}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
    rb"|(?<=-)[bcdf4-9]{9,10}(?:-[b-z2-9]{5})?")
# A metav1.Time: the two low bytes of its seconds.
TIME = re.compile(rb"(?<=\x08\x08)[\x80-\xff]{2}(?=[\x80-\xff]{2}\x06\x10\x00)")


def kubernetes_objects(count):
    """Copies of the sample in random order, each with identifiers and times of its own."""
    sample = [(key.encode(), value) for key, value in sample_objects().items()]
    generator = random.Random(1)
    for number in range(count):
        key, value = generator.choice(sample)
        fresh = {}

        def replace(match, fresh=fresh):
            if match[0] not in fresh:
                digits = generator.randbytes(32).hex().encode()
                fresh[match[0]] = bytes(
                    old if old == ord("-") else new for old, new in zip(match[0], digits))
            return fresh[match[0]]

        moment = bytes(byte | 0x80 for byte in generator.randbytes(2))
        value = TIME.sub(lambda _, moment=moment: moment, IDENTIFIER.sub(replace, value))
        yield IDENTIFIER.sub(replace, key) + b"-%d" % number, value


def random_values(count, lengths):
    generator = random.Random(1)
    for number in range(count):
        yield b"/random/%08d" % number, generator.randbytes(generator.choice(lengths))


@contextlib.contextmanager
def method(member, name, deserializer=len):
    options = [("grpc.max_receive_message_length", -1)]
    with grpc.insecure_channel(member.endpoint, options=options) as channel:
        yield channel.unary_unary(f"/etcdserverpb.{name}", request_serializer=lambda m: m,
                                  response_deserializer=deserializer)


def write(member, pairs, per_transaction=50, in_flight=8):
    """Puts the pairs, in transactions so that the client is not the bottleneck."""
    puts = [field(2, field(2, field(1, key) + field(2, value))) for key, value in pairs]
    requests = [b"".join(puts[start:start + per_transaction])
                for start in range(0, len(puts), per_transaction)]
    with method(member, "KV/Txn") as txn:
        calls = collections.deque()
        for request in requests:
            if len(calls) == in_flight:
                calls.popleft().result()
            calls.append(txn.future(request))
        for call in calls:
            call.result()


def stored_bytes(kind, pairs):
    """The size of the database file, without what etcd allocates ahead."""
    with harness.Member(kind, [QUOTA], release=harness.COMPARED_ETCD) as member:
        write(member, pairs)
        member.stop()
        if kind == "martlet":
            return os.path.getsize(f"{member.directory}/data/member/db/store.mdb")
        member.start()
        return json.loads(harness.etcdctl(member, "endpoint", "status", "-wjson").stdout)[0][
            "Status"]["dbSize"]


def sizes(smoke):
    count = 200 if smoke else 10_000
    cases = {f"{count * 10:,} Kubernetes objects": kubernetes_objects(count * 10),
             f"{count:,} random values of 2 to 10 kB": random_values(count, range(2000, 10_001))}
    for length in [] if smoke else range(2000, 10_001, 1000):
        cases[f"{count:,} random values of {length:,} bytes"] = random_values(count, [length])
    print(f"| size on disk, MB | written | {harness.etcd_name(harness.COMPARED_ETCD)} | Martlet | ratio |\n|---|---|---|---|---|")
    for name, pairs in cases.items():
        pairs = list(pairs)
        written = sum(len(key) + len(value) for key, value in pairs)
        etcd, martlet = stored_bytes("etcd", pairs), stored_bytes("martlet", pairs)
        print(f"| {name} | {written / 1e6:.1f} | {etcd / 1e6:.1f} | {martlet / 1e6:.1f} "
              f"| {martlet / etcd:.3f} |", flush=True)


class Build(harness.Member):
    """A member that runs the `martlet` in `folder`, or else the one under test."""

    def __init__(self, flags, folder=None):
        super().__init__("martlet", [QUOTA, *flags])
        self.folder = folder

    def command(self):
        program, *flags = super().command()
        return [f"{self.folder}/martlet" if self.folder else program, *flags]


def workloads(load, scale, objects):
    """Functions that each return a member's rate."""
    pod = next(value for key, value in objects if b"/pods/" in key and 3300 < len(value) < 4200)
    page = field(1, b"/registry/") + field(2, b"/registry0")

    def lists(member):
        with method(member, "KV/Range") as call:
            start = time.monotonic()
            assert all(call(page) > len(objects) * 1000 for _ in range(3))
            return 3 / (time.monotonic() - start)

    def rate(name, message, count):
        return lambda member: load.run(member, name, message, int(count * scale))[0]

    def random_keys(name):
        total = f"--total={int(40_000 * scale)}"
        return lambda member: bench(member, name, total, *SMALL_PAIRS)["rate"]

    update = field(2, field(2, field(1, b"/updated") + field(2, pod)))
    return {
        # Reads come first, while their keys are in the file and not in a memtable.
        "small gets, one key": rate("KV/Range", RANGE_LINEARIZABLE, 60_000),
        "small gets, random keys": random_keys("range"),
        f"warm lists of {len(objects):,} objects": lists,
        "small puts, one key": rate("KV/Put", PUT, 60_000),
        "small puts, random keys": random_keys("put"),
        "Kubernetes-sized updates": rate("KV/Txn", update, 20_000),
    }


def measure(folder, baseline, objects, scale, rates):
    """Starts one member of each kind, and runs each workload on them in every order."""
    key = pathlib.Path(folder, "key")
    key.touch(0o600)
    key.write_text(os.urandom(32).hex())
    members = {"baseline": Build([], baseline),
               "plain": Build([]), "encrypted": Build([f"--encryption-key-file={key}"])}
    with contextlib.ExitStack() as stack:
        for member in members.values():
            stack.enter_context(member)
            write(member, [(b"keykey08", b"v" * 256), *objects])
            bench(member, "put", "--total=20000", "--sequential-keys", *SMALL_PAIRS)
            member.stop()
            member.start()
        for title, run in workloads(H2Load(folder), scale, objects).items():
            for member in members.values():
                run(member)
            for name in itertools.chain(*itertools.permutations(members)):
                rates[title][name].append(run(members[name]))


def speed(smoke, baseline, rounds):
    objects = list(kubernetes_objects(500 if smoke else 10_000))
    rates = collections.defaultdict(lambda: collections.defaultdict(list))
    # A process keeps its luck, such as the layout of its memory, so each round has new ones.
    for _ in range(rounds):
        with tempfile.TemporaryDirectory() as folder:
            measure(folder, baseline, objects, 0.05 if smoke else 1, rates)
    print("| calls/s | baseline | plain | encrypted | plain / baseline "
          "| encrypted / plain |\n|---|---|---|---|---|---|")
    for title, found in rates.items():
        medians = [f"{statistics.median(values):,.1f}" for values in found.values()]
        ratios = [statistics.median(a / b for a, b in zip(found[new], found[old]))
                  for new, old in [("plain", "baseline"), ("encrypted", "plain")]]
        print("|", " | ".join([title, *medians, *(f"{ratio:.2f}" for ratio in ratios)]), "|")


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("parts", nargs="*", default=["sizes", "speed"])
    parser.add_argument("--smoke", action="store_true")
    parser.add_argument("--baseline")
    parser.add_argument("--rounds", type=int, default=4)
    options = parser.parse_args()
    if "sizes" in options.parts:
        sizes(options.smoke)
    if "speed" in options.parts:
        speed(options.smoke, options.baseline, 1 if options.smoke else options.rounds)


if __name__ == "__main__":
    main()
