"""The operations of undo.md, space.md and limits.md, and commands that must refuse."""

from random import Random

from lifecycle import checks
from lifecycle.beliefs import Belief, patiently, require
from lifecycle.fleet import Fleet
from lifecycle.model import ALL_MEMBERS_UP, Operation
from lifecycle.world import World


@Operation("compaction", on="both")
def compact(world: World, rng: Random) -> None:
    world.ledger.retained = world.ledger.write()
    world.ctl(f"compaction {world.ledger.retained}", done="has been compacted")


@Operation("put, del, undo", on="both", accidents=ALL_MEMBERS_UP)
def undo(world: World, rng: Random) -> None:
    value, source = world.new_name("value"), ""
    world.ctl(f"put app/setting {value}")
    revision = world.ledger.write()
    world.ctl("del --prefix app/")
    if world.shape.backup and not world.shape.has_pods and rng.random() < 0.7:
        compact(world, rng)
        checks.settle(world)
        source = f" {world.backup_source}"
    world.ctl(f"undo app/ --rev {revision} --yes{source}")
    endpoint = patiently(Belief.ACCESS, world.endpoints)[0]
    found = [pair.value for pair in checks.read(endpoint, key=b"app/", range_end=b"app0").kvs]
    require(found == [value.encode()], Belief.GUIDE, f"the undo has left {found}")


@Operation("defrag, scrub, martletutl defrag", accidents=ALL_MEMBERS_UP)
def defragment(world: Fleet, rng: Random) -> None:
    host = rng.choice(world.members)
    if world.shape.is_old or rng.random() < 0.5:
        world.ctl(f"--endpoints {world.url(host)} defrag")
    else:
        host.server.stop()
        world.do(f"martletutl defrag --data-dir data{world.key_flag}", host, has_quorum=False)
        host.server.start()
    world.ctl(f"--endpoints {world.url(host)} scrub")


@Operation("limit set, limit remove", on="both")
def limit(world: World, rng: Random) -> None:
    world.ctl(f"limit set --prefix=load/ --bytes={rng.randint(1, 9) * 100_000_000}")
    if rng.random() < 0.5:
        world.ctl("limit remove --prefix=load/", done="no limit|not found")


@Operation(accidents=())
def make_mistakes(world: Fleet, rng: Random) -> None:
    host = rng.choice(world.voters)
    commands = [
        "martletctl setting set quota-backend-bytes 1",
        "martletctl setting set auto-compaction-retention soon",
        f"martletctl setting set backup-url {world.site.vault.as_uri()}/backup",
        f"martletctl setting set audit-log {world.site.home}/data/settings",
        f"martletctl member replace {host.member}", f"martletctl member promote {host.member}",
        f"martletctl --endpoints {world.url(host)} standby promote --yes",
        "martletctl authority recovery-key missing/recovery.key",
        "martletctl authority rotate --retire-now --yes --recovery-key-file missing/recovery.key",
        "martletutl recover --data-dir data --yes", "martletutl resync --data-dir data",
        "martlet init --data-dir data --client-port 4379 --peer-port 4380",
        "martlet adopt not-a-token --data-dir data"]
    if world.shape.voters == 1:
        commands += [f"martletctl member remove {host.member}",
                     f"martletctl member replace {host.member} --force"]
    if not world.shape.is_encrypted:
        commands.append("martletctl setting set require-encryption true")
    if world.shape.backup:
        commands.append(f"martletutl backup restore {world.backup_source} --data-dir data")
    files = "ls data; cat data/settings data/member/IDENTITY"
    for command in rng.sample(commands, 3):
        before, result = host.run(files), world.try_command(command, host)
        require(result.code > 0, Belief.REFUSAL, f"{command} did not refuse: {result.text}")
        after = host.run(files)
        require(before == after, Belief.REFUSAL, f"{command}:\n{before.stdout}\n{after.stdout}")
