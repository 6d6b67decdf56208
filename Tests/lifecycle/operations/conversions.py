"""The operations of adopting.md, upgrade.md and encryption.md, which go member by member."""

from random import Random

from lifecycle import checks
from lifecycle.beliefs import Belief, patiently
from lifecycle.fleet import Fleet
from lifecycle.hosts import ADMIN_FILE
from lifecycle.model import ALL_MEMBERS_UP, SURROUNDINGS, Operation


@Operation("martlet adopt", when=lambda s: s.access == "plain", before_upgrade=False,
           then=lambda s: {"access": "adopting"}, accidents=ALL_MEMBERS_UP)
def adopt(world: Fleet, rng: Random) -> None:
    first, *others = world.members
    world.do("martlet adopt --data-dir data", first)
    first.server.restart()
    patiently(Belief.ADMIN_FILE, lambda: first.admin_file)
    for host in others:
        invite = f"--endpoints https://{first.address}:2379 member invite"
        is_replica = host in world.replicas
        token = world.ctl(invite + " --read-replica" * is_replica).stdout.strip()
        file = "" if is_replica else f" --admin-config {world.site.home}/{ADMIN_FILE}"
        world.do(f"martlet adopt {token} --data-dir data{file}", host)
        host.server.restart()
    world.has_tls = True


@Operation(when=lambda s: s.is_adopting, accidents=ALL_MEMBERS_UP,
           then=lambda s: {"access": "managed", "has_standby": False})
def finish_adoption(world: Fleet, rng: Random) -> None:
    """A plain standby can still be promoted. The owner tries that, and then gives it up."""
    login = ""
    if world.standby and "add a user with a password" in str(world.report["problems"]):
        world.ctl("user add rescuer:secret", done="already exists")
        world.ctl("user grant-role rescuer root")
        login = " --user rescuer:secret"
    for host in world.members:
        world.do("martlet adopt --finish --data-dir data", host)
    for host in rng.sample(world.members, len(world.members)):
        host.server.restart()
    if world.standby:
        checks.settle(world)
        world.linger(4)
        world.do(f"martletctl standby promote --yes --allow-running-primary{login}", world.standby, done="was promoted")
        world.remove_standby()


@Operation(when=lambda s: s.is_old, then=lambda s: {"is_old": False}, accidents=SURROUNDINGS)
def upgrade(world: Fleet, rng: Random) -> None:
    for host in world.servers:
        host.server.program = "martlet"
        host.server.flags.pop("max-feature-level", None)
        host.server.restart()


@Operation(when=lambda s: s.is_old, accidents=SURROUNDINGS)
def upgrade_one(world: Fleet, rng: Random) -> None:
    """The level is held, so that machines with the last release can still be added."""
    host = rng.choice(world.servers)
    host.server.flags["max-feature-level"] = str(world.report["feature_level"])
    host.server.program = "martlet"
    host.server.restart()


@Operation(when=lambda s: not s.is_encrypted, then=lambda s: {"is_encrypted": True},
           accidents=("killed", *SURROUNDINGS))
def encrypt(world: Fleet, rng: Random) -> None:
    world.new_encryption_key()
    for host in world.servers:
        world.give_key(host)
        host.server.stop()
        world.first_start(host)


@Operation("martletutl key rotate", when=lambda s: s.is_encrypted)
def rotate_key(world: Fleet, rng: Random) -> None:
    key = world.new_encryption_key()
    for host in world.servers:
        host.shell(f"cp {key} new.key")
        world.do(f"martletutl key rotate --data-dir data{world.key_flag} --new-key-file new.key",
                 host)
        host.shell("mv new.key member.key")
