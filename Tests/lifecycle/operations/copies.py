"""Copies that run beside their originals, and disks that return from the past."""

import re
from random import Random

from lifecycle import checks
from lifecycle.beliefs import Belief, expect, patiently, require
from lifecycle.fleet import Fleet, initial_cluster, peer_url, start_together
from lifecycle.hosts import Host, Server
from lifecycle.model import ALL_MEMBERS_UP, SURROUNDINGS, Operation
from lifecycle.operations.disasters import keep_data


@Operation(when=lambda s: s.is_managed, before_upgrade=False, accidents=ALL_MEMBERS_UP)
def drill(world: Fleet, rng: Random) -> None:
    """Rehearses a restore on a member's machine, with other ports."""
    host, name = rng.choice(world.voters), world.new_name("drill")
    source = f"backup restore {world.backup_source}" if world.shape.backup else ""
    if not source:
        world.do(f"martletctl snapshot save {name}.db", host)
        source = f"snapshot restore {name}.db"
    world.do(f"martletutl {source} --data-dir {name} --unencrypted", host, done="not empty|exists")
    copy = Server(host, name)
    copy.flags = {"name": name, "data-dir": name, "client-port": "3379", "peer-port": "3380",
                  "setting-dirs": host.server.flags["setting-dirs"]}
    keep_data(world, copy)
    try:
        copy.launch()
        if not copy.serves_or_exits():
            require("--admin-config" in copy.log(), Belief.GUIDE, copy.log())
            copy.stop()
            copy.flags["admin-config"] = f"{name}.yaml"
            copy.start()
        world.linger(2)
        checks.admin_files(world)
        checks.data(world)
    finally:
        copy.kill()
    host.shell(f"rm -r {name}")


def _clone(world: Fleet, originals: list[Host]) -> list[Host]:
    copies = [world.new_host("copy") for _ in originals]
    for copy, original in zip(copies, originals, strict=True):
        copy.copy_from(original)
    for copy in copies:
        copy.server.launch()
    world.was_cloned = True
    return copies


def _supervise(world: Fleet, copies: list[Host], seconds: int) -> None:
    """Restarts those that exit, as systemd does."""
    for _ in range(seconds // 2):
        world.linger(2)
        for copy in copies:
            if copy.server.has_exited:
                copy.server.stop()
                copy.server.launch()


@Operation(before_upgrade=False, accidents=SURROUNDINGS)
def clone_machine(world: Fleet, rng: Random) -> None:
    copy, = _clone(world, [rng.choice(world.members)])
    _supervise(world, [copy], 4)
    checks.data(world)
    copy.erase()


@Operation(when=lambda s: s.voters >= 3, before_upgrade=False, accidents=SURROUNDINGS)
def clone_cluster(world: Fleet, rng: Random) -> None:
    """One of the originals reboots while the copies run."""
    copies, host = _clone(world, world.voters), rng.choice(world.voters)
    _supervise(world, copies, 6)
    host.server.stop()
    _supervise(world, copies, 8)
    host.server.start()
    _supervise(world, copies, 4)
    checks.data(world)
    for copy in copies:
        copy.erase()


@Operation(when=lambda s: s.voters >= 3 and not s.is_adopting, accidents=SURROUNDINGS)
def roll_back_disk(world: Fleet, rng: Random) -> None:
    host = rng.choice(world.voters)
    host.server.stop()
    host.shell("mkdir -p older wal; cp -a --sparse=always data wal older")
    host.server.start()
    world.ledger.write()
    with world.ledger.lock:
        # No system keeps a write that only this disk and a minority had.
        checks.data(world)
        host.server.stop()
    host.shell("rm -r data wal; mv older/* .")
    host.server.launch()
    if not host.server.serves_or_exits():
        world.replace(host)


def _transplant(world: Fleet, original: Host) -> Host:
    """Moves the files of a stopped voter to a new machine."""
    host = world.new_host()
    host.copy_from(original)
    original.erase()
    world.voters[world.voters.index(original)] = host
    world.edit_saved_address(host, original.address)
    # The copy of a sole voter begins a new history.
    world.is_standby_outdated = len(world.voters) == 1
    return host


def _consent_if_asked(world: Fleet, host: Host) -> None:
    """Follows the advice in the log, once that has been repeated."""
    def advice() -> list[str]:
        host.server.check_running()
        commands = re.findall("`(martletctl member update .*?)`", host.server.log())
        expect(host.server.is_serving or len(commands) > 1, host.server.complaints())
        return [] if host.server.is_serving else commands
    if commands := patiently(Belief.RUNNING, advice):
        host.server.stop()
        if world.shape.voters >= 3:
            world.do(commands[0])
        else:
            world.do("martletutl confirm-move --data-dir data", host, has_quorum=False)
        host.server.launch()


@Operation(when=lambda s: s.is_managed or (s.voters >= 3 and not s.is_adopting),
           before_upgrade=False, accidents=SURROUNDINGS)
def migrate_machine(world: Fleet, rng: Random) -> None:
    original = rng.choice(world.voters)
    original.server.stop()
    host = _transplant(world, original)
    if not world.shape.is_managed:
        world.ctl(f"member update {host.member} --peer-urls {peer_url(host)}")
    elif world.shape.voters == 1 and world.shape.has_replica:
        # No other voter can fence the original.
        world.do("martletutl confirm-move --data-dir data", host, has_quorum=False)
    host.server.launch()
    if world.was_cloned and world.shape.is_managed:
        _consent_if_asked(world, host)
    host.server.wait()


@Operation("martletutl confirm-move", when=lambda s: not s.is_adopting and not s.has_replica,
           before_upgrade=False, accidents=ALL_MEMBERS_UP)
def migrate_cluster(world: Fleet, rng: Random) -> None:
    for original in world.voters:
        original.server.stop()
    hosts, confirms = [_transplant(world, each) for each in world.voters.copy()], rng.random() < 0.5
    for host in hosts:
        if not world.shape.is_managed:
            host.server.flags["initial-cluster"] = initial_cluster(hosts)
        if confirms:
            world.do("martletutl confirm-move --data-dir data", host, has_quorum=False)
    start_together(hosts)
    # Unconfirmed copies of all voters may be a drill, so they begin a new history.
    world.is_standby_outdated |= not confirms


@Operation("martletutl detach", when=lambda s: not s.is_adopting, before_upgrade=False,
           accidents=ALL_MEMBERS_UP)
def detach_copy(world: Fleet, rng: Random) -> None:
    """The copy becomes a cluster that has the data, and whose writes stay its own."""
    copy = world.new_host("copy")
    copy.copy_from(rng.choice(world.voters))
    copy.shell("mv data copied; rm -rf .config" + "; mv wal copied-wal" * bool(copy.log_flag))
    source = "--from copied" + " --from-wal-dir copied-wal" * bool(copy.log_flag)
    world.install(copy, *["init", "--keep-data"] * world.shape.is_managed)
    world.do(f"martletutl detach {source} --keep-revision --data-dir data{world.key_flag}{copy.log_flag}", copy,
             done="not empty|exists", has_quorum=False)
    copy.server.start()
    world.do("martletctl del --prefix load/", copy)
    checks.data(world)
    secured = world.ledger.secured
    keys = world.do(f"martletctl get --prefix load/ --rev {secured}", copy).stdout.encode().split()
    require(world.ledger.up_to(secured).keys() <= set(keys), Belief.GUIDE, "the copy lacks writes")
    copy.erase()
