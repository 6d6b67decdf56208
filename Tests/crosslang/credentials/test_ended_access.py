"""Certificates and join tokens end with their user, and a removed member erases its keys."""

import pathlib
import subprocess

import pytest
from cluster_load import eventually
from harness import START_SECONDS
from managed import ManagedCluster, ManagedMember, environment, program
from support.credentials import (
    add_user,
    authority_secrets,
    files_with,
    issue,
    listed,
    wait_until_rejected,
)
from support.releases import run_release

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def single():
    with ManagedCluster(1) as cluster:
        yield cluster


def states(cluster: ManagedCluster, kind: str, issuer: str) -> list[str]:
    return [row["state"] for row in listed(cluster, kind) if row["issued_by"].get("user") == issuer]


def test_a_new_user_does_not_inherit_certificates(single, tmp_path):
    member = single.members[0]
    add_user(single, "carol")
    add_user(single, "other")
    old, other = issue(single, "carol", tmp_path / "old"), issue(single, "other", tmp_path / "other")
    connection = old.connect(member)
    single.ctl("user", "delete", "carol")
    assert [row["state"] for row in listed(single, "certificate", "--user=carol")] == ["revoked"]
    add_user(single, "carol", is_root=True)
    wait_until_rejected(old, member)
    eventually("the end of the connection", lambda: not connection.is_served())
    connection.close()
    for files in (issue(single, "carol", tmp_path / "new"), other):
        single.ctl(*files.flags, "put", "load", "v", at=member)


def test_a_deletion_that_fails_revokes_nothing(single):
    for name, message in (("root", "invalid auth management"), ("nobody", "user name not found")):
        assert message in single.ctl("user", "delete", name, check=False).stderr
    assert {row["state"] for row in listed(single, "certificate", "--user=root")} == {"valid"}


@pytest.mark.parametrize("name, end, again", [
    ("deleted", "user delete deleted", ["user add deleted:pw", "user grant-role deleted root"]),
    ("demoted", "user revoke-role demoted root", ["user grant-role demoted root"])])
def test_join_tokens_end_with_their_administrator(single, tmp_path, name, end, again):
    add_user(single, name, is_root=True)
    flags = issue(single, name, tmp_path).flags
    token = single.ctl(*flags, "member", "invite", at=single.members[0]).stdout.strip()
    single.invite()
    for command in (end, *again):
        single.ctl(*command.split())
    assert states(single, "token", name) == ["revoked"]
    assert set(states(single, "token", "root")) == {"valid"}
    assert "has been revoked" in single.member("x", token).fails()


def test_an_administrator_deletes_itself(single, tmp_path):
    add_user(single, "leaving", is_root=True)
    files, member = issue(single, "leaving", tmp_path), single.members[0]
    token = single.ctl(*files.flags, "member", "invite", at=member).stdout.strip()
    # The response may be lost with the connection.
    single.ctl(*files.flags, "user", "delete", "leaving", "--dial-timeout=10s", "--command-timeout=10s", at=member,
               check=False)
    eventually("the deletion", lambda: "leaving" not in single.ctl("user", "list").stdout)
    assert "has been revoked" in single.member("x", token).fails()
    wait_until_rejected(files, member)


@pytest.mark.release
def test_a_rolling_upgrade_ends_only_the_access_of_deleted_users(tmp_path):
    long = "long:" + "x" * 80
    with ManagedCluster(0, flags=["--bcrypt-cost=4"]) as cluster:
        run_release(cluster.member("a")).start()
        for name in "bc":
            run_release(cluster.member(name, cluster.invite())).start()
        for name in ("plain", "gone", "again", "late", "mixed"):
            add_user(cluster, name, is_root=True)
        for user in (long, "empty:"):
            cluster.ctl("user", "add", user)
            cluster.ctl("user", "grant-role", user.split(":")[0], "root")
        files = {name: issue(cluster, name, tmp_path / name)
                 for name in ("plain", "empty", "gone", "again", "late", "mixed")}
        for name in ("gone", "again"):
            cluster.ctl("user", "delete", name)
        add_user(cluster, "again", is_root=True)
        token = cluster.invite()

        for member in cluster.members:
            member.stop()
            del member.command
            member.start()
            for each in cluster.members:
                for flags in (files["plain"].flags, files["empty"].flags, files["again"].flags, [f"--user={long}"]):
                    cluster.eventually(*flags, "put", "key", "v", at=each)
            if member.name == "a":
                cluster.ctl("user", "delete", "mixed", at=member)
                wait_until_rejected(files["mixed"], *cluster.members)
                cluster.ctl("user", "delete", "late", at=cluster.members[1])
                cluster.ctl("user", "add", "late", "--no-password", at=member)
                wait_until_rejected(files["late"], *cluster.members)
        wait_until_rejected(files["gone"], *cluster.members)
        assert "authentication failed" in cluster.ctl("--user=empty:", "get", "key", check=False).stderr
        cluster.member("d", token).start()


def run(cluster: ManagedCluster, *command: str) -> subprocess.CompletedProcess:
    return subprocess.run(command, capture_output=True, text=True, env=environment(cluster.home),
                          timeout=START_SECONDS, check=False)


def remove(cluster: ManagedCluster, member: ManagedMember, via: ManagedMember) -> None:
    def is_removed() -> bool:
        cluster.ctl("member", "remove", member.name, at=via, check=False)
        return member.name not in dict(cluster.roles(at=via))
    eventually("the removal", is_removed, pause=0.5)


def assert_has_no_keys(cluster: ManagedCluster, member: ManagedMember, secrets: list[bytes], file: pathlib.Path) -> None:
    assert member.process.wait(START_SECONDS) == 0, member.log()
    assert files_with([*secrets, b"PRIVATE KEY"], member.data) == [], member.log()
    refused = run(cluster, program("martlet"), "admin-config", f"--data-dir={member.data}", f"--admin-config={file}")
    assert refused.returncode == 1 and "was removed" in refused.stderr and not file.exists()
    for command in (member.command(), member.plain_command()):
        again = run(cluster, *command)
        assert again.returncode == 0 and "permanently removed" in again.stderr, again.stderr
    assert files_with([b"PRIVATE KEY"], member.data) == []


def test_removed_members_erase_their_keys(tmp_path):
    """One is removed while it is down, and the founder while it runs."""
    with ManagedCluster(2) as cluster:
        a, b = cluster.members
        file = tmp_path / "admin.yaml"
        c = cluster.member("c", cluster.invite(), [f"--admin-config={file}"]).start()
        secrets = authority_secrets(a)
        c.stop()
        assert file.exists() and files_with(secrets, c.data)
        remove(cluster, c, via=b)
        assert_has_no_keys(cluster, c.start(wait=False), secrets, file)

        remove(cluster, a, via=b)
        assert_has_no_keys(cluster, a, secrets, file)
        # The operator keeps the default file of martletctl.
        cluster.eventually("put", "key", "v", at=b)
        cluster.join("d")


def test_a_mistaken_recovery_erases_no_keys():
    with ManagedCluster(3) as cluster:
        a, b, c = cluster.members
        secrets = authority_secrets(a)
        for member in cluster.members:
            member.stop()
        assert run(cluster, program("martletutl"), "recover", f"--data-dir={a.data}", "--yes").returncode == 0
        a.start()
        for member in (b, c):
            assert member.start(wait=False).process.wait(START_SECONDS) == 0
            assert "still has its keys" in member.log() and files_with(secrets, member.data)
        a.stop()
        b.start(wait=False)
        c.start()
        cluster.eventually("put", "key", "v", at=c)
