"""`martletctl authority rotate` and `retire`, under load, after a theft and with killed members."""

import pathlib
import shutil
import subprocess
import threading

import managed
import pytest
from cluster_load import eventually
from harness import STEADY, martlet_binary
from managed import ManagedCluster, ManagedMember
from support.credentials import (
    Files,
    SteadyClient,
    add_user,
    authority_secrets,
    files_with,
    issue,
    listed,
    wait_until_rejected,
)
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow


def peer_files(data: pathlib.Path) -> Files:
    return Files(data / "tls/peer-ca.pem", data / "tls/peer.pem", data / "tls/peer-key.pem")


def is_locked_out(config: pathlib.Path, member: ManagedMember) -> bool:
    done = subprocess.run(
        [managed.program("martletctl"), f"--config={config}", f"--endpoints={member.endpoint}",
         "--insecure-skip-tls-verify", "--command-timeout=1s", "get", "k"], capture_output=True, text=True, check=False)
    return done.returncode != 0 and "certificate" in done.stderr


@pytest.mark.exhaustive
def test_an_administrator_leaves(tmp_path):
    with ManagedCluster(3, flags=[STEADY]) as cluster:
        a, replica = cluster.members[0], cluster.join("r", "--read-replica")
        members = list(cluster.members)
        add_user(cluster, "app")
        add_user(cluster, "alice", is_root=True)
        old, alice = issue(cluster, "app", tmp_path / "old"), issue(cluster, "alice", tmp_path / "alice")
        # Everything that she could have copied.
        stolen, config, minted = tmp_path / "stolen", tmp_path / "config.yaml", tmp_path / "minted.yaml"
        shutil.copytree(a.data / "tls", stolen / "tls")
        shutil.copy(cluster.admin_config, config)
        subprocess.run([martlet_binary(), "admin-config", f"--data-dir={a.data}", f"--admin-config={minted}"],
                       check=True)
        token, secrets = cluster.invite(), authority_secrets(a)
        assert not files_with(secrets, replica.data) and files_with(secrets, a.data / "tls")
        assert peer_files(stolen).is_accepted(a, a.peer_port) and not is_locked_out(minted, a)

        with SteadyClient(members, old):
            cluster.ctl("certificate", "revoke", "--user", "alice", "--yes")
            wait_until_rejected(alice, *members)
            assert " app " in cluster.ctl("authority", "rotate").stdout
            new = issue(cluster, "app", tmp_path / "new")
            assert "connected now" in cluster.ctl("authority", "status").stdout
            assert "still used by app" in cluster.ctl("status").stdout
            refused = cluster.ctl("authority", "retire", check=False)
            assert "will stop working" in refused.stderr and "--yes" in refused.stderr
            assert "previous rotation" in cluster.ctl("authority", "rotate", check=False).stderr
        with SteadyClient(members, new):
            cluster.ctl("authority", "retire", "--yes")

        for member in members:
            assert not old.is_accepted(member) and not peer_files(stolen).is_accepted(member, member.peer_port)
            assert peer_files(member.data).key.read_bytes() != peer_files(stolen).key.read_bytes()
            assert not files_with(secrets, member.data)
        assert is_locked_out(config, a) and is_locked_out(minted, a)
        assert "another cluster" in cluster.member("x", token).fails()
        assert not files_with(authority_secrets(a), replica.data, a.data / "member")
        assert cluster.ctl("authority", "certificate").stdout == (a.data / "tls/client-ca.pem").read_text()
        assert {row["generation"] for row in listed(cluster, "certificate")} == {2}
        cluster.members = members
        cluster.join("d")
        assert not Operator(cluster).wait_until_healthy()["problems"]


@pytest.mark.lengthy
def test_a_theft_while_a_member_is_down(tmp_path):
    with ManagedCluster(3) as cluster:
        a, b, c = cluster.members
        add_user(cluster, "bob", is_root=True)
        bob = issue(cluster, "bob", tmp_path / "bob")
        thief = bob.copy(tmp_path / "thief")
        cluster.ctl("authority", "recovery-key", "recovery.key")
        c.kill()
        cluster.eventually("put", "k", "v", at=a)
        done = cluster.ctl(*bob.flags, "authority", "rotate", "--retire-now", "--yes", at=a)
        assert "left behind" in done.stdout and "recovery key was discarded" in done.stdout
        wait_until_rejected(thief, a, b)
        assert cluster.ctl(*bob.flags, "get", "k", at=b).stdout == "k\nv\n"
        assert bob.authority.read_text().count("BEGIN") == 1
        cluster.eventually("get", "k", at=a)

        def copy_file(_: Step) -> None:
            shutil.copy(b.data / "tls/authorities", c.data / "tls")
            c.start()
        remedy(cluster, "c has missed the rotation", {"copy the file tls/authorities": copy_file})
        assert not thief.is_accepted(c) and bob.is_accepted(c)


@pytest.mark.exhaustive
def test_a_rotation_waits_for_a_member_and_survives_kills(tmp_path):
    with ManagedCluster(3) as cluster:
        a, _, c = cluster.members
        add_user(cluster, "app")
        old = issue(cluster, "app", tmp_path / "old")
        c.kill()
        cluster.eventually("put", "k", "v", at=a)
        rotation = threading.Thread(target=lambda: cluster.ctl("authority", "rotate", at=a, check=False))
        rotation.start()
        Operator(cluster).wait_for_problem("the rotation of the authorities waits for c")

        def restart_all() -> None:
            for member in cluster.members:
                member.kill()
            for member in cluster.members:
                member.start(wait=False)
            for member in cluster.members:
                member.wait_until_healthy()
        restart_all()
        eventually("the activation", lambda: "Generation 2:  active" in cluster.ctl("authority", "status").stdout)
        rotation.join()
        restart_all()
        assert all(old.is_accepted(member) for member in cluster.members)
        cluster.eventually("authority", "retire", "--yes")
        # As after a kill between two files, and the loss of the decisive one.
        (a.data / "tls/peer-key.pem").write_bytes((a.data / "tls/server-key.pem").read_bytes())
        (c.data / "tls/authorities").write_bytes(b"damaged")
        restart_all()
        assert not any(old.is_accepted(member) for member in cluster.members)
        Operator(cluster).wait_until_healthy()


@pytest.mark.exhaustive
def test_a_read_replica_gets_its_certificates_from_a_voter():
    with ManagedCluster(1, init_flags=["--certificate-validity=20s"]) as cluster:
        token = cluster.invite("--read-replica")
        replica = cluster.member("r", token, [f"--admin-config={cluster.home}/unusable"]).start()
        first = (replica.data / "tls/peer.pem").read_text()
        eventually("a renewal", lambda: (replica.data / "tls/peer.pem").read_text() != first, 60)
        replica.kill()
        (replica.data / "tls/server-key.pem").unlink()
        replica.start()
        cluster.eventually("put", "k", "v", at=replica)
        assert not list(replica.data.glob("tls/*-ca-key.pem"))
        refused = subprocess.run([martlet_binary(), "admin-config", f"--data-dir={replica.data}",
                                  f"--admin-config={cluster.home}/other"], capture_output=True, text=True, check=False)
        assert refused.returncode == 1 and "use a voter" in refused.stderr
