"""The cases with three members."""

import signal
import time

from conditions.case import REQUEST_ROWS, Case, Setup, rate_rows
from conditions.deployment import Deployment, Figures


def fill_objects(servers: Deployment, count: int = 10_000) -> None:
    servers.data_set = {"keys": servers.size.count(count, least=256),
                        "objects": servers.tools.objects}
    servers.drive("fill", clients=8)


def fill_small_keys(servers: Deployment, count: int) -> None:
    servers.data_set = {"keys": servers.size.count(count, least=1000), "value_bytes": 32}
    servers.drive("fill", clients=8, batch=128, shuffle=False, at="leader")


def objects(sync_ms: int = 0, round_trip_ms: int = 0) -> Setup:
    return Setup(fill_objects, 4, sync_ms=sync_ms, round_trip_ms=round_trip_ms)


def small_puts(servers: Deployment, clients: int = 256, at: str = "all") -> Figures:
    return servers.drive("put", prefix="/small/", objects="", keys=servers.size.count(100_000),
                         clients=clients, at=at)


def concurrent_puts(servers: Deployment) -> Figures:
    return small_puts(servers, clients=64, at="leader")


def follower_gets(servers: Deployment) -> Figures:
    return servers.drive("get", seconds=1.5, clients=1, connections=1, at="follower")


def kubernetes(servers: Deployment) -> Figures:
    return servers.drive("kubernetes", clients=128)


def next_kubernetes(name: str, load: str, **flags: object) -> Case:
    rows = {f"{figure}_{rank}_ms": f"{label} {subject}, ms"
            for figure, subject in (("get", "latency of consistent GETs"), ("progress", "delay of requested progress"))
            for rank, label in (("p50", "median"), ("p99", "p99"))}
    return Case(name, f"the mix of Kubernetes 1.38 {load}", objects(),
                lambda servers: servers.drive("kubernetes", from_cache=True, clients=128, **flags), REQUEST_ROWS | rows)


def steady_updates(servers: Deployment, watches: int = 1, rate: int = 300) -> Figures:
    # Ten seconds include one of Martlet's periodic flushes.
    seconds = 10 if servers.size.is_smoke else 10 / min(1, servers.size.time)
    return servers.drive("kubernetes", seconds=seconds, clients=16, rate=rate, updates_only=True, watches=watches)


def everyday_setup(text: bool, is_managed: bool = False) -> Setup:
    def prepare(servers: Deployment) -> None:
        servers.data_set = {"keys": servers.size.count(10_000, least=256), "value_bytes": 2000,
                            "spread_bytes": 8000, "text": text}
        servers.drive("fill", clients=8)

    return Setup(prepare, 4, is_managed=is_managed)


def everyday(name: str, setup: Setup, values: str = "text", rate: int = 300) -> Case:
    return Case(name, f"{rate} updates/s of 2 to 10 kB of {values}, watched at every member", setup,
                lambda servers: steady_updates(servers, watches=3, rate=rate), REQUEST_ROWS, seconds=12,
                is_simultaneous=True)


def idle(name: str, setup: Setup) -> Case:
    def measure(servers: Deployment) -> Figures:
        start, before = time.monotonic(), servers.cpu_seconds()
        time.sleep(10 * servers.size.time)
        return {"server_cpu_us": (servers.cpu_seconds() - before) / (time.monotonic() - start) * 1e6,
                "memory_mb": max(member.anonymous_bytes() for member in servers.members) / 1e6}

    return Case(name, "a cluster with 10,000 objects, without clients", setup, measure,
                {"server_cpu_us": "servers' CPU per second, µs"}, seconds=10, is_simultaneous=True)


def large_puts(name: str, value_bytes: int) -> Case:
    def measure(servers: Deployment) -> Figures:
        count = servers.size.count(200_000_000 // value_bytes, least=4)
        return servers.drive("put", value_bytes=value_bytes, keys=count, total=count,
                             clients=min(count, 16), at="leader")

    return Case(f"put-{name.replace(' ', '').lower()}", f"puts of {name} at the leader, 16 clients",
                Setup(None, 0, is_restored=True), measure, REQUEST_ROWS, seconds=7)


def beside_large_puts(name: str, load: str, total: int, rate: int) -> Case:
    def measure(servers: Deployment) -> Figures:
        count = servers.size.count(total, least=4)
        return servers.drive("small-puts", seconds=0.7, value_bytes=100_000, keys=count, total=count,
                             rate=rate, clients=16, at="leader")

    return Case(name, f"500 small puts/s at the leader, beside puts of 100 kB {load}",
                Setup(None, 0, is_restored=True), measure,
                {"small_p99_ms": "p99 latency of small puts, ms", "small_p50_ms": "median latency of small puts, ms",
                 "small_max_ms": "slowest small put, ms", "request_p99_ms": "p99 latency of large puts, ms"}
                | rate_rows("large put"), seconds=8)


def large_text(servers: Deployment) -> Figures:
    count = servers.size.count(200, least=4)
    large = {"prefix": "/large/", "value_bytes": 1_000_000, "text": True, "keys": count,
             "clients": min(count, 16), "at": "leader"}
    with servers.background("put", prefix="/small/", clients=4, rate=100, shared=True,
                            at="leader") as small:
        puts = servers.drive("put", total=2 * count, shared=True, **large)
    servers.drive("fill", batch=1, **large)
    # Like most values of a large store, these are to be read from its file.
    servers.stop()
    servers.start()
    servers.wait_until_idle()
    gets = servers.drive("get", **large)
    return gets | {"put_rate": puts["rate"], "put_cpu_us": puts["server_cpu_us"],
                   "small_p99_ms": small["request_p99_ms"]}


def lease_expiry(servers: Deployment) -> Figures:
    return servers.drive("expire", seconds=4 * max(1, servers.size.data), clients=256,
                         total=servers.size.count(100_000), at="leader")


def failover(servers: Deployment, fatal: signal.Signals = signal.SIGKILL) -> Figures:
    # Not in the cluster's first moments, which are busy with its own setup.
    before = servers.drive("put", seconds=1, clients=1)
    return before | servers.drive("failover", seconds=0.3, kills=True, signal=int(fatal))


TEXT = everyday_setup(text=True)
MANAGED_TEXT = everyday_setup(text=True, is_managed=True)
PUTS = "puts of 256 bytes, 256 clients"
MIX = "Kubernetes' mix at full load"
FOLLOWER_GETS = "linearizable gets at a follower, one client"
CASES = [
    Case("get", "linearizable gets of Kubernetes objects, 256 clients", objects(),
         lambda servers: servers.drive("get", clients=256), REQUEST_ROWS),
    Case("get-one-client", "linearizable gets at the leader, one client", objects(),
         lambda servers: servers.drive("get", clients=1, at="leader"), REQUEST_ROWS),
    Case("put-one-client", "puts of 256 bytes at the leader, one client", objects(),
         lambda servers: small_puts(servers, clients=1, at="leader"), REQUEST_ROWS),
    Case("kubernetes-300", "300 Kubernetes updates per second", objects(), steady_updates,
         REQUEST_ROWS, seconds=12),
    Case("kubernetes", MIX, objects(), kubernetes, REQUEST_ROWS),
    next_kubernetes("kubernetes-next", "at full load"),
    next_kubernetes("kubernetes-next-1000", "at 1,000 requests per second", rate=1000),
    Case("put", PUTS, objects(), small_puts, REQUEST_ROWS),
    Case("kubernetes-sync-2ms", MIX, objects(sync_ms=2), kubernetes, REQUEST_ROWS),
    Case("put-sync-2ms", PUTS, objects(sync_ms=2), small_puts, REQUEST_ROWS),
    Case("kubernetes-sync-10ms", MIX, objects(sync_ms=10), kubernetes, REQUEST_ROWS),
    Case("put-sync-10ms", "puts of 256 bytes at the leader, 64 clients", objects(sync_ms=10),
         concurrent_puts, REQUEST_ROWS),
    Case("follower-get-rtt-2ms", FOLLOWER_GETS, objects(2, round_trip_ms=2), follower_gets,
         REQUEST_ROWS, seconds=2),
    Case("kubernetes-rtt-2ms", MIX, objects(2, round_trip_ms=2), kubernetes, REQUEST_ROWS),
    Case("follower-get-rtt-40ms", FOLLOWER_GETS, objects(2, round_trip_ms=40), follower_gets,
         REQUEST_ROWS, seconds=2),
    Case("kubernetes-rtt-40ms", MIX, objects(2, round_trip_ms=40), kubernetes, REQUEST_ROWS,
         seconds=6),
    everyday("everyday", TEXT),
    everyday("everyday-random", everyday_setup(text=False), values="random bytes"),
    everyday("everyday-20", TEXT, rate=20),
    idle("idle", TEXT),
    everyday("everyday-20-managed", MANAGED_TEXT, rate=20),
    idle("idle-managed", MANAGED_TEXT),
    large_puts("100 kB", 100_000),
    large_puts("1 MB", 1_000_000),
    beside_large_puts("small-puts", "at 250 per second", total=1000, rate=250),
    beside_large_puts("small-puts-peak", "from 16 clients without a limit", total=2000, rate=0),
    Case("text-1mb", "puts and gets of 1 MB that compresses to a fifth, 16 clients",
         Setup(None, 0, is_restored=True), large_text,
         {"put_rate": "puts/s", "put_cpu_us": "servers' CPU per put, µs",
          "small_p99_ms": "p99 latency of small puts beside them, ms"} | rate_rows("get"),
         seconds=25),
    Case("failover", "SIGKILL of the leader while one client writes at a follower",
         Setup(None, 0, is_restored=True), failover, {"write_max_ms": "longest pause in writes, ms"}),
    Case("failover-trap", "the same with SIGILL, the signal of a Swift trap", Setup(None, 0, is_restored=True),
         lambda servers: failover(servers, signal.SIGILL), {"write_max_ms": "longest pause in writes, ms"}),
    Case("lease-expiry", "leases that expire in the same second", Setup(None, 0, is_restored=True),
         lease_expiry, rate_rows("lease") | {"leases": "leases granted"}, seconds=10),
    Case("delete-prefix", "deletion of a prefix with 2 million keys",
         Setup(lambda servers: fill_small_keys(servers, 2_000_000), 45, is_restored=True),
         lambda servers: servers.drive("delete-prefix", seconds=2, at="leader"),
         {"elapsed_ms": "until all members have applied it, ms", "elections": "elections",
          "timeouts": "deletions that timed out", "read_max_ms": "slowest serializable get, ms",
          "write_max_ms": "longest pause in writes, ms",
          "server_cpu_us": "servers' CPU per key, µs"}, seconds=30),
]
