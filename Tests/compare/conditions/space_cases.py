"""The size of one member's file while values that do not compress are updated at random."""

import concurrent.futures
import re
import statistics
import time

from conditions import churn
from conditions.case import Case, Setup
from conditions.deployment import Deployment, Figures
from conditions.errors import Failure

VALUES = {"value_bytes": 1000, "spread_bytes": 2000}
QUOTA_SHARE = 0.7
CYCLE_SECONDS = 10
# Every so many cycles overlap a snapshot and a list.
READ_INTERVAL = 6
FILE, IN_USE = "etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes"


def gauge(servers: Deployment, name: str) -> float:
    (text,) = re.findall(rf"^{name} (\S+)$", servers.members[0].metrics(), re.MULTILINE)
    return float(text)


def fill(servers: Deployment, keys: int) -> None:
    servers.data_set = {"keys": servers.size.count(keys, least=500), **VALUES}
    servers.drive("fill", clients=8)


def scattered_size(servers: Deployment) -> Figures:
    fill(servers, 32_000)
    figures = churn.run(servers, servers.key_count // 10, cycles=12, is_measured=False)
    # etcd extends its file in steps of 16 MiB, which this metric does not count.
    return figures | {"file_mb": gauge(servers, FILE) / 1e6}


def overwrite(servers: Deployment, cycles: int = 1) -> None:
    servers.drive("overwrite", clients=2, connections=1, total=servers.key_count // 50, cycles=cycles)


def prepare_near_quota(servers: Deployment) -> None:
    fill(servers, 80_000)
    overwrite(servers)
    if not servers.size.is_smoke:
        servers.members[0].flags.append(f"--quota-backend-bytes={int(gauge(servers, IN_USE) / QUOTA_SHARE)}")
        servers.stop()
        servers.start()
        # A new file grows at first, from which the rule for growth would extrapolate.
        overwrite(servers, cycles=50)


def near_quota(servers: Deployment) -> Figures:
    """Fails if a request does, or if the condition of one of etcd's three alerts for space is true."""
    quota, start = gauge(servers, "etcd_server_quota_backend_bytes"), time.monotonic()
    times, files, uses = [], [], []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for cycle in range(max(4, round(12 * servers.size.time))):
            if not servers.size.is_smoke:
                time.sleep(max(0, start + cycle * CYCLE_SECONDS - time.monotonic()))
            reads = [pool.submit(servers.drive, name, connections=1, total=servers.key_count)
                     for name in ("snapshot", "stream") if cycle % READ_INTERVAL == 0]
            overwrite(servers)
            for read in reads:
                read.result()
            times.append(time.monotonic() - start)
            files.append(100 * gauge(servers, FILE) / quota)
            uses.append(100 * gauge(servers, IN_USE) / quota)
    slope, intercept = statistics.linear_regression(times, files)
    # etcd's rule predicts four hours from the last four.
    ahead = min(2 * times[-1], 4 * 3600)
    quarter = len(files) // 4
    figures = {"minutes": times[-1] / 60, "in_use": statistics.median(uses),
               "predicted": intercept + slope * (times[-1] + ahead),
               "used_min": min(100 * use / file for use, file in zip(uses, files)),
               "defragmentations": gauge(servers, "etcd_disk_backend_defrag_duration_seconds_count"),
               **{f"file_{n + 1}": max(files[n * quarter:(n + 1) * quarter]) for n in range(4)}}
    if not servers.size.is_smoke and (max(files) > 95 or figures["predicted"] > 100 or figures["used_min"] < 50):
        raise Failure(f"one of etcd's alerts would fire: {figures}")
    return figures


CASES = [
    Case("scattered-size", "32,000 random values of 1 to 3 kB: 12 compactions, each after updates of a tenth",
         Setup(None, 0, members=1, is_restored=True), scattered_size,
         {"file_mb": "dbSize, MB", "in_use_mb": "dbSizeInUse, MB", "store_mb": "length of the file, MB",
          "compaction_cpu_ms": "server's CPU per compaction and its flush, ms"}, seconds=5),
    Case("near-quota", "updates of random values at 70 % of the quota, with compactions, lists and snapshots",
         Setup(prepare_near_quota, 10, members=1, is_without_etcd=True), near_quota,
         {"minutes": "duration, minutes", "in_use": "size in use, % of the quota",
          **{f"file_{n}": f"largest file in quarter {n}, % of the quota" for n in range(1, 5)},
          "predicted": "predicted file, % of the quota", "used_min": "lowest size in use, % of the file",
          "defragmentations": "defragmentations"}, seconds=120, is_check=True),
]
