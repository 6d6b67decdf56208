"""The pause in writes when three members switch from etcd and back, and when etcd is killed and restarted on the same data."""

import argparse
import concurrent.futures
import itertools
import json
import pathlib
import statistics
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "crosslang"), str(TESTS)]

from harness import COMPARED_ETCD, etcd_name
from support.adoption import Writers
from support.kubernetes_objects import field, objects
from support.switching import BACK, FORWARD, SwitchedCluster


def fill(cluster: SwitchedCluster, megabytes: int) -> None:
    """Writes Kubernetes' objects until etcd's database has that size."""
    member = cluster.old[0]
    puts = (field(2, field(2, field(1, f"{key}-{number}".encode()) + field(2, value)))
            for number, (key, value) in enumerate(itertools.cycle(objects().items())))
    with Writers.channel(member.old_port, cluster.old_files("root")) as channel:
        while (member.data / "member/snap/db").stat().st_size < megabytes * 1e6:
            channel.unary_unary("/etcdserverpb.KV/Txn")(b"".join(itertools.islice(puts, 100)))


def rehearse(cluster: SwitchedCluster) -> float:
    """On all members at once, because here they share a machine during the switch too."""
    command = "martletutl migrate rehearse $SHARED/before.db --temp-dir . -w json"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = pool.map(lambda member: json.loads(cluster.shell(member, command)), cluster.old)
        return statistics.median(result["milliseconds"] for result in results) / 1000


def measure(megabytes: int) -> list[float]:
    with SwitchedCluster(flags=("--quota-backend-bytes=8000000000", "--snapshot-count=100")) as cluster:
        cluster.variables["ETCDCTL_COMMAND_TIMEOUT"] = "600s"
        fill(cluster, megabytes)
        for member in cluster.old:
            # Few large transactions stand for many requests, after which etcd would have trimmed its log.
            member.flags.remove("--snapshot-count=100")
        cluster.enable_authentication()
        cluster.follow(FORWARD[0])
        estimate = rehearse(cluster)
        with cluster.clients("600s") as pause:
            cluster.run("etcd", cluster.old)
            restart = pause()
            start = time.monotonic()
            cluster.run("martlet", cluster.old)
            ready, forward = time.monotonic() - start, pause()
            cluster.follow(BACK)
            return [restart, forward, pause(), estimate, ready]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, nargs="+", default=[100, 2000], help="sizes of etcd's database")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--directory", help="for the data; it needs twenty times the largest size")
    parser.add_argument("--smoke", action="store_true", help="a short run that only shows that it works")
    options = parser.parse_args()
    if options.smoke:
        # The file of an empty etcd already has 16 MiB.
        options.megabytes, options.rounds = [20], 1
    tempfile.tempdir = options.directory
    print(f"| database of {etcd_name(COMPARED_ETCD)} | restart of etcd | to Martlet | back to etcd | rehearsal "
          "| until Martlet is ready |\n" + "|---" * 6 + "|")
    for megabytes in options.megabytes:
        columns = zip(*(measure(megabytes) for _ in range(options.rounds)), strict=True)
        print(f"| {megabytes} MB |", *(f"{statistics.median(column):.1f} s |" for column in columns), flush=True)


if __name__ == "__main__":
    main()
