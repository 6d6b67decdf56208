"""etcd accepts any bytes as names and passwords. Here they are Latin-1."""

import os

import pytest
from cluster_load import PATIENCE_SECONDS
from harness import etcdctl
from stores import founding, martletutl, save, served
from support.etcd_recovery import Client, Recovery

pytestmark = [pytest.mark.usefixtures("stubs"), pytest.mark.etcd]
# The first two differ only in a byte that is not UTF-8.
ZOE, OTHER, GONE, STAFF, GUESTS, PASSWORD = (
    os.fsdecode(text.encode("latin-1")) for text in ("zoë", "zoé", "rené", "équipe", "invité", "clé"))


def as_root(member, *arguments):
    etcdctl(member, "--user=root:first", "--write-out=json", *arguments)


def may_write(member, user, key):
    return etcdctl(member, f"--user={user}:{PASSWORD}", "put", key, "v", check=False).returncode == 0


def change_password(member, *name_and_password):
    """Python's protobuf encodes only text."""
    client = Client(member)
    client.wait()
    fields = zip((0x0A, 0x12), map(os.fsencode, name_and_password))
    request = b"".join(bytes([tag, len(value)]) + value for tag, value in fields)
    call = client.channel.unary_unary("/etcdserverpb.Auth/UserChangePassword")
    call(request, timeout=PATIENCE_SECONDS, metadata=[("token", client.root)])


def populate(member):
    """Makes every kind of change that has a name."""
    for role, key in ((STAFF, "staff"), (GUESTS, "guest"), (GONE, "gone")):
        as_root(member, "role", "add", role)
        as_root(member, "role", "grant-permission", role, "readwrite", key)
    as_root(member, "role", "grant-permission", STAFF, "readwrite", "revoked")
    as_root(member, "role", "revoke-permission", STAFF, "revoked")
    for user in (ZOE, GONE):
        as_root(member, "user", "add", f"{user}:{PASSWORD}")
    as_root(member, "user", "add", f"{OTHER}:old")
    change_password(member, OTHER, PASSWORD)
    for user, role in ((ZOE, STAFF), (ZOE, GUESTS), (OTHER, GUESTS)):
        as_root(member, "user", "grant-role", user, role)
    as_root(member, "user", "revoke-role", ZOE, GUESTS)
    as_root(member, "user", "delete", GONE)
    as_root(member, "role", "delete", GONE)
    assert may_write(member, ZOE, "staff")


def check_renamed(member):
    client = Client(member)
    client.wait()
    assert client.call("Range", key=b"staff").count == 1
    assert list(client.call("UserList").users) == ["root", "zo%E9", "zo%EB"]
    assert list(client.call("RoleList").roles) == ["%E9quipe", "invit%E9", "root"]
    assert list(client.call("UserGet", name="zo%EB").roles) == ["%E9quipe"]
    assert [perm.key for perm in client.call("RoleGet", role="%E9quipe").perm] == [b"staff"]
    assert may_write(member, ZOE, "staff") and may_write(member, "zo%EB", "staff")
    assert may_write(member, OTHER, "guest") and not may_write(member, OTHER, "staff")
    client.call("UserDelete", name="zo%EB")
    assert not may_write(member, ZOE, "staff")


@pytest.mark.parametrize("release, size, place", [
    ("3.4", 1, "log"),
    pytest.param("3.5", 3, "log", marks=pytest.mark.exhaustive),
    pytest.param("3.5", 1, "database", marks=pytest.mark.exhaustive)])
def test_a_take_over_renames(release, size, place):
    with Recovery(release, size) as etcd:
        etcd.client.enable_authentication()
        # etcd 3.4 stores its position in the log only with a write.
        etcd.client.call("Put", key=b"mark")
        # Of three members, one converts the names in its log, and two those in their databases.
        if place == "log":
            etcd.freeze_database()
        populate(etcd.members[0])
        for number in range(1 if place == "log" else 0, size):
            etcd.freeze_database(number)
        etcd.crash()
        etcd.take_over()
        check_renamed(etcd.members[-1])
        assert [client.wait() for client in etcd.clients] == [[]] * size


def test_a_restore_renames(tmp_path):
    with Recovery("3.5") as etcd:
        etcd.client.enable_authentication()
        populate(etcd.members[0])
        etcd.members[0].ctl_flags = ["--user=root:first"]
        snapshot = save(etcd.members[0], tmp_path / "s.db")
    martletutl("migrate", "rehearse", snapshot, f"--temp-dir={tmp_path}")
    member = served("martlet", tmp_path / "restored")
    martletutl("snapshot", "restore", snapshot, *founding(member))
    with member:
        check_renamed(member)
