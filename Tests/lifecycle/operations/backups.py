"""The operations of backup.md and standby.md, and accidents of the target."""

import re
from random import Random

from lifecycle import abandoned, checks
from lifecycle.beliefs import Belief, require
from lifecycle.fleet import Fleet
from lifecycle.model import ALL_MEMBERS_UP, Operation, Shape

PROMOTED = {"voters": 1, "has_replica": False, "has_standby": False}


def _can_switch(shape: Shape) -> bool:
    """The last release does not tell its standby that a backup has ended."""
    return not (shape.has_standby and (shape.is_old or shape.is_adopting))


def _can_add_standby(shape: Shape) -> bool:
    return (bool(shape.backup) and not shape.has_standby
            and (shape.access == "plain" or shape.has_recovery_key))


def _switch(world: Fleet, parent: str) -> None:
    world.set("backup-url", f"{parent}/{world.new_name('backup')}")
    world.is_standby_outdated = True


@Operation("backup-url", when=_can_switch, then=lambda s: {"backup": "directory"})
def back_up_to_directory(world: Fleet, rng: Random) -> None:
    _switch(world, world.site.mount.as_uri())


@Operation(when=_can_switch, then=lambda s: {"backup": "bucket"})
def back_up_to_bucket(world: Fleet, rng: Random) -> None:
    _switch(world, world.bucket.url)


@Operation(when=lambda s: s.backup and _can_switch(s),
           then=lambda s: {"backup": "", "has_standby": False})
def stop_backup(world: Fleet, rng: Random) -> None:
    world.unset("backup-url")
    world.is_standby_outdated = True
    if world.standby:
        world.linger(3)
        checks.await_standby(world, world.standby, world.ledger.write())
        world.remove_standby()


@Operation(when=lambda s: s.backup and _can_switch(s))
def interrupt_backup(world: Fleet, rng: Random) -> None:
    url = world.settings["backup-url"]
    world.unset("backup-url")
    world.linger(rng.uniform(0, 2))
    world.set("backup-url", url)
    world.is_standby_outdated = True


@Operation(when=lambda s: s.backup == "directory", before_upgrade=False, accidents=())
def miss_mount(world: Fleet, rng: Random) -> None:
    """A machine boots without the shared file system."""
    host, site = rng.choice(world.voters), world.site
    host.server.stop()
    host.shell(f"mkdir -p unmounted; mount --bind unmounted {site.mount}")
    host.server.start()
    world.make_leader(host)
    checks.backup_while_at_risk(world)
    host.shell(f"umount --lazy {site.mount}")


@Operation(when=lambda s: s.voters > 1 and _can_switch(s), before_upgrade=False, accidents=())
def back_up_to_own_disks(world: Fleet, rng: Random) -> None:
    """The owner names a directory that is not shared, and corrects that later."""
    url = f"{world.site.home.as_uri()}/local/{world.new_name('backup')}"
    if world.try_command(f"martletctl setting set backup-url {url}").code == 0:
        world.is_standby_outdated = True
        for host in world.voters:
            world.make_leader(host)
            checks.backup_while_at_risk(world)
    if world.shape.backup:
        world.set("backup-url", world.settings["backup-url"])
    else:
        world.unset("backup-url")


@Operation(when=_can_add_standby, then=lambda s: {"has_standby": True},
           accidents=("killed", "member-down", "busy-s3"))
def add_standby(world: Fleet, rng: Random) -> None:
    world.start_standby(world.new_host("s"))


def _promote(world: Fleet, rng: Random, promised: int) -> None:
    """The primary is lost. Its writes up to the revision `promised` must survive."""
    host, keeps_revision = world.standby, rng.random() < 0.3
    assert host
    with world.ledger.lock:
        world.former_primary = world.voters[0]
        returning = abandoned.choose(world.members, rng)
        world.lose_site(spared=returning)
        result = world.do("martletctl standby promote --yes" + " --keep-revision" * keeps_revision,
                          host, done="was promoted|in progress", has_quorum=False)
        announced = re.search(r"Promoted at revision (\d+)", result.stdout)
        revision = int(announced[1]) if announced else promised
        require(revision >= promised, Belief.STANDBY, f"it had revision {promised}: {result.text}")
        world.ledger.accept_loss_after(revision)
        world.voters, world.standby = [host], None
        if not keeps_revision:
            world.ledger.retained = world.ledger.write()
    abandoned.boot(world, returning)


@Operation("standby promote", when=lambda s: s.has_standby and not s.is_adopting,
           then=lambda s: PROMOTED | {"was_promoted": True}, accidents=ALL_MEMBERS_UP)
def promote(world: Fleet, rng: Random) -> None:
    _promote(world, rng, world.ledger.secured)


@Operation(when=lambda s: s.was_promoted and _can_add_standby(s),
           then=lambda s: PROMOTED | {"was_promoted": False}, accidents=ALL_MEMBERS_UP)
def fail_back(world: Fleet, rng: Random) -> None:
    host = world.former_primary
    assert host
    world.start_standby(host)
    with world.ledger.lock:
        last = world.ledger.write()
        checks.await_standby(world, host, last)
        _promote(world, rng, last)
