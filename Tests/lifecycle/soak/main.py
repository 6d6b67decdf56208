"""Runs a cluster under load and random faults, and checks its history, backup and resource use."""

import argparse
import json
import pathlib
import random
import shutil
import signal
import tempfile
import time

import faults
import growth
import harness
import history
from background import Background, SlowLeaseKeeper
from cluster_load import check_equal_stores, eventually
from deployment import Deployment
from soak import make_stubs
from support.status import Operator

FAULTS_PER_WINDOW = 3
CALM_SECONDS = 8
WINDOWS_PER_RESTORE = 5


def compact(cluster: Deployment, revision: int) -> None:
    def attempt() -> bool:
        done = cluster.ctl("compaction", str(revision), check=False)
        assert done.returncode == 0 or "has been compacted" in done.stderr, done.stderr
        return True
    eventually("a compaction", attempt, pause=0.5)


def run_window(cluster: Deployment, number: int, rng: random.Random, options) -> int:
    """Returns the window's last revision."""
    keeper = SlowLeaseKeeper(cluster.root, cluster.members)
    keeper.start()
    with history.Window(cluster, number, rng.getrandbits(32), options.rate) as window:
        compact(cluster, window.base)
        for _ in range(FAULTS_PER_WINDOW):
            faults.inject(cluster, rng)
            window.wait_for_progress()
            time.sleep(CALM_SECONDS)
        # A survivor does most of the leader's work, and has the same role in every sample.
        cluster.make_leader(cluster.survivors[0])
        rows, revision = window.finish()
    keeper.finish()
    if options.stale_read:
        history.make_read_stale(rows)
    history.check(rows, cluster.home.parent / "history.txt")
    check_equal_stores(cluster.root, cluster.members)
    Operator(cluster).wait_until_healthy()
    print(f"window {number}: {sum(row.response is not None for row in rows)} responses are "
          f"linearizable, {sum(window.failures().values())} calls failed, revision {revision}")
    return revision


def run(directory: pathlib.Path, options) -> None:
    rng, samples, is_last = random.Random(options.seed), [], False
    with Deployment() as cluster, open(directory / "samples.jsonl", "w") as record:
        cluster.configure()
        end = time.monotonic() + options.hours * 3600
        with Background(cluster, options.seed) as background:
            while not is_last:
                revision = run_window(cluster, len(samples), rng, options)
                assert background.is_alive(), "a background request failed; see above"
                is_last = time.monotonic() >= end
                if is_last or len(samples) % WINDOWS_PER_RESTORE == 0:
                    cluster.check_backup(revision)
                    print(f"the restored backup matches at revision {revision}")
                samples.append(growth.sample(cluster))
                print(json.dumps(samples[-1]), file=record, flush=True)
        print(f"background requests: {dict(background.counts)}")
        assert all(background.counts.values()), "a kind of background request never succeeded"
        for member in reversed(cluster.members):
            assert member.stop() == 0, member.log()
    if len(samples) >= growth.SAMPLES_MIN:
        growth.check(samples)
        growth.check_resident(samples)
    else:
        print(f"growth was NOT checked: {len(samples)} of the {growth.SAMPLES_MIN} windows needed")


def main() -> None:
    parser = argparse.ArgumentParser(prog="Tests/lifecycle/run --soak", description=__doc__)
    parser.add_argument("--hours", type=float, default=2, help="duration (default: 2)")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000),
                        help="selects the faults and the requests (default: random)")
    parser.add_argument("--rate", type=float, default=40,
                        help="maximum of checked requests per second (default: 40)")
    parser.add_argument("--keep", action="store_true", help="keep the files of a successful run")
    parser.add_argument("--stale-read", action="store_true",
                        help="falsify one response, to show that the history check fails")
    options = parser.parse_args()
    if options.rate <= 0:
        parser.error("--rate must be positive")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    tempfile.tempdir = directory = tempfile.mkdtemp(prefix="martlet-soak-")
    print(f"seed {options.seed}, files in {directory}")
    harness.START_SECONDS = 300  # A start may include a repair.
    make_stubs()
    try:
        run(pathlib.Path(directory), options)
    except BaseException:
        print(f"FAILED with seed {options.seed}; logs, data and samples are in {directory}")
        raise
    if not options.keep:
        shutil.rmtree(directory)
    print("passed")


if __name__ == "__main__":
    main()
