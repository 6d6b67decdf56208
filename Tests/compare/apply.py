"""`martletctl apply` of 1,000 users with certificates, each with a role of its own, from a client that is 20 ms away."""

import argparse
import contextlib
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "crosslang"), str(TESTS)]

import managed
from harness import STEADY, free_port
from member_tools import succeed
from support.relays import Relay, RelayedCluster, RelayedMember

ROUND_TRIP_SECONDS = 0.020
# The operations of a round, with their goals in seconds.
GOALS = {"first apply": 5.0, "unchanged file": 1.0, "export": None, "prune all": None}


@contextlib.contextmanager
def distant(port: int) -> Iterator[int]:
    relay = Relay(free_port(), port, ROUND_TRIP_SECONDS / 2)
    try:
        yield relay.outer_port
    finally:
        relay.close_port()


@contextlib.contextmanager
def managed_cluster() -> Iterator[list[str]]:
    """Yields martletctl's flags."""
    with managed.ManagedCluster(3) as cluster:
        cluster.eventually("status", "--wait=60s")
        with distant(cluster.members[-1].port) as port:
            yield [f"--config={cluster.admin_config}", f"--endpoints=https://127.0.0.1:{port}"]


@contextlib.contextmanager
def distant_members() -> Iterator[list[str]]:
    with RelayedCluster("martlet", 3, [STEADY]) as cluster:
        leader = cluster.leader()
        succeed(leader, "user", "add", "root:secret")
        succeed(leader, "auth", "enable")
        for member in cluster.members:
            assert isinstance(member, RelayedMember)
            member.delay = ROUND_TRIP_SECONDS / 2
        follower = next(member for member in cluster.members if member is not leader)
        with distant(follower.port) as port:
            yield ["--config=", "--user=root:secret", f"--endpoints=127.0.0.1:{port}"]


CASES: dict[str, Callable[[], contextlib.AbstractContextManager[list[str]]]] = {
    "three managed members": managed_cluster, "three members, also 20 ms apart": distant_members}


def teams(count: int) -> str:
    names = [f"team-{number:04}" for number in range(count)]
    roles = "".join(f"  {name}:\n    permissions:\n      - {{prefix: {name}/, access: readwrite}}\n" for name in names)
    users = "".join(f"  {name}:\n    roles: [{name}]\n" for name in names)
    return f"roles:\n{roles}users:\n{users}limits: []\nsettings: {{}}\n"


def run_round(flags: list[str], count: int, folder: pathlib.Path) -> list[float]:
    (folder / "teams.yaml").write_text(teams(count))
    (folder / "none.yaml").write_text("roles: {}\nusers: {}\n")

    def measure(expected: str, *words: str) -> float:
        start = time.monotonic()
        done = subprocess.run([managed.program("martletctl"), *flags, *words], capture_output=True, text=True, cwd=folder,
                              env=managed.environment(folder), timeout=300, check=False)
        assert done.returncode == 0 and expected in done.stdout, done.stdout[-500:] + done.stderr
        return time.monotonic() - start

    return [measure(f"Applied: {4 * count} added", "apply", "teams.yaml"), measure("No changes.", "apply", "teams.yaml"),
            measure(f"roles: [team-{count - 1:04}]", "cluster", "export"),
            measure("Applied: 0 added, 0 changed", "apply", "--prune", "none.yaml")]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--users", type=int, default=1000, help="the number of users; the goals hold for the default")
    parser.add_argument("--smoke", action="store_true", help="run each case once, with 20 users")
    arguments = parser.parse_args()
    count, rounds = (20, 1) if arguments.smoke else (arguments.users, 3)
    has_missed = False
    print(f"| {count} users | {' | '.join(GOALS)} |\n|{'---|' * (len(GOALS) + 1)}")
    for case, cluster in CASES.items():
        with cluster() as flags, tempfile.TemporaryDirectory() as folder:
            results = [run_round(flags, count, pathlib.Path(folder)) for _ in range(rounds)]
        cells = []
        for goal, seconds in zip(GOALS.values(), zip(*results)):
            median = statistics.median(seconds)
            is_missed = count == 1000 and goal is not None and median > goal
            has_missed |= is_missed
            cells.append(f"{median:.2f} s ({min(seconds):.2f} to {max(seconds):.2f})" + (f", above {goal} s" if is_missed else ""))
        print(f"| {case} | {' | '.join(cells)} |", flush=True)
    sys.exit(1 if has_missed else 0)


if __name__ == "__main__":
    main()
