"""Entries that are only in etcd's log get the effect that they had in etcd, whose rules for
permissions and alarms differ from Martlet's. So do the roles and learners that etcd stored."""

import concurrent.futures
import socket
import time

import pytest
from cluster_load import eventually
from harness import free_port
from stores import founding, martletutl, save, served
from support.etcd_recovery import NOSPACE, READ, READWRITE, WRITE, Client, Recovery, data_of

pytestmark = [pytest.mark.usefixtures("stubs"), pytest.mark.etcd]
RELEASES = ["3.4", "3.5"]


def keys(client: Client) -> set[bytes]:
    return {pair.key for pair in client.call("Range", key=b"\0", range_end=b"\0").kvs}


def test_writes_after_a_permission_for_an_empty_range():
    with Recovery("3.4") as etcd:
        etcd.client.add_user("ann", "app")
        etcd.client.enable_authentication()
        etcd.freeze_database()
        assert etcd.client.grant("app", READ, b"z", b"b")
        for key in (b"a", b"b", b"c"):
            etcd.client.call("Put", key=key)
        assert etcd.compare()
        assert keys(etcd.client) == {b"a", b"b", b"c"}


@pytest.mark.parametrize("option", [{"lease": 1}, {"prev_kv": True}], ids=["lease", "prev_kv"])
@pytest.mark.parametrize("release", RELEASES)
def test_transaction_that_later_patch_releases_deny(release, option):
    with Recovery(release) as etcd:
        etcd.client.add_user("ann", "app")
        etcd.client.grant("app", WRITE, b"own")
        etcd.client.call("LeaseGrant", ID=1, TTL=5000)
        etcd.client.call("Put", key=b"other", lease=1)
        etcd.client.enable_authentication()
        etcd.freeze_database()
        put = {"request_put": {"key": b"own", **option}}
        etcd.client.call("Txn", etcd.client.login("ann"), success=[put])
        assert not etcd.compare()
        assert b"own" in keys(etcd.client)


def test_lease_revoked_by_root_with_an_older_jwt(tmp_path):
    (tmp_path / "secret").write_text("s" * 32)
    flags = [f"--auth-token=jwt,sign-method=HS256,priv-key={tmp_path}/secret"]
    with Recovery("3.5", flags=flags) as etcd:
        etcd.client.call("LeaseGrant", ID=1, TTL=5000)
        etcd.client.call("Put", key=b"leased", lease=1)
        etcd.client.enable_authentication()
        older = etcd.client.root
        etcd.client.call("RoleAdd", name="app")
        etcd.freeze_database()
        etcd.client.call("LeaseRevoke", older, ID=1)
        etcd.compare()
        assert b"leased" not in keys(etcd.client)


@pytest.mark.parametrize("release", RELEASES)
def test_nested_put_during_a_nospace_alarm(release):
    with Recovery(release) as etcd:
        etcd.freeze_database()
        etcd.client.alarm(NOSPACE, True)
        assert not etcd.client.attempt("Put", key=b"plain")
        nested = {"request_txn": {"success": [{"request_put": {"key": b"nested"}}]}}
        etcd.client.call("Txn", success=[nested])
        assert etcd.compare()
        assert keys(etcd.client) == {b"nested"}


def test_a_denied_write_stays_denied_on_a_member_that_lacks_it():
    with Recovery("3.5", size=3) as etcd:
        etcd.client.add_user("ann", "app")
        etcd.client.enable_authentication()
        leader, follower, late = sorted(
            range(3), key=lambda number: not is_leader(etcd.clients[number]))
        etcd.members[late].kill()
        client = etcd.clients[leader]
        client.wait()
        assert not client.attempt("Put", client.login("ann"), key=b"denied")
        client.call("Put", key=b"accepted")
        etcd.members[follower].stop()
        etcd.members[leader].stop()
        etcd.take_over()
        assert [keys(client) for client in etcd.clients] == [{b"accepted"}] * 3


def is_leader(client: Client) -> bool:
    client.refresh()
    status = client.call("Status")
    return status.leader == status.header.member_id


def grant_duplicates(client: Client) -> None:
    client.add_user("ann", "app")
    client.grant("app", READ, b"/app/")
    for _ in range(3):
        client.grant("app", READWRITE, b"/app/", b"/app0")
    assert len(client.call("RoleGet", role="app").perm) == 4
    client.enable_authentication()


def check_write_permission_ends(client: Client, change: str) -> None:
    assert client.attempt("Put", client.login("ann"), key=b"/app/x")
    if change == "revoke":
        client.call("RoleRevokePermission", role="app", key=b"/app/", range_end=b"/app0")
    else:
        assert client.grant("app", READ, b"/app/", b"/app0")
    ann = client.login("ann")
    assert not client.attempt("Put", ann, key=b"/app/x")
    assert bool(client.attempt("Range", ann, key=b"/app/x")) == (change != "revoke")
    assert client.attempt("Range", ann, key=b"/app/")


@pytest.mark.parametrize("size, change", [(1, "revoke"), (1, "narrow"), (3, "revoke")])
def test_duplicate_permissions_after_a_take_over(size, change):
    with Recovery("3.5", size) as etcd:
        grant_duplicates(etcd.client)
        etcd.crash()
        etcd.take_over()
        check_write_permission_ends(min(etcd.clients, key=is_leader), change)


@pytest.mark.parametrize("release", RELEASES)
def test_duplicate_permissions_that_were_revoked_in_the_log(release):
    with Recovery(release) as etcd:
        grant_duplicates(etcd.client)
        # etcd 3.4 stores its position in the log only with a write.
        etcd.client.call("Put", key=b"mark")
        etcd.freeze_database()
        etcd.client.call("RoleRevokePermission", role="app", key=b"/app/", range_end=b"/app0")
        assert etcd.compare()
        assert not etcd.client.attempt("Put", etcd.client.login("ann"), key=b"/app/x")


def test_duplicate_permissions_after_a_restore(tmp_path):
    with Recovery("3.5") as etcd:
        grant_duplicates(etcd.client)
        etcd.members[0].ctl_flags = ["--user=root:first"]
        snapshot = save(etcd.members[0], tmp_path / "s.db")
    member = served("martlet", tmp_path / "restored")
    martletutl("snapshot", "restore", snapshot, *founding(member))
    with member:
        client = Client(member)
        client.wait()
        check_write_permission_ends(client, "revoke")


@pytest.mark.parametrize("size", [1, 3])
def test_credentials_are_valid_from_the_first_request(size):
    """A change of users is only in the log, and requests arrive before the entry `baseline`."""
    with Recovery("3.5", size, ["--heartbeat-interval=300", "--election-timeout=1500"]) as etcd:
        etcd.client.enable_authentication()
        for number in range(size):
            etcd.freeze_database(number)
        etcd.client.add_user("ann", "app")
        etcd.client.wait()
        etcd.crash()
        for member in etcd.members:
            member.kind, member.log_name = "martlet", "martlet.log"
            member.start(wait=False)

        def use(member) -> None:
            address = ("127.0.0.1", member.port)
            eventually("the port", lambda: socket.create_connection(address).close() is None,
                       pause=0.005)
            early = Client(member)
            tokens = [early.call("Authenticate", name="root", password="first").token]
            # The leader proposes the baseline with its first tick.
            time.sleep(1)
            tokens.append(early.call("Authenticate", name="root", password="first").token)
            for client in (early, Client(member), Client(member)):
                for token in tokens:
                    client.call("Put", token, key=b"k")
                    client.call("UserList", token)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(use, etcd.members))


def learners(client: Client) -> int:
    return sum(member.isLearner for member in client.call("MemberList").members)


@pytest.mark.parametrize("release", RELEASES)
def test_a_learner_that_etcd_rejected_stays_out(release):
    """Whatever Martlet's own limit is."""
    with Recovery(release, flags=["--strict-reconfig-check=false"]) as etcd:
        added = [etcd.client.attempt("MemberAdd", peerURLs=[f"http://127.0.0.1:{free_port()}"],
                                     isLearner=True) for _ in range(2)]
        assert [bool(response) for response in added] == [True, False]
        etcd.crash()
        etcd.members[0].flags.append("--max-learners=2")
        etcd.take_over()
        assert learners(etcd.client) == 1


@pytest.mark.parametrize("snapshot_count", [5, 100000])
def test_a_learner_whose_urls_were_updated_does_not_become_a_voter(snapshot_count):
    """etcd 3.4 then lists it as a voter, though Raft does not count it."""
    with Recovery("3.4", flags=[f"--snapshot-count={snapshot_count}"]) as etcd:
        urls = [f"http://127.0.0.1:{free_port()}" for _ in range(2)]
        learner = etcd.client.call("MemberAdd", peerURLs=urls[:1], isLearner=True).member
        etcd.client.call("MemberUpdate", ID=learner.ID, peerURLs=urls[1:])
        for _ in range(20):
            etcd.client.call("Put", key=b"k")
        etcd.crash()
        martletutl("migrate", "take-over", f"--data-dir={data_of(etcd.members[0])}")
        etcd.take_over()
        assert learners(etcd.client) == 1
