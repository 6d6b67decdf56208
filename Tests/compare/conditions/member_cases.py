"""The cases with one member, most of which depend on its store."""

import contextlib
import time
from collections.abc import Iterator

from conditions import cgroups, page_cache
from conditions.case import DISK_ROWS, REQUEST_ROWS, Case, Setup, rate_rows
from conditions.cluster_cases import fill_objects, fill_small_keys
from conditions.deployment import SNAPSHOT_COUNT, Deployment, Figures
from conditions.errors import Unsupported

LARGE_STORE_KEYS = 250_000
LARGE_STORE_VALUE_BYTES = 4000
# A member of the large store gets this memory, plus a quarter of the size of the values.
BASE_MEMORY_BYTES = 300_000_000
READ_IOPS = 3000
# The delays with which each server's compaction takes longer than the timeout of a request.
COMPACTION_SYNC_MS = {"martlet": 500, "etcd": 10}
REQUEST_TIMEOUT_MS = 7000


def pad_log(servers: Deployment) -> None:
    """Without a snapshot, etcd would load all written values from its log at each start."""
    if servers.server.kind == "etcd" and not servers.size.is_smoke:
        servers.drive("pad-log", total=SNAPSHOT_COUNT + 1, clients=256)


def finish_index(servers: Deployment) -> None:
    """Restarts Martlet, so that a missing stored index is built now instead of during a measurement."""
    if servers.server.kind == "martlet":
        servers.stop()
        # The scrub that follows a start from the index would overlap the later measurements.
        servers.members[0].flags.append("--scrub-interval=0")
        servers.start()
        servers.wait_until_idle()


def require_disk_reads(servers: Deployment, figures: Figures) -> Figures:
    if figures["read_mb"] == 0 and not servers.size.is_smoke:
        raise Unsupported("nothing was read from the disk; the store is too small or in memory")
    return figures


def prepare_cold_list(servers: Deployment) -> None:
    fill_objects(servers, 100_000)
    pad_log(servers)


def cold_list(servers: Deployment) -> Figures:
    # The restart empties the server's own caches.
    servers.stop()
    servers.start()
    servers.wait_until_idle()
    servers.evict()
    figures = servers.drive("list", total=servers.size.count(10_000), connections=1)
    figures["store_mb"] = servers.members[0].store_bytes() / 1e6
    return require_disk_reads(servers, figures)


def prepare_large_store(servers: Deployment) -> None:
    keys = servers.size.count(LARGE_STORE_KEYS, least=200)
    servers.data_set = {"keys": keys, "value_bytes": LARGE_STORE_VALUE_BYTES}
    servers.drive("fill", clients=8)
    servers.drive("age", clients=8)
    pad_log(servers)
    servers.stop()
    limit = BASE_MEMORY_BYTES + keys * LARGE_STORE_VALUE_BYTES // 4
    try:
        group = servers.resources.enter_context(cgroups.memory_limit(limit))
        servers.resources.callback(servers.kill)
        servers.members[0].wrapper = cgroups.joining(group)
        servers.notes.add(f"Memory is limited to {limit / 1e6:,.0f} MB, including the page cache.")
    except Unsupported as reason:
        servers.notes.add(f"Memory is not limited ({reason}). Each round starts with a cold cache.")
    # Pages that are already cached would not count towards the limit.
    servers.evict()
    servers.start()


def evict_unless_limited(servers: Deployment) -> None:
    if not servers.members[0].wrapper:
        servers.evict()


def cold_start(servers: Deployment) -> Figures:
    """Starts the stopped member without any of its files in the page cache."""
    member = servers.members[0]
    servers.evict()
    start = time.monotonic()
    servers.start()
    figures = {"elapsed_ms": (time.monotonic() - start) * 1000,
               "server_cpu_ms": servers.cpu_seconds() * 1000,
               "memory_mb": member.anonymous_bytes() / 1e6,
               "store_mb": member.store_bytes() / 1e6, **page_cache.disk_reads(member.pid)}
    figures["passes"] = figures["read_mb"] / figures["store_mb"]
    return require_disk_reads(servers, figures)


def aged_start(servers: Deployment) -> Figures:
    servers.stop()
    figures = cold_start(servers)
    servers.drive("get", seconds=0.1, clients=4)
    return figures


def prepare_objects_of_4_gb(servers: Deployment) -> None:
    servers.data_set = {"keys": servers.size.count(667_000, least=500), "value_bytes": 2000,
                        "spread_bytes": 8000, "text": True, "suffix": True}
    servers.drive("fill", clients=8)
    pad_log(servers)


def start_and_list(servers: Deployment) -> Figures:
    servers.stop()
    figures = cold_start(servers)
    for name in ("first_list_ms", "second_list_ms"):
        listed = servers.drive("list", total=servers.size.count(10_500), connections=1)
        figures[name] = listed["elapsed_ms"]
    return figures


def large_store_mix(servers: Deployment) -> Figures:
    evict_unless_limited(servers)
    return require_disk_reads(servers, servers.drive("kubernetes", uncached=True))


@contextlib.contextmanager
def limited_reads(servers: Deployment) -> Iterator[None]:
    member = servers.members[0]
    former = cgroups.group_of(member.pid, "blkio")
    with cgroups.read_limit(member.directory, READ_IOPS) as group:
        (group / "cgroup.procs").write_text(str(member.pid))
        try:
            yield
        finally:
            if member.is_running:
                (former / "cgroup.procs").write_text(str(member.pid))


def cache_misses(servers: Deployment, prev_kv: bool = False) -> Figures:
    evict_unless_limited(servers)
    with limited_reads(servers):
        figures = servers.drive("cache-misses", clients=32, prev_kv=prev_kv)
    return require_disk_reads(servers, figures)


def prepare_history(servers: Deployment) -> None:
    fill_objects(servers)
    for version in (2, 3):
        servers.drive("fill", version=version, batch=1)


def catch_up(servers: Deployment) -> Figures:
    return servers.drive("catch-up", total=2 * servers.key_count)


def large_gets(name: str, value_bytes: int) -> Case:
    def prepare(servers: Deployment) -> None:
        servers.data_set = {"keys": servers.size.count(200_000_000 // value_bytes, least=4), "value_bytes": value_bytes}
        servers.drive("fill", clients=8, batch=1)

    return Case(f"get-{name.replace(' ', '').lower()}", f"linearizable gets of {name} of random bytes, 16 clients",
                Setup(prepare, 3, members=1), lambda servers: servers.drive("get", clients=16), REQUEST_ROWS)


def prepare_5_mb(servers: Deployment) -> None:
    servers.data_set = {"keys": servers.size.count(500, least=10), "value_bytes": 10_000}
    servers.drive("fill", clients=8)


def prepare_logins(servers: Deployment) -> None:
    servers.drive("fill")
    servers.drive("enable-auth")


def prepare_compaction(servers: Deployment) -> None:
    fill_small_keys(servers, 150_000)
    servers.drive("fill", clients=8, batch=128)
    servers.delay_syncs(1 if servers.size.is_smoke else COMPACTION_SYNC_MS[servers.server.kind])


def long_compaction(servers: Deployment) -> Figures:
    figures = servers.drive("compact")
    if figures["elapsed_ms"] < REQUEST_TIMEOUT_MS:
        servers.notes.add(f"{servers.server.name} finished within the timeout; increase --scale.")
    return figures | {"sync_ms": COMPACTION_SYNC_MS[servers.server.kind]}


LARGE_STORE = Setup(prepare_large_store, 45, members=1)
START_ROWS = {"elapsed_ms": "until healthy, ms", "server_cpu_ms": "server's CPU, ms",
              "store_mb": "size of the store, MB",
              "passes": "bytes read per byte of the store"} | DISK_ROWS
PROBE_ROWS = {"probe_p50_ms": "median latency of cached gets, ms",
              "probe_p99_ms": "p99 latency of cached gets, ms"}
CASES = [
    Case("pages", "10 pages of a list of 1 million keys, during 1,000 puts/s to other keys",
         Setup(lambda servers: fill_small_keys(servers, 1_000_000), 10, members=1),
         lambda servers: servers.drive("pages", seconds=1.5, rate=1000, clients=16),
         {"request_p50_ms": "10 pages, ms", "quiet_p50_ms": "10 pages without writes, ms"}),
    Case("cold-list", "first list of 10,000 of 100,000 Kubernetes objects, cold cache",
         Setup(prepare_cold_list, 7, members=1), cold_list,
         {"elapsed_ms": "list, ms", "server_cpu_us": "server's CPU per list, µs",
          "store_mb": "size of the store, MB"} | DISK_ROWS),
    large_gets("100 kB", 100_000),
    large_gets("1 MB", 1_000_000),
    Case("event-delays", "events and progress notifications, while ten clients on one connection read 5 MB each in a loop",
         Setup(prepare_5_mb, 1, members=1), lambda servers: servers.drive("event-delays", clients=10, connections=2),
         {f"{connection}_{kind}_{figure}_ms": f"{kind} on the {connection} connection, {figure}, ms"
          for connection in ("same", "other") for kind in ("event", "progress") for figure in ("p99", "max")}
         | rate_rows("read"), seconds=13),
    Case("watch-catch-up", "a watch with prev_kv that is 20,000 updates behind",
         Setup(prepare_history, 6, members=1), catch_up, rate_rows("event"), seconds=3),
    Case("logins", "logins with a password, 16 clients", Setup(prepare_logins, 2, members=1),
         lambda servers: servers.drive("login", seconds=2, clients=16),
         rate_rows("login") | PROBE_ROWS, seconds=3),
    Case("aged-start", "start with an aged store of 1 GB that is larger than memory", LARGE_STORE,
         aged_start, START_ROWS, seconds=12),
    Case("cold-start", "cold start with 4 GB of objects of 2 to 10 kB, then a list of 10,500",
         Setup(prepare_objects_of_4_gb, 90, members=1), start_and_list,
         START_ROWS | {"first_list_ms": "first list, ms", "second_list_ms": "the list again, ms"},
         seconds=20),
    Case("cache-misses", "cached gets while other gets miss the cache, 3,000 read IOPS",
         LARGE_STORE, cache_misses, PROBE_ROWS | rate_rows("other get") | DISK_ROWS),
    Case("cache-misses-prev-kv", "cached gets while prev_kv misses the cache, 3,000 read IOPS",
         LARGE_STORE, lambda servers: cache_misses(servers, prev_kv=True),
         PROBE_ROWS | rate_rows("put") | DISK_ROWS),
    Case("larger-than-memory", "Kubernetes' mix on a store of 1 GB that is larger than memory",
         LARGE_STORE, large_store_mix, REQUEST_ROWS | DISK_ROWS, seconds=5),
    Case("compaction", "physical compaction that takes longer than the timeout of a request",
         Setup(prepare_compaction, 4, members=1, is_restored=True), long_compaction,
         {"elapsed_ms": "compaction, ms", "sync_ms": "delay of syncs, ms"}, seconds=25,
         is_check=True),
]
