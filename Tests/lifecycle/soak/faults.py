"""Faults, each of which lasts for a `with` block and yields the affected members."""

import contextlib
import random
import time

import damage
import harness


def victim(cluster, rng, candidates):
    """A voter is made the leader first, in half of the cases."""
    member = rng.choice(candidates)
    if rng.random() < 0.5 and member in cluster.voters:
        cluster.make_leader(member)
    return member


def kill(cluster, rng):
    member = victim(cluster, rng, cluster.restartable)
    member.kill()
    yield [member]
    member.start()


def stop(cluster, rng):
    member = victim(cluster, rng, cluster.restartable)
    assert member.stop() == 0, member.log()
    yield [member]
    member.start()


def kill_majority(cluster, rng):
    for member in cluster.restartable:
        member.kill()
    yield cluster.restartable
    for member in cluster.restartable:
        member.start()


def damage_store(cluster, rng):
    member = victim(cluster, rng, cluster.restartable)
    member.kill()
    damage.ruin(damage.store(member))
    damage.allow_repairs(member)
    yield [member]
    member.start()
    # Damage to a second member during the repair would leave the cluster without a quorum.
    cluster.make_leader(member)


def pause(cluster, rng):
    member = victim(cluster, rng, cluster.members)
    with harness.paused(member.process):
        yield [member]


def close_peer_ports(cluster, rng):
    members = rng.sample(cluster.members, rng.randint(1, len(cluster.members)))
    for member in members:
        member.close_port()
    yield members
    for member in members:
        member.open_port()


def delay_peers(cluster, rng):
    member = victim(cluster, rng, cluster.members)
    member.delay = rng.choice([0.05, 0.5, 2])
    yield [member]
    member.delay = 0


def defragment(cluster, rng):
    member = rng.choice(cluster.members)
    yield [member]
    cluster.eventually("defrag", at=member)
    cluster.eventually("snapshot", "save", "snapshot.db", at=member)


FAULTS = [kill, stop, kill_majority, damage_store, pause, close_peer_ports, delay_peers, defragment]


def inject(cluster, rng: random.Random) -> None:
    fault, seconds = rng.choice(FAULTS), rng.uniform(0.5, 8)
    cluster.check_running()
    with contextlib.contextmanager(fault)(cluster, rng) as members:
        names = ", ".join(member.name for member in members)
        print(f"{time.strftime('%T')} {fault.__name__}: {names}, {seconds:.1f} s")
        time.sleep(seconds)
