"""etcd accepts any bytes as names and passwords. Here they are Latin-1."""

import os
import subprocess

import pytest
from cluster_load import PATIENCE_SECONDS
from harness import etcdctl
from member_tools import martletctl, tool
from stores import founding, martletutl, save, served
from support.etcd_recovery import Client, Recovery, data_of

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


def refusal(member):
    done = martletutl("migrate", "take-over", f"--data-dir={data_of(member)}", check=False)
    assert done.returncode != 0
    return done.stderr


@pytest.mark.parametrize("kind, command", [
    ("user", ["delete", "zo%EB"]),
    pytest.param("user", ["add", "zo%EB:other"], marks=pytest.mark.exhaustive),
    pytest.param("role", ["add", "%E9quipe"], marks=pytest.mark.exhaustive)])
def test_a_new_name_in_the_log_is_not_taken_for_the_old_one(kind, command):
    with Recovery("3.5") as etcd:
        member = etcd.members[0]
        etcd.client.enable_authentication()
        populate(member)
        etcd.freeze_database()
        etcdctl(member, "--user=root:first", kind, *command, check=False)
        assert may_write(member, ZOE, "staff")
        etcd.crash()
        name = command[1].split(":")[0]
        assert f"two {kind}s that would both be named {name}," in refusal(member)
        etcd.start()
        if command[0] == "add":
            as_root(member, kind, "delete", name)
        etcd.client.call("Put", key=b"remedy")
        member.stop()
        etcd.take_over()
        check_renamed(member)


def test_a_restore_keeps_colliding_names_apart(tmp_path):
    with Recovery("3.5") as etcd:
        member = etcd.members[0]
        etcd.client.enable_authentication()
        populate(member)
        etcd.client.add_user("zo%EB", "%E9quipe")
        member.ctl_flags = ["--user=root:first"]
        snapshot = save(member, tmp_path / "s.db")
        member.stop()
        assert "would both be named" in refusal(member)
    rehearsal = martletutl("migrate", "rehearse", snapshot, f"--temp-dir={tmp_path}", check=False)
    assert rehearsal.returncode != 0 and "would both be named" in rehearsal.stderr
    member = served("martlet", tmp_path / "restored")
    martletutl("snapshot", "restore", snapshot, *founding(member))
    with member:
        client = Client(member)
        client.wait()
        assert not client.attempt("Put", client.login("zo%EB"), key=b"staff")
        assert list(client.call("UserGet", name="zo%EB").roles) == ["%E9quipe"]
        renamed, = (name for name in client.call("UserList").users if name.startswith("zo%EB_"))
        assert may_write(member, renamed, "staff")


def test_martletctl_stores_no_other_name_or_password_than_it_was_given(tmp_path):
    with served("martlet", tmp_path / "data") as member:
        martletctl(member, "user", "add", "zoë:clé")
        for words in (["user", "add", f"{ZOE}:x"], ["user", "add", f"ann:{PASSWORD}"], ["role", "add", STAFF]):
            assert "is not valid UTF-8" in martletctl(member, *words, check=False).stderr
        command = [tool("martletctl"), f"--endpoints={member.endpoint}", "user", "passwd", "zoë", "--interactive=false"]
        done = subprocess.run(command, input=os.fsencode(PASSWORD), capture_output=True, timeout=PATIENCE_SECONDS,
                              check=False)
        assert done.returncode != 0 and b"password is not valid UTF-8" in done.stderr
        assert martletctl(member, "user", "list").stdout == "zoë\n"
