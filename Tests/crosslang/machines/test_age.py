"""Months of ordinary use in minutes: three managed members with default settings, a backup and a memory
limit get ever new locks, queue entries, leases, users, logins, connections, watches and v2 keys, with
pile-ups, mass deletions and restarts. What the members hold must level off."""

import contextlib
import dataclasses
import functools
import os
import pathlib
from collections.abc import Iterable, Iterator

import backups
import pytest
from cluster_load import eventually
from managed import ManagedCluster, ManagedMember
from seeds import make_seed
from support import fixtures
from support.aging import KEY_BYTES, Workload
from support.credentials import Files, issue
from support.memory_limit import LIMIT_BYTES, confine, nested_group

api = fixtures.api

pytestmark = [pytest.mark.root, pytest.mark.exhaustive, pytest.mark.seeded]

# The work of one round.
QUEUE_ENTRIES = 20 << 10
PILE_ENTRIES = 8 << 10
SESSIONS_PER_MEMBER = 4
V2_KEYS = 20
ROUNDS_PER_RESTART = 3


@dataclasses.dataclass
class Holdings:
    """Of one member at the end of a round."""

    memory_bytes: int
    file_bytes: int
    files: int
    threads: int
    descriptors: int
    # Without the buckets of histograms, many of which appear with the first error of a kind.
    series: int


# How much each may rise from the second third of the rounds to the last. A new leader needs some of that.
SLACK = Holdings(memory_bytes=16 << 20, file_bytes=96 << 20, files=2, threads=4, descriptors=10, series=24)


def measure(member: ManagedMember, files: Files) -> Holdings:
    with contextlib.closing(files.connect(member)) as connection:
        connection.request("GET", "/metrics")
        response = connection.getresponse()
        lines = response.read().decode().splitlines()
    assert response.status == 200, lines
    # A file that vanishes meanwhile raises an error, after which the caller tries again.
    sizes = [path.stat().st_blocks * 512 for path in member.data.rglob("*")]
    return Holdings(memory_bytes=member.anonymous_bytes(), file_bytes=sum(sizes), files=len(sizes),
                    threads=len(os.listdir(f"/proc/{member.process.pid}/task")),
                    descriptors=len(os.listdir(f"/proc/{member.process.pid}/fd")),
                    series=sum(not line.startswith("#") and "_bucket{" not in line for line in lines))


def assert_level(name: str, samples: list[Holdings], fields: Iterable[str]) -> None:
    """Compares the lowest values, which a leak raises, but background work and compactions do not."""
    third = len(samples) // 3
    for field in fields:
        values = [getattr(sample, field) for sample in samples]
        print(name, field, values)
        earlier, later = values[-2 * third:-third], values[-third:]
        assert min(later) <= min(earlier) + getattr(SLACK, field), (name, field, values)


@contextlib.contextmanager
def limited_cluster(backup: pathlib.Path) -> Iterator[ManagedCluster]:
    with contextlib.ExitStack() as stack:
        groups = [stack.enter_context(nested_group()) for _ in range(3)]
        cluster = stack.enter_context(ManagedCluster(size=0, flags=[f"--backup-url=file://{backup}"]))
        for name, group in zip("abc", groups, strict=True):
            member = cluster.member(name, cluster.invite() if cluster.members else None)
            confine(member, group)
            member.start()
        eventually("three voters", lambda: [role for _, role in cluster.roles()] == ["voter"] * 3)
        yield cluster


def run_round(load: Workload, number: int) -> None:
    if number % ROUNDS_PER_RESTART == 0:
        # The founder leads at first. After that, two members run throughout, because a restart hides a leak.
        member = load.cluster.members[0 if number == 0 else -1]
        if load.random.random() < 0.5:
            member.kill()
        else:
            assert member.stop() == 0
        member.start()
    load.work_off_queue(QUEUE_ENTRIES)
    load.pile_up(PILE_ENTRIES, is_leased=number % 2 == 1)
    with load.user() as user:
        token = load.log_in(user)
        for member in load.cluster.members * SESSIONS_PER_MEMBER:
            load.session(member, token)
        load.use_v2(user, V2_KEYS)


@pytest.mark.parametrize("rounds", [18, pytest.param(180, marks=pytest.mark.long)])
def test_what_members_hold_levels_off(api, tmp_path, rounds):
    assert rounds // 3 * (QUEUE_ENTRIES + PILE_ENTRIES) * KEY_BYTES > LIMIT_BYTES // 2
    backup = tmp_path / "backup"
    backup.mkdir()
    with limited_cluster(backup) as cluster:
        files = issue(cluster, "root", tmp_path / "root")
        samples: dict[str, list[Holdings]] = {member.name: [] for member in cluster.members}
        with contextlib.closing(Workload(api, cluster, files, make_seed())) as load:
            for number in range(rounds):
                run_round(load, number)
                for member in cluster.members:
                    samples[member.name].append(load.repeat(functools.partial(measure, member, files)))
            for member in cluster.members:
                member.kill()
            for member in cluster.members:
                member.start(wait=False)
            load.work_off_queue(PILE_ENTRIES)
            revision = load.revision(cluster.members[0])
        eventually("the backup", lambda: backups.latest_revision(backup) >= revision)
        for member in cluster.members:
            assert "memory is short" not in member.whole_log()
    assert_level("a", samples["a"], vars(SLACK))
    assert_level("b", samples["b"], vars(SLACK))
    assert_level("c", samples["c"], ["file_bytes", "files"])
