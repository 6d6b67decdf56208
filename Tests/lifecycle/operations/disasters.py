"""The operations of restore.md and disaster.md."""

import json
from random import Random
from typing import Any

from lifecycle import abandoned, checks
from lifecycle.beliefs import Belief, require
from lifecycle.fleet import Fleet, initial_cluster, peer_url, start_together
from lifecycle.hosts import Server
from lifecycle.model import ALL_MEMBERS_UP, Operation, Shape


def _restored(shape: Shape) -> dict[str, Any]:
    return {"voters": 1 if shape.is_managed else shape.voters, "has_replica": False,
            "is_rotating": shape.is_rotating and shape.has_recovery_key}


def keep_data(world: Fleet, server: Server) -> None:
    server.words = ["init", "--keep-data"]
    if world.recovery_key:
        server.flags["recovery-key-file"] = str(world.recovery_key)


def _restore(world: Fleet, rng: Random, command: str, revision: int) -> None:
    """Replaces the cluster with one at `revision`, on its own machines or on new ones."""
    is_managed, ledger = world.shape.is_managed, world.ledger
    hosts = world.voters[:1] if is_managed else world.voters
    if rng.random() < 0.5:
        hosts = [world.new_host() for _ in hosts]
    returning = abandoned.choose([each for each in world.members if each not in hosts], rng)
    world.lose_site(spared=returning)
    for host in hosts:
        world.install(host, *["init"] * is_managed)
    token = world.new_name("restored")
    for host in hosts:
        flags = "" if is_managed else (
            f" --name {host.member} --initial-cluster {initial_cluster(hosts)}"
            f" --initial-cluster-token {token} --initial-advertise-peer-urls {peer_url(host)}")
        world.do(f"{command} --data-dir data{world.key_flag}{host.log_flag}{flags}", host,
                 done="not empty|exists", has_quorum=False)
    if is_managed:
        keep_data(world, hosts[0].server)
        world.first_start(hosts[0])
    else:
        start_together(hosts)
    world.voters, world.is_standby_outdated = hosts, True
    ledger.accept_loss_after(revision)
    ledger.retained = ledger.write()
    later = [pair.key for pair in checks.read(world.endpoint(hosts[0])).kvs
             if revision < pair.mod_revision <= ledger.secured]
    require(not later, Belief.GUIDE, f"the restore to revision {revision} has {later[:3]}")
    if not world.recovery_key:
        world.revoke_all()
    world.valid = [each for each in world.valid if each.revision <= revision]
    world.revoked = [each for each in world.revoked if each.revision <= revision]
    abandoned.boot(world, returning)


@Operation("martletutl backup restore", when=lambda s: s.backup and not s.is_adopting,
           then=_restored, before_upgrade=False, accidents=ALL_MEMBERS_UP)
def restore_backup(world: Fleet, rng: Random) -> None:
    url, secured = world.report["backup"]["url"], world.ledger.secured
    listing = world.do(f"martletutl backup list --from {url} -w json")
    window = json.loads(listing.stdout)["histories"][0]["windows"][-1]
    first = window["first"]["revision"]
    revision = first + round(rng.random() * max(0, secured - first))
    target = world.settings["backup-url"]
    with world.ledger.lock:
        _restore(world, rng, f"martletutl backup restore {world.backup_source} --rev {revision}",
                 revision)
    # The settings are those of that point.
    world.settings = world.stored_settings()
    if world.settings.get("backup-url") != target:
        world.set("backup-url", target)


@Operation("martletutl snapshot restore", when=lambda s: not s.is_adopting, then=_restored,
           before_upgrade=False, accidents=ALL_MEMBERS_UP)
def restore_snapshot(world: Fleet, rng: Random) -> None:
    file, source = world.site.vault / f"{world.new_name('snapshot')}.db", rng.choice(world.voters)
    with world.ledger.lock:
        revision = checks.read(world.endpoint(source)).header.revision
        world.ctl(f"--endpoints {world.url(source)} snapshot save {file}")
        _restore(world, rng, f"martletutl snapshot restore {file}", revision)


@Operation("martletutl recover", when=lambda s: s.voters > 1, before_upgrade=False,
           then=lambda s: {"voters": 1, "has_replica": False}, accidents=ALL_MEMBERS_UP)
def recover_quorum(world: Fleet, rng: Random) -> None:
    survivor = rng.choice(world.members if world.shape.access == "plain" else world.voters)
    with world.ledger.lock:
        world.drop(survivor)
        returning = abandoned.choose(world.members, rng)
        world.lose_site(spared=returning)
        survivor.server.stop()
        if world.shape.access == "plain" and rng.random() < 0.3:
            survivor.server.flags["force-new-cluster"] = "true"
            world.first_start(survivor)
            del survivor.server.flags["force-new-cluster"]
            survivor.server.stop()
        else:
            world.do(f"martletutl recover --data-dir data --yes{world.key_flag}{survivor.log_flag}",
                     survivor, has_quorum=False)
        survivor.server.start()
        world.voters, world.is_standby_outdated = [survivor], True
        world.ledger.accept_loss_after(world.ledger.secured)
        world.ledger.retained = world.ledger.write()
    abandoned.boot(world, returning)
