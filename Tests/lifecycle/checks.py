"""The checks that follow every step."""

import collections
import contextlib
import functools
import time
from typing import Any
from urllib.parse import urlsplit

from lifecycle import remedies
from lifecycle.beliefs import Belief, NotYet, Violation, expect, patiently, require
from lifecycle.clients import LEASE, LOAD, Endpoint, lease_of
from lifecycle.fleet import TUNING, Fleet
from lifecycle.hosts import Host
from lifecycle.world import Json, World

# Each costs a TLS handshake with every member, so only the latest ones are tried.
CERTIFICATES_MAX = 3
WATCH_SECONDS = 8


def everything(world: World) -> None:
    revision = settle(world)
    data(world)
    settings(world)
    for endpoint in patiently(Belief.ACCESS, world.endpoints):
        certificates(world, endpoint)
    if world.shape.backup:
        backup(world, revision)
    if isinstance(world, Fleet):
        admin_files(world)
        standby(world)
    world.ledger.secured = revision


def _is_backed_up(report: Json, revision: int) -> bool:
    return report.get("backup", {}).get("latest", {}).get("revision", 0) >= revision


def _expect_addresses(world: Fleet, report: Json) -> None:
    listed = {urlsplit(url).hostname for member in report["members"] for url in member["peer_urls"]}
    expect(listed == {host.address for host in world.members}, f"Healthy, but listed at {listed}")


def settle(world: World) -> int:
    """Follows each lasting problem's remedy once, until the cluster is Healthy.

    Returns the revision of a new write, which the backup claims to have."""
    sightings: collections.Counter[str] = collections.Counter()
    followed = set()

    def is_healthy() -> bool:
        report = world.status()
        sightings.update({problem["summary"] for problem in remedies.problems(report)})
        for problem in remedies.problems(report):
            summary = problem["summary"]
            if sightings[summary] > 1 and summary not in followed and remedies.follow(world, problem):
                followed.add(summary)
                return False
        expect(report["health"] == "healthy", remedies.describe(report))
        if isinstance(world, Fleet):
            _expect_addresses(world, report)
        expect(not world.shape.backup or _is_backed_up(report, revision),
               f"Healthy, but the backup lacks revision {revision}: {report.get('backup')}")
        world.report = report
        return True
    world.check_running()
    revision = world.ledger.write()
    # Waiting for the upload is cheaper than asking twice.
    time.sleep(0.6 if world.shape.backup else 0)
    while not patiently(Belief.REMEDY, is_healthy, 0.7):
        pass
    return revision


def read(endpoint: Endpoint, **fields: Any) -> Any:
    return patiently(Belief.ACCESS, lambda: endpoint.call("Range", **(LOAD | fields)))


def has_writes(response: Any, writes: dict[bytes, int], belief: Belief, place: str) -> None:
    found = {pair.key: pair.mod_revision for pair in response.kvs
             if (pair.value, pair.lease) == (pair.key, lease_of(pair.key))}
    lost = {key: revision for key, revision in writes.items() if found.get(key) != revision}
    require(not lost, belief, f"{place} lacks {len(lost)} writes: {list(lost.items())[:3]}")


def data(world: World) -> None:
    writes, views = world.ledger.acknowledged.copy(), {}
    endpoints = patiently(Belief.ACCESS, world.endpoints)
    for endpoint in endpoints:
        has_writes(read(endpoint), writes, Belief.WRITES, endpoint.name)
        whole = read(endpoint, key=b"\0", range_end=b"\0", revision=max(writes.values()))
        views[endpoint.name] = whole.header.cluster_id, list(whole.kvs)
        require(views[endpoint.name] == views[endpoints[0].name], Belief.ONE_HISTORY,
                f"{endpoint.name} differs from {endpoints[0].name}")
        retained = world.ledger.retained
        oldest = patiently(Belief.RETENTION,
                           functools.partial(endpoint.call, "Range", **LOAD, revision=retained))
        has_writes(oldest, world.ledger.up_to(retained), Belief.RETENTION, endpoint.name)
    lease = patiently(Belief.ACCESS,
                      lambda: endpoints[0].call("LeaseTimeToLive", ID=LEASE, keys=True))
    require(lease.TTL > 0 and set(filter(lease_of, writes)) <= set(lease.keys), Belief.WRITES,
            f"the lease has a TTL of {lease.TTL}, and {len(lease.keys)} keys")


def settings(world: World) -> None:
    members = world.report["members"]
    require(len(members) == world.shape.voters + world.shape.has_replica, Belief.SETTINGS,
            f"the members are {[member['name'] for member in members]}")
    voters = {member["name"] for member in members if member["role"] in ("leader", "follower")}
    for row in world.query("setting list"):
        name, wanted = row["name"], world.settings.get(row["name"])
        is_from_flag = not wanted and row["value"] == TUNING.get(name)
        require(row["value"] == wanted or is_from_flag, Belief.SETTINGS,
                f"{name} is {row['value']}, not {wanted}")
        used = {each["name"]: each["value"] for each in row["members"] if each["name"] in voters}
        # Whichever voter leads applies its own value to all.
        if wanted or name in TUNING:
            require(len(set(used.values())) == 1, Belief.SETTINGS, f"Healthy with {name} {used}")


def certificates(world: World, endpoint: Endpoint) -> None:
    def attempt(belief: Belief) -> None:
        is_valid = belief is Belief.ACCESS
        for each in (world.valid if is_valid else world.revoked)[-CERTIFICATES_MAX:]:
            expect(endpoint.accepts(each.identity) == is_valid,
                   f"{endpoint.name} {'rejects' if is_valid else 'accepts'} {each.user}")
    if endpoint.identity:
        for belief in (Belief.ACCESS, Belief.REVOCATION):
            patiently(belief, functools.partial(attempt, belief))


def admin_files(world: Fleet) -> None:
    def attempt(host: Host) -> None:
        file = host.admin_file
        expect(file.urls and set(file.urls) <= set(map(world.url, world.members)),
               f"the file at {host.name} leads to {file.urls}")
        endpoint = Endpoint(host.name, file.urls[0].removeprefix("https://"), file.identity)
        found = endpoint.call("Range", key=b"load/").header.cluster_id
        require(found == int(world.report["cluster_id"], 16), Belief.ADMIN_FILE,
                f"the file at {host.name} leads to the cluster {found:x}")
    for host in world.voters if world.has_tls else []:
        patiently(Belief.ADMIN_FILE, functools.partial(attempt, host))


def backup(world: World, revision: int) -> None:
    """Restores on a machine that has only the target and the keys."""
    result = world.spare.run(f"martletutl backup restore {world.backup_source} --data-dir data"
                             " --unencrypted && martletutl db keys --data-dir data")
    world.spare.erase()
    require(result.code == 0, Belief.BACKUP, f"Healthy, but the restore fails: {result.stderr}")
    lost = world.ledger.up_to(revision).keys() - set(result.stdout.encode().split())
    require(not lost, Belief.BACKUP, f"Healthy, but the restore lacks {sorted(lost)[:3]}")


def backup_while_at_risk(world: World) -> None:
    """The cluster may be Degraded. If it claims to be Healthy, that must be true."""
    revision, deadline = world.ledger.write(), time.monotonic() + WATCH_SECONDS
    while time.monotonic() < deadline:
        time.sleep(2)
        with contextlib.suppress(NotYet):
            report = world.status()
            if report["health"] == "healthy" and _is_backed_up(report, revision):
                world.report = report
                backup(world, revision)
                return


def await_standby(world: Fleet, host: Host, revision: int) -> Json | None:
    """Waits until it has the revision. If it rightly says that it cannot, returns that status."""
    def attempt() -> Json | None:
        report = world.status(host)
        if report["health"] == "degraded" and world.is_standby_outdated:
            return report
        expect(report["health"] == "healthy", f"the standby: {remedies.describe(report)}")
        applied = report["standby"].get("applied", {}).get("revision", 0)
        expect(applied >= revision, f"both are Healthy, at revisions {revision} and {applied}")
        return None
    return patiently(Belief.STANDBY, attempt, 1)


def standby(world: Fleet) -> None:
    if not (host := world.standby):
        return
    revision = world.report["backup"]["latest"]["revision"]
    complaint = await_standby(world, host, revision)
    world.is_standby_outdated = False
    if complaint:
        remedies.follow_at_standby(world, host, complaint)
        await_standby(world, host, revision)
    writes = world.ledger.up_to(revision)
    has_writes(read(world.endpoint(host), serializable=True), writes, Belief.STANDBY, host.name)
    certificates(world, world.endpoint(host))
    copy = world.spare
    copy.copy_from(host)
    try:
        copy.server.start()
        world.do("martletctl standby promote --yes --allow-running-primary", copy, done="was promoted", has_quorum=False)
    except Violation as error:
        raise Violation(Belief.STANDBY, f"on a copy of the standby: {error}") from None
    has_writes(read(world.endpoint(copy)), writes, Belief.STANDBY, "a promoted copy")
    certificates(world, world.endpoint(copy))
    copy.erase()
