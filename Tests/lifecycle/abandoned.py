"""Machines that the owner has given up, and that boot again with their old disks."""

from random import Random

from lifecycle import checks
from lifecycle.fleet import Fleet
from lifecycle.hosts import Host

SHARE = 0.4


def choose(hosts: list[Host], rng: Random) -> list[Host]:
    return hosts if rng.random() < SHARE else []


def boot(world: Fleet, hosts: list[Host]) -> None:
    """They run until the owner notices and erases them."""
    if not hosts:
        return
    world.site.record("# Abandoned machines boot again.")
    for host in hosts:
        host.server.launch()
    world.linger(5)
    checks.data(world)
    for host in hosts:
        host.erase()
