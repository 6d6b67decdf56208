"""A request of the v2 API takes few syncs, and a directory keeps its nodes when its TTL changes."""

import concurrent.futures
import json

import pytest
from cluster_load import eventually
from support import fixtures
from support.round_trips import slowly_syncing, syncs
from support.sessions import Session, http
from support.v2 import ask, write

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("stubs")]
sync_program = fixtures.sync_program


@pytest.fixture
def member(sync_program):
    with slowly_syncing(sync_program, "--bcrypt-cost=4") as running:
        yield running


def fill(member, directory: str, count: int, **fields) -> None:
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        list(pool.map(lambda number: write(member, f"{directory}/{number:04}", value=number, **fields), range(count)))


def listing(member, directory: str) -> dict[str, tuple]:
    """What clients see of the files."""
    def files(node: dict):
        for child in node.get("nodes", []):
            yield from files(child) if child.get("dir") else [child]
    root = ask(member, "GET", directory, recursive="true")[1]["node"]
    return {node["key"]: (node["value"], node["createdIndex"], node["modifiedIndex"], node.get("expiration")) for node in files(root)}


def wait_for_leases(member, count: int) -> None:
    """Until all others are revoked, and the nodes use these."""
    session = Session(member)
    stub = session.stubs.LeaseStub(session.channel)
    eventually(f"{count} leases", lambda: len(session.call(stub.LeaseLeases, session.pb.LeaseLeasesRequest()).leases) == count)
    assert len({pair.lease for pair in session.get("_etcd/v2/", "_etcd/v20").kvs} - {0}) == count


def renew(member, directory: str, ttl: int) -> int:
    """Returns the number of syncs."""
    before = syncs(member)
    write(member, directory, dir="true", prevExist="true", ttl=ttl)
    return syncs(member) - before


def test_a_key_in_a_new_or_expiring_directory_takes_one_sync(member):
    write(member, "/expiring", dir="true", ttl=9000)
    for path in ("/new-{}/deep/key", "/expiring/{}"):
        before = syncs(member)
        for number in range(20):
            write(member, path.format(number), value="v")
        assert 20 <= syncs(member) - before < 30


def test_concurrent_sets_of_a_key_in_a_new_directory_are_repeated_at_most_once(member):
    session = Session(member)
    status = session.stubs.MaintenanceStub(session.channel).Status
    before = session.call(status, session.pb.StatusRequest()).raftIndex
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        for directory in range(3):
            list(pool.map(lambda value, path=f"/{directory}/key": write(member, path, value=value), range(64)))
    assert session.call(status, session.pb.StatusRequest()).raftIndex - before < 3 * (64 + 32) + 20


def test_the_nodes_of_a_renewed_directory_share_syncs(member):
    write(member, "/d", dir="true", ttl=1000)
    fill(member, "/d", 300)
    fill(member, "/d/timed", 200, ttl=2000)
    before = listing(member, "/d")
    wait_for_leases(member, 1)
    # The nodes with a TTL get leases of their own, and then lose them.
    for ttl, lease_count in ((3000, 201), (1000, 1)):
        assert renew(member, "/d", ttl) < 60
        wait_for_leases(member, lease_count)
        assert listing(member, "/d") == before


def test_a_subdirectory_keeps_its_nodes_when_it_loses_its_own_lease(member):
    write(member, "/d", dir="true", ttl=3000)
    write(member, "/d/sub", dir="true", ttl=2000)
    fill(member, "/d", 70)
    fill(member, "/d/sub", 70)
    before = listing(member, "/d")
    renew(member, "/d", 1000)
    wait_for_leases(member, 1)
    assert listing(member, "/d") == before


def test_concurrent_renewals_keep_the_nodes(member):
    write(member, "/d", dir="true", ttl=1000)
    fill(member, "/d", 150)
    before = listing(member, "/d")
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda number: renew(member, "/d", 1000 + number), range(12)))
    wait_for_leases(member, 1)
    assert listing(member, "/d") == before


@pytest.mark.exhaustive
def test_permissions_and_roles_share_syncs(member):
    def put(path: str, body: dict) -> tuple[dict, int]:
        before = syncs(member)
        return http(member, "PUT", f"/v2/auth/{path}", json.dumps(body).encode(), ""), syncs(member) - before

    names = [f"r{number:02}" for number in range(60)]
    role = {"role": "wide", "permissions": {"kv": {"read": [f"/{name}*" for name in names], "write": None}}}
    response, count = put("roles/wide", role)
    assert response == role and count < 30
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda name: put(f"roles/{name}", {"role": name}), names))
    response, count = put("users/ann", {"user": "ann", "password": "secret", "roles": names})
    assert response["roles"] == names and count < 30
    response, count = put("users/ann", {"user": "ann", "revoke": names[1:]})
    assert response["roles"] == names[:1] and count < 30
