"""The time and the extra memory of operations on all keys of one member, for Martlet and etcd.

Each operation runs once, on a new process with a copy of the filled directory. Its memory is the highest anonymous
resident memory from the request until the server is idle, minus that before. The growth from the smaller store to the
larger one leaves out caches and buffers of a fixed size.

usage: .build/venv/bin/python Tests/compare/memory.py [--keys N N] [--only NAME...] [--without-etcd] [--smoke]
"""

import argparse
import contextlib
import dataclasses
import pathlib
import queue
import shutil
import sys
import threading
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "crosslang"))
import grpc
from harness import COMPARED_ETCD, Member, etcd_name
from semantics import CHANNEL_OPTIONS
from soak import make_stubs
from support import bulk

KEY_BYTES, VALUE_BYTES = 48, 100
FLAGS = [bulk.FLAG, f"--quota-backend-bytes={8 << 30}"]
LEASE, LEASE_SECONDS = 7, 10
ALL = {"key": bulk.FIRST_KEY, "range_end": bulk.END_KEY}
CALL = {"timeout": 600, "wait_for_ready": True}
pb, services = make_stubs()


class Run:
    """A server with a filled store. Large responses are not decoded, so that their time is the server's."""

    def __init__(self, member: Member, channel: grpc.Channel):
        self.member, self.channel = member, channel
        self.kv = services.KVStub(channel)
        self.seconds, self.extra_bytes = 0.0, 0

    def call(self, method: str, request) -> bytes:
        return self.channel.unary_unary(f"/etcdserverpb.{method}")(request.SerializeToString(), **CALL)

    def remove_all(self, method: str, request) -> None:
        """Makes a request that deletes the keys. It may outlast the server's timeout, and then still takes effect."""
        try:
            self.call(method, request)
        except grpc.RpcError as error:
            if "request timed out" not in error.details():
                raise
            while self.has_keys():
                time.sleep(0.1)

    def has_keys(self) -> bool:
        return bool(self.kv.Range(pb.RangeRequest(key=bulk.key(0, KEY_BYTES), serializable=True), **CALL).count)

    def count(self) -> int:
        return self.kv.Range(pb.RangeRequest(**ALL, count_only=True), **CALL).count

    def wait_until_idle(self) -> None:
        def ticks() -> int:
            fields = pathlib.Path(f"/proc/{self.member.process.pid}/stat").read_text().split()
            return int(fields[13]) + int(fields[14])
        before = -100
        while (now := ticks()) - before > 3:
            before = now
            time.sleep(0.5)

    @contextlib.contextmanager
    def measured(self) -> Iterator[None]:
        self.wait_until_idle()
        samples, has_ended = [self.member.anonymous_bytes()], threading.Event()

        def sample() -> None:
            while not has_ended.wait(0.002):
                samples.append(self.member.anonymous_bytes())
        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        start = time.monotonic()
        try:
            yield
            self.seconds = time.monotonic() - start
            self.wait_until_idle()
        finally:
            has_ended.set()
            sampler.join()
        self.extra_bytes = max(samples) - samples[0]


def delete(run: Run, prev_kv: bool = False) -> None:
    with run.measured():
        run.remove_all("KV/DeleteRange", pb.DeleteRangeRequest(**ALL, prev_kv=prev_kv))
    assert run.count() == 0


def watched_delete(run: Run) -> None:
    count = run.count()
    requests: queue.Queue = queue.Queue()
    requests.put(pb.WatchRequest(create_request=pb.WatchCreateRequest(**ALL, prev_kv=True)).SerializeToString())
    responses = run.channel.stream_stream("/etcdserverpb.Watch/Watch")(iter(requests.get, None), **CALL)
    next(responses)
    with run.measured():
        run.remove_all("KV/DeleteRange", pb.DeleteRangeRequest(**ALL))
        assert len(next(responses)) > count * (2 * KEY_BYTES + VALUE_BYTES)
    requests.put(None)


def revoke(run: Run) -> None:
    with run.measured():
        run.remove_all("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=LEASE))
    assert run.count() == 0


def expire(run: Run) -> None:
    """The time includes the rest of the lease's life."""
    with run.measured():
        assert run.has_keys()
        while run.has_keys():
            time.sleep(0.1)


def compact(run: Run) -> None:
    run.remove_all("KV/DeleteRange", pb.DeleteRangeRequest(**ALL))
    revision = run.kv.Put(pb.PutRequest(key=b"later"), **CALL).header.revision
    # Otherwise the compaction could reuse the memory of the deletion.
    run.wait_until_idle()
    run.member.stop()
    start(run.member)
    with run.measured():
        run.call("KV/Compact", pb.CompactionRequest(revision=revision, physical=True))


def sort(run: Run, target: str, limit: int) -> None:
    with run.measured():
        response = run.call("KV/Range", pb.RangeRequest(**ALL, sort_target=target, sort_order="DESCEND", limit=limit))
    assert len(response) > (limit or run.count()) * (KEY_BYTES + VALUE_BYTES)


@dataclasses.dataclass
class Operation:
    title: str
    perform: Callable[[Run], None]
    is_leased: bool = False


OPERATIONS = {
    "delete": Operation("deletion", delete),
    "prev-kv": Operation("deletion with `prev_kv`", lambda run: delete(run, prev_kv=True)),
    "watch": Operation("deletion under a watch with `prev_kv`", watched_delete),
    "revoke": Operation("revocation of their lease", revoke, is_leased=True),
    "expire": Operation("expiry of their lease", expire, is_leased=True),
    "compact": Operation("compaction after the deletion", compact),
    "first-value": Operation("range sorted by value, with a limit of 1", lambda run: sort(run, "VALUE", 1)),
    "all-values": Operation("range sorted by value, without a limit", lambda run: sort(run, "VALUE", 0)),
}


def start(member: Member) -> None:
    """etcd can take longer than the harness waits."""
    member.start(wait=False)
    while not member.is_healthy():
        assert member.process.poll() is None, member.log()
        time.sleep(0.05)


def fill(member: Member, count: int, is_leased: bool) -> None:
    start(member)
    with grpc.insecure_channel(member.endpoint) as channel:
        is_filled = threading.Event()

        def renewals() -> Iterator:
            while not is_filled.wait(1):
                yield pb.LeaseKeepAliveRequest(ID=LEASE)
        leases = services.LeaseStub(channel)
        leases.LeaseGrant(pb.LeaseGrantRequest(ID=LEASE, TTL=LEASE_SECONDS), **CALL)
        renewer = threading.Thread(target=lambda: list(leases.LeaseKeepAlive(renewals())), daemon=True)
        renewer.start()
        bulk.fill(channel, count, KEY_BYTES, VALUE_BYTES, LEASE if is_leased else 0)
        is_filled.set()
        renewer.join()
    member.stop()


def measure(kind: str, count: int, names: list[str]) -> dict[str, Run]:
    runs = {}
    for is_leased in {OPERATIONS[name].is_leased for name in names}:
        with contextlib.closing(Member(kind, FLAGS, release=COMPARED_ETCD)) as member:
            fill(member, count, is_leased)
            data = pathlib.Path(member.directory, "data")
            filled = data.rename(data.with_name("filled"))
            for name in (name for name in names if OPERATIONS[name].is_leased == is_leased):
                shutil.copytree(filled, data)
                start(member)
                with grpc.insecure_channel(member.endpoint, options=CHANNEL_OPTIONS) as channel:
                    runs[name] = Run(member, channel)
                    OPERATIONS[name].perform(runs[name])
                member.kill()
                shutil.rmtree(data)
    return runs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--keys", type=int, nargs=2, default=[300_000, 3_000_000])
    parser.add_argument("--only", nargs="+", choices=OPERATIONS, default=list(OPERATIONS))
    parser.add_argument("--without-etcd", action="store_true")
    parser.add_argument("--smoke", action="store_true", help="only shows that the script works")
    options = parser.parse_args()
    small, large = [2000, 4000] if options.smoke else options.keys
    print(f"| operation | server | {small:,} keys | {large:,} keys | bytes per further key |\n|---|---|---|---|---|")
    kinds = ["martlet"] if options.without_etcd else ["martlet", "etcd"]
    runs = {(kind, count): measure(kind, count, options.only) for kind in kinds for count in (small, large)}
    for name in options.only:
        for kind in kinds:
            pair = [runs[kind, count][name] for count in (small, large)]
            cells = " | ".join(f"{run.extra_bytes / 2**20:,.0f} MiB, {run.seconds:.1f} s" for run in pair)
            growth = max(0, pair[1].extra_bytes - pair[0].extra_bytes) / (large - small)
            server = "Martlet" if kind == "martlet" else etcd_name(COMPARED_ETCD)
            print(f"| {OPERATIONS[name].title} | {server} | {cells} | {growth:,.0f} |")


if __name__ == "__main__":
    main()
