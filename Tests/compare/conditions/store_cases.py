"""Lists and maintenance of one member whose keys are updated at random."""

import dataclasses
import pathlib
import resource
import subprocess
import time

import harness

from conditions import churn, page_cache
from conditions.case import Case, Setup
from conditions.deployment import WAIT_SECONDS, Deployment, Figures
from conditions.eks_cases import OBJECTS
from conditions.errors import Failure
from conditions.member_cases import finish_index, pad_log

AGING_CYCLES = 3
# Each updates 2 % of the keys.
SCATTERED_CYCLES = 25
# Makes a flush cheap to cause. This many batches exceed a memtable, so they cause no other flushes.
SCATTERED_SNAPSHOT_COUNT = 200


def prepare_pods(servers: Deployment, text: bool = True) -> None:
    servers.data_set = {"keys": servers.size.count(150_000, least=100), "value_bytes": 10_000,
                        "spread_bytes": 10_000, "text": text, "suffix": True, "batch": 50}
    servers.drive("fill", clients=8)
    finish_index(servers)
    churn.run(servers, servers.key_count // 10, AGING_CYCLES, is_measured=False)
    pad_log(servers)


def warm_cache(servers: Deployment) -> None:
    """The machine may have evicted the store during the other servers' rounds."""
    page_cache.load(servers.members[0].store)


def list_pods(servers: Deployment) -> Figures:
    warm_cache(servers)
    first, second = (servers.drive("list", total=servers.key_count // 10, connections=1) for _ in range(2))
    return first | {"second_list_ms": second["elapsed_ms"], "server_cpu_ms": first["server_cpu_us"] / 1000,
                    "client_cpu_ms": first["driver_cpu_us"] / 1000}


def compact_pods(servers: Deployment) -> Figures:
    warm_cache(servers)
    return churn.run(servers, servers.key_count // 10)


def time_etcdctl(servers: Deployment, *arguments: str) -> Figures:
    def clocks() -> Figures:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return {"elapsed_ms": time.monotonic() * 1000, "server_cpu_ms": servers.cpu_seconds() * 1000,
                "client_cpu_ms": (children.ru_utime + children.ru_stime) * 1000,
                **page_cache.disk_reads(member.pid)}

    (member,) = servers.members
    servers.require_running()
    warm_cache(servers)
    before = clocks()
    done = subprocess.run([harness.etcd_program("etcdctl", harness.COMPARED_ETCD), *servers.client_flags(member),
                           "--dial-timeout=1m", f"--command-timeout={WAIT_SECONDS}s", *arguments],
                          env={}, capture_output=True, text=True, check=False, timeout=WAIT_SECONDS)
    servers.require_running()
    if done.returncode != 0:
        raise Failure(f"etcdctl {arguments[0]}: {done.stderr[-4000:]}")
    figures = {name: value - before[name] for name, value in clocks().items()}
    return figures | {"memory_mb": member.anonymous_bytes() / 1e6}


def save_snapshot(servers: Deployment) -> Figures:
    path = pathlib.Path(servers.members[0].directory, "snapshot.db")
    figures = time_etcdctl(servers, "snapshot", "save", str(path))
    size = path.stat().st_size
    path.unlink()
    if size < servers.key_count * int(str(servers.data_set["value_bytes"])):
        raise Failure(f"the snapshot has only {size} bytes")
    return figures | {"snapshot_mb": size / 1e6}


def defragment(servers: Deployment) -> Figures:
    # The previous round has left nothing to remove.
    churn.run(servers, servers.key_count // 10, is_measured=False)
    before = servers.members[0].store_bytes()
    figures = time_etcdctl(servers, "defrag")
    servers.drive("get", seconds=0.1, clients=4)
    return figures | {"before_mb": before / 1e6, "store_mb": servers.members[0].store_bytes() / 1e6}


def prepare_scattered(servers: Deployment) -> None:
    servers.data_set = {"keys": servers.size.count(300_000, least=500), **OBJECTS}
    servers.drive("fill", clients=8)
    finish_index(servers)


def compact_scattered(servers: Deployment) -> Figures:
    warm_cache(servers)
    return churn.run(servers, servers.key_count // 50, 2 if servers.size.is_smoke else SCATTERED_CYCLES)


PODS = Setup(prepare_pods, 30, members=1)
TITLE = "150,000 pods of 10 to 20 kB"
ROWS = {"elapsed_ms": "duration, ms", "server_cpu_ms": "server's CPU, ms",
        "client_cpu_ms": "client's CPU, ms", "read_mb": "read from the disk, MB"}
CASES = [
    Case("pods-list", f"{TITLE}: list of 15,000 in pages of 500", PODS, list_pods,
         ROWS | {"second_list_ms": "the list again, ms"}, seconds=3),
    Case("pods-compaction", f"{TITLE}: physical compaction after updates of a tenth", PODS, compact_pods,
         churn.ROWS, summarize=churn.summarize),
    Case("pods-snapshot", f"{TITLE}: etcdctl snapshot save", PODS, save_snapshot,
         ROWS | {"snapshot_mb": "size of the snapshot, MB"}, seconds=22),
    Case("pods-defragment", f"{TITLE}: defragmentation", PODS, defragment,
         ROWS | {"before_mb": "size of the store before, MB", "store_mb": "size of the store afterwards, MB"},
         seconds=24),
    Case("scattered-compaction", "300,000 of EKS's objects: 25 physical compactions, each after updates of 2 %",
         Setup(prepare_scattered, 10, members=1, is_without_etcd=True, snapshot_count=SCATTERED_SNAPSHOT_COUNT),
         compact_scattered, churn.ROWS, seconds=25, summarize=churn.summarize),
]
RANDOM_PODS = Setup(lambda servers: prepare_pods(servers, text=False), 40, members=1)
CASES += [dataclasses.replace(case, name=f"random-{case.name}", title=f"{case.title}; random values", setup=RANDOM_PODS)
          for case in CASES if case.setup is PODS]
