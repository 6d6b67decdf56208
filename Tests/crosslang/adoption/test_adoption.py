"""`martlet adopt` converts a cluster with etcd's flags, while its clients write."""

import json
import os
import subprocess

import pytest
from cluster_load import eventually
from harness import STEADY, etcd_program, martlet_binary
from managed import program
from support.adoption import OldCluster, Writers
from support.credentials import add_user, authority_secrets, files_with, issue, wait_until_rejected

pytestmark = pytest.mark.slow


def identities(listing: subprocess.CompletedProcess) -> tuple:
    response = json.loads(listing.stdout)
    return response["header"]["cluster_id"], sorted((row["ID"], row["name"]) for row in response["members"])


@pytest.mark.exhaustive
@pytest.mark.parametrize("security", ["plain", "own"])
def test_clients_write_throughout(security, tmp_path):
    with OldCluster(security, flags=(STEADY,)) as cluster:
        a, b, c = members = cluster.old
        before = identities(cluster.old_ctl("member", "list", "-w=json"))
        old_files = cluster.old_files("app") if security == "own" else None
        if old_files:
            for command in ("user add root --no-password", "user grant-role root root", "user add app --no-password",
                            "role add app", "role grant-permission app readwrite load --prefix",
                            "user grant-role app app", "auth enable"):
                cluster.old_ctl(*command.split())
        with Writers(members, "load/old", lambda member: Writers.channel(member.old_port, old_files)) as old:
            a.adopt()
            with old.avoiding(a):
                a.restart()
            for count, member in ((1, b), (2, c)):
                # Also through a member that has not been adopted.
                commands = cluster.wait_for_note(f"{count} of 3 members are adopted, and the old access is open",
                                                 lambda *arguments: cluster.old_ctl(*arguments, at=c))
                assert commands[0] == "martletctl member invite"
                waiting = [other for other in (b, c) if f"adopt TOKEN --data-dir {other.data}" in commands[1]]
                assert len(waiting) == 1 and waiting[0].stage is None, commands
                member.adopt(cluster.invite())
                with old.avoiding(member):
                    member.restart()
            if not old_files:
                add_user(cluster, "app")
            files = issue(cluster, "app", tmp_path)
            new = Writers(members, "load/new", lambda member: Writers.channel(member.port, files))
            with new, new.avoiding(b), old.avoiding(b):
                # The flags have been saved.
                b.restart(b.plain_command())
        assert c.answers_plainly(c.peer_port) == c.answers_plainly(c.old_port) == (security == "plain")
        with new:
            for member in (b, a, c):
                if member is c:
                    commands = cluster.wait_for_note("the old access is still open at c",
                                                     lambda *arguments: cluster.ctl(*arguments, at=b))
                    assert commands == [f"martlet adopt --finish --data-dir {c.data}"]
                member.adopt("--finish")
                with new.avoiding(member):
                    member.restart()
        cluster.wait_until_managed()

        listing = cluster.ctl("member", "list", "-w=json")
        assert identities(listing) == before
        urls = sorted((row["name"], row["peerURLs"], row["clientURLs"]) for row in json.loads(listing.stdout)["members"])
        assert urls == [(member.name, [member.peer_url], [member.endpoint]) for member in members]
        assert set(cluster.ctl("get", "load/", "--prefix", "--keys-only").stdout.split()) == {*old.written, *new.written}
        assert "true" in cluster.ctl("auth", "status").stdout
        old_peer = cluster.old_files("peer", cluster.peer_authority) if old_files else None
        for member in members:
            assert not any(map(member.answers_plainly, (member.old_port, member.port, member.peer_port)))
            if old_files:
                assert not old_files.is_accepted(member) and not old_peer.is_accepted(member, member.peer_port)
                with pytest.raises(ConnectionRefusedError):
                    old_files.connect(member, member.old_port)
        assert not files_with(authority_secrets(a), *(member.data / "member" for member in members))

        if security == "plain":
            cluster.join("d")
            cluster.ctl("certificate", "revoke", "--user=app", "--yes")
            wait_until_rejected(files, *members)
            cluster.ctl("authority", "rotate")
            eventually("the rotation", lambda: all(
                (member.data / "tls/peer-ca.pem").read_text().count("BEGIN") == 2 for member in cluster.members))


def test_a_revoked_certificate_is_rejected_at_every_stage(tmp_path):
    cluster = OldCluster("own", size=1)
    member, thief = cluster.old[0], cluster.old_files("thief")
    revocations = cluster.authority.revoke("thief")
    member.flags.append(f"--client-crl-file={revocations}")
    with cluster:
        for arguments in ([], ["--finish"]):
            assert not thief.is_accepted(member, member.old_port)
            member.adopt(*arguments)
            member.restart()
            assert not thief.is_accepted(member)
        # The list is no ignored flag, and the saved flags do not depend on its file.
        member.stop()
        os.unlink(revocations)
        assert "crl" in member.fails()
        member.start(command=member.plain_command())


def test_self_signed_certificates_and_passwords():
    with OldCluster("auto") as cluster:
        a, b, c = cluster.old
        for command in ("user add root:secret", "user grant-role root root", "auth enable"):
            cluster.old_ctl(*command.split())
        cluster.old_flags.append("--user=root:secret")
        assert "need another port" in a.fails(command=[martlet_binary(), "adopt", f"--data-dir={a.data}"])
        for member in cluster.old:
            member.adopt(*([cluster.invite()] if member is not a else []))
            member.restart()
            for other in cluster.old:
                eventually("a write", lambda other=other: cluster.old_ctl("put", "key", "old", at=other))
        assert "requires a client certificate" in cluster.ctl(
            "--config=", "--insecure-skip-tls-verify", "get", "key", at=a, check=False).stderr
        for member in (c, b, a):
            member.adopt("--finish")
            member.restart()
        cluster.wait_until_managed()
        assert cluster.ctl("--user=root:secret", "get", "key", "--print-value-only").stdout == "old\n"


@pytest.mark.etcd
def test_single_member_from_etcd_keeps_its_other_settings(tmp_path):
    """With variables and a relative path, as a service may have them."""
    cluster = OldCluster(size=1)
    member = cluster.old[0]
    member.program = etcd_program("etcd")
    with cluster:
        cluster.old_ctl("put", "key", "from etcd")
        before = identities(cluster.old_ctl("member", "list", "-w=json"))
        member.stop()
        assert "Start Martlet on it first" in member.adopt_fails()
        subprocess.run([program("martletutl"), "key", "generate", tmp_path / "member.key"], check=True)
        flags = [*member.command()[1:], "--encryption-key-file=member.key", "--auto-compaction-retention=5h",
                 f"--backup-url=file://{tmp_path}/backup", "--quota-backend-bytes=123456789"]
        pairs = (flag[2:].partition("=") for flag in flags)
        variables = [f"ETCD_{name.upper().replace('-', '_')}={value}" for name, _, value in pairs]
        service = ["env", f"--chdir={tmp_path}", *variables, martlet_binary()]
        member.start(command=service)
        member.adopt()
        member.stop()
        assert "its usual flags" in member.fails(command=member.plain_command())
        member.start(command=service)
        eventually("the saved stage", lambda: member.stage == "started")
        member.adopt("--finish")
        member.restart(service)
        assert "ignored because the member is managed" in member.whole_log()
        member.restart(member.plain_command())
        assert identities(cluster.ctl("member", "list", "-w=json")) == before
        assert cluster.ctl("get", "key", "--print-value-only").stdout == "from etcd\n"
        assert not member.answers_plainly(member.port)
        saved = (member.data / "settings").read_text().splitlines()
        assert {f"--encryption-key-file={tmp_path}/member.key", *flags[-3:], "--auto-compaction-mode=periodic"} <= {*saved}
        assert not [line for line in saved if "http://" in line]
