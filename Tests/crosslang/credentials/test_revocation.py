"""The lists of certificates and join tokens in a managed cluster, and their revocation."""

import contextlib
import json
import subprocess

import managed
import pytest
from cluster_load import eventually
from harness import STEADY, Member, martlet_binary
from managed import ManagedCluster
from member_tools import martletctl
from support.credentials import SteadyClient, add_user, issue, listed, wait_until_rejected
from support.status import Operator

pytestmark = pytest.mark.slow



@pytest.fixture(scope="module")
def single():
    with ManagedCluster(1) as cluster:
        yield cluster


@pytest.mark.exhaustive
def test_a_revocation_closes_connections_and_watches_at_every_member(tmp_path):
    with ManagedCluster(3, flags=[STEADY]) as cluster, contextlib.ExitStack() as stack:
        cluster.join("r", "--read-replica")
        add_user(cluster, "app")
        lost, kept = (issue(cluster, "app", tmp_path / name) for name in ("lost", "kept"))
        connections = [stack.enter_context(contextlib.closing(lost.connect(each))) for each in cluster.members]
        watch = stack.enter_context(subprocess.Popen(
            [managed.program("martletctl"), f"--endpoints={cluster.members[3].endpoint}", *lost.flags, "watch",
             "load/", "--prefix", "--rev=1"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        stack.callback(watch.kill)
        cluster.ctl("put", "load/before", "v")
        assert [watch.stdout.readline().strip() for _ in range(3)] == ["PUT", "load/before", "v"]
        first, second = listed(cluster, "certificate", "--user", "app")
        assert (first["state"], first["issued_by"]["user"], first["generation"]) == ("valid", "root", 1)

        with SteadyClient(cluster.members, kept):
            assert all(each.is_served() for each in connections)
            assert first["serial"][:16] in cluster.ctl("certificate", "revoke", first["serial"][:8], "--yes").stdout
            eventually("closed connections", lambda: not any(each.is_served() for each in connections))
            wait_until_rejected(lost, *cluster.members)
            cluster.ctl("put", "load/secret", "v")
        watch.kill()
        assert "secret" not in watch.stdout.read()
        states = {row["serial"]: row["state"] for row in listed(cluster, "certificate", "--user", "app")}
        assert states == {first["serial"]: "revoked", second["serial"]: "valid"}

        for member in cluster.members[2:]:
            member.kill()
            member.start()
            assert not lost.is_accepted(member) and kept.is_accepted(member)


@pytest.mark.exhaustive
def test_revoking_an_administrator_revokes_its_tokens_and_lists_its_certificates(single, tmp_path):
    add_user(single, "alice", is_root=True)
    add_user(single, "job")
    config = f"--config={tmp_path}/alice.yaml"
    single.ctl("user", "certificate", "alice", f"--output-config={tmp_path}/alice.yaml")
    token, other = single.ctl(config, "member", "invite").stdout.strip(), single.invite()
    derived = issue(single, "job", tmp_path / "job", config)

    result = json.loads(single.ctl("certificate", "revoke", "--user", "alice", "--yes", "-w=json").stdout)
    assert [row["user"] for row in result["certificates"]] == ["alice"]
    assert [row["issued_by"]["user"] for row in result["tokens"]] == ["alice"]
    assert [row["user"] for row in result["derived_certificates"]] == ["job"]
    assert "has been revoked" in single.member("x", token).fails()
    assert derived.is_accepted(single.members[0])
    assert issue(single, "alice", tmp_path / "again").is_accepted(single.members[0])

    [valid] = [row for row in listed(single, "token") if row["state"] == "valid"]
    single.ctl("token", "revoke", valid["id"], "--yes")
    assert "has been revoked" in single.member("y", other).fails()
    tokens = [single.invite(), single.invite("--read-replica")]
    assert len(json.loads(single.ctl("token", "revoke", "--all", "-y", "-w=json").stdout)["tokens"]) == 2
    assert all("has been revoked" in single.member("z", each).fails() for each in tokens)


def test_the_question_and_mistakes(single, tmp_path):
    add_user(single, "asked")
    files, operator = issue(single, "asked", tmp_path), Operator(single.members[0])
    command = f"martletctl certificate revoke --file {files.certificate}"
    assert "use --yes" in operator.run(command).stderr
    declined = operator.run(command, typed="n\n")
    assert declined.returncode == 1 and "asked" in declined.stderr and files.is_accepted(single.members[0])
    for arguments, message in [
            (["certificate", "revoke"], "needs one of"), (["certificate", "revoke", "--user="], "needs one of"),
            (["certificate", "revoke", "abc"], "at least 8"), (["certificate", "revoke", "0" * 8], "no recorded"),
            (["certificate", "revoke", f"--file={files.key}"], "contains no certificate"),
            (["certificate", "revoke", f"--file={files.authority}"], "not a client's certificate"),
            (["certificate", "revoke", "--user=alcie"], "no user and no recorded certificate"),
            (["token", "revoke", "1"], "no token has this ID"), (["token", "revoke", "x"], "takes the ID"),
            (["token", "revoke", "1", "--all"], "either")]:
        done = single.ctl(*arguments, "--yes", check=False)
        assert done.returncode != 0 and message in done.stderr, (arguments, done.stderr)
    for arguments in (["certificate", "list"], ["token", "list"], ["token", "revoke", "--all", "-y"],
                      ["authority", "status"], ["authority", "rotate"], ["authority", "recovery-key", "--remove"]):
        assert "permission denied" in single.ctl(*files.flags, *arguments, at=single.members[0], check=False).stderr
    assert operator.run(command, typed="y\n").returncode == 0
    wait_until_rejected(files, single.members[0])


def test_a_cluster_with_etcds_flags_has_no_credentials():
    with Member("martlet") as member:
        assert "martlet init" in martletctl(member, "certificate", "list", check=False).stderr


def test_a_member_replaces_its_revoked_administrators_file(tmp_path):
    with ManagedCluster(1) as cluster:
        copy, unused = tmp_path / "copy.yaml", tmp_path / "unused.yaml"
        copy.write_text(cluster.admin_config.read_text())
        offline = [martlet_binary(), "admin-config", f"--data-dir={cluster.members[0].data}",
                   f"--admin-config={unused}"]
        subprocess.run(offline, check=True)
        assert "Your own certificate is revoked" in cluster.ctl("certificate", "revoke", "--user", "root", "-y").stdout
        eventually("a new certificate", lambda: cluster.admin_config.read_text() != copy.read_text())
        cluster.eventually("put", "k", "v")
        for path in (copy, unused):
            refused = subprocess.run([managed.program("martletctl"), f"--config={path}", "--command-timeout=1s",
                                      "get", "k"], capture_output=True, text=True, check=False)
            assert refused.returncode != 0 and not refused.stdout
        subprocess.run(offline, check=True)
        assert cluster.ctl(f"--config={unused}", "get", "k").stdout == "k\nv\n"
