"""Commands and console calls with a request for each of many items share round trips and syncs, and respect a user's limits."""

import concurrent.futures
import json

import pytest
from console import Console, base64_of
from harness import Member
from member_tools import martletctl, succeed
from support import fixtures
from support.round_trips import DistantLink, slowly_syncing, syncs
from support.sessions import Session
from support.teams import ROOT, add_teams

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("stubs")]
sync_program = fixtures.sync_program

COUNT = 300


@pytest.fixture(scope="module")
def member(sync_program):
    with slowly_syncing(sync_program) as running:
        yield running


def leased_file(folder, prefix: str, count: int) -> str:
    """Each key has a lease, whose TTL ends in the key's number."""
    path = folder / "keys.json"
    path.write_text(json.dumps([{"key": f"{prefix}{number:03}", "value": "v", "ttl": 9000 + number} for number in range(count)]))
    return str(path)


def distant(member: Member, *words: str) -> tuple[str, int]:
    """The output of a command, and its round trips."""
    with DistantLink(member) as link:
        return martletctl(link, "--command-timeout=60s", *words).stdout, link.round_trips


def distant_call(member: Member, name: str, **fields) -> tuple[dict, int]:
    with DistantLink(member) as link, Console(f"--endpoints={link.endpoint}", "--command-timeout=60s") as console:
        status, response = console.let_in().call(name, **fields)
        assert status == 200, response
        return response, link.round_trips


def test_keys_with_a_lease_each(member, tmp_path):
    path = leased_file(tmp_path, "own/", COUNT)
    before = syncs(member)
    assert distant(member, "import", path)[1] < COUNT / 4
    assert syncs(member) - before < COUNT / 4

    output, trips = distant(member, "export", "own/")
    assert [entry["ttl"] for entry in json.loads(output)] == list(range(9000, 9000 + COUNT))
    assert trips < COUNT / 6
    assert distant(member, "get", "own/", "--prefix", "--ttl")[1] < COUNT / 6

    revision = Session(member).get("any").header.revision
    assert distant(member, "import", path)[1] < COUNT / 4
    assert Session(member).get("any").header.revision == revision


def test_keys_that_share_leases_across_transactions(member, tmp_path):
    entries = [{"key": f"shared/{number:03}", "value": "v", "ttl": 9000, "lease": f"group-{number % 7}"} for number in range(COUNT)]
    for entry in entries[::10]:
        del entry["lease"]
    (tmp_path / "keys.json").write_text(json.dumps(entries))
    succeed(member, "import", str(tmp_path / "keys.json"))
    pairs = Session(member).get("shared/", "shared0").kvs
    leases = {(entry.get("lease", entry["key"]), pair.lease) for entry, pair in zip(entries, pairs, strict=True)}
    assert len(leases) == len({lease for _, lease in leases}) == 7 + COUNT // 10


def test_the_versions_of_a_key():
    with Member("martlet") as member:
        session = Session(member)
        revisions = []
        for number in range(120):
            revisions.append(session.put("key"))
            for _ in range(number % 4):
                session.put("other")
        output, trips = distant(member, "history", "key", "--limit=100", "-w", "json")
        assert [change["revision"] for change in json.loads(output)] == revisions[-100:]
        assert trips < 50

        succeed(member, "compaction", str(revisions[-30]))
        response, _ = distant_call(member, "history", key=base64_of("key"))
        assert [version["revision"] for version in response["versions"]] == revisions[:-31:-1]
        assert response["end"] == "compaction"


@pytest.mark.exhaustive
def test_many_users_and_roles(member):
    session = Session(member)
    auth, pb = session.stubs.AuthStub(session.channel), session.pb
    names = [f"team-{number:03}" for number in range(120)]

    def add(name: str) -> None:
        session.call(auth.UserAdd, pb.AuthUserAddRequest(name=name, options={"no_password": True}))
        session.call(auth.RoleAdd, pb.AuthRoleAddRequest(name=name))
    with concurrent.futures.ThreadPoolExecutor(32) as pool:
        list(pool.map(add, names))
        list(pool.map(lambda name: session.call(auth.UserGrantRole, pb.AuthUserGrantRoleRequest(user=names[0], role=name)), names))

    output, trips = distant(member, "user", "get", names[0], "--detail")
    assert [line.removeprefix("Role ") for line in output.splitlines() if line.startswith("Role ")] == names
    assert trips < 40
    response, trips = distant_call(member, "users")
    assert [user["name"] for user in response["users"]] == [role["name"] for role in response["roles"]] == names
    assert response["users"][0]["roles"] == names
    assert trips < 60


@pytest.mark.parametrize(("rate", "count"), [(100, 150), pytest.param(5, 30, marks=pytest.mark.exhaustive)])
def test_a_user_with_a_rate_limit_gets_through(tmp_path, rate, count):
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        add_teams(member)
        succeed(member, *ROOT, "limit", "set", "--user=noisy", f"--rate={rate}")
        user = ("--user=noisy:noisy", *ROOT[1:])
        martletctl(member, *user, "import", leased_file(tmp_path, "noisy/", count))
        exported = json.loads(martletctl(member, *user, "export", "noisy/").stdout)
        assert [entry["ttl"] for entry in exported] == list(range(9000, 9000 + count))
        assert f"found {count} leases" in succeed(member, *ROOT, "lease", "list").stdout
        with Console(f"--endpoints={member.endpoint}", *user) as console:
            assert len(console.let_in().call("leases")[1]["leases"]) == count


def test_a_rejected_grant_ends_an_import_after_a_whole_transaction(tmp_path):
    with Member("martlet", ["--bcrypt-cost=4"]) as member:
        add_teams(member)
        succeed(member, *ROOT, "limit", "set", "--user=noisy", "--leases=200")
        done = martletctl(member, "--user=noisy:noisy", *ROOT[1:], "import", leased_file(tmp_path, "noisy/", COUNT), check=False)
        assert done.returncode == 1 and "200 leases" in done.stderr
        keys = [pair.key.decode() for pair in Session(member, "root").get("noisy/", "noisy0").kvs]
        assert keys == [f"noisy/{number:03}" for number in range(128)]
