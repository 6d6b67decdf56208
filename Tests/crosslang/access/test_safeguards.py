"""Members that differ in their safeguards, the successor of a replaced member, and disabled authentication."""

import pathlib
import re
import shlex
import shutil
import subprocess

import pytest
from certificates import Authority
from cluster_load import eventually
from harness import Cluster, Member, free_port
from managed import ManagedCluster, ManagedMember, program
from member_tools import succeed
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.slow


def make_key(path: pathlib.Path) -> pathlib.Path:
    subprocess.run([program("martletutl"), "key", "generate", path], check=True, capture_output=True)
    return path


def restart(member: Member) -> None:
    member.stop()
    member.start()


@pytest.mark.exhaustive
def test_the_printed_join_command_keeps_all_safeguards(tmp_path):
    audit = tmp_path / "audit log"
    flags = [f"--encryption-key-file={make_key(tmp_path / 'key')}", f"--audit-log={audit}", "--audit-reads=*",
             f"--client-crl-file={Authority(tmp_path).revoke()}", f"--backup-url=file://{tmp_path}/backup",
             "--backup-verify-interval=2d"]
    with ManagedCluster(3, flags=flags) as cluster:
        assert "--encryption-key-file=" in cluster.ctl("member", "invite").stderr
        cluster.members.pop().close()
        cluster.flags = []
        advice = eventually("the replacement", lambda: cluster.ctl(
            "member", "replace", "c", at=cluster.members[0])).stderr
        _, _, _, name, token, *printed = shlex.split(re.search("martlet join .*", advice)[0])
        assert sorted(flag.partition("=")[0] for flag in printed) == sorted(
            flag.partition("=")[0] for flag in flags)
        assert f"First copy {tmp_path}/key and {tmp_path}/crl.pem" in advice
        cluster.member(name, token, printed).start()
        Operator(cluster).wait_until_healthy()


@pytest.mark.parametrize(("flag", "summary"), [
    ("encryption-key-file", "stored data is not encrypted at b"),
    pytest.param("audit-log", "requests are not audited at b", marks=pytest.mark.long),
    pytest.param("client-crl-file", "revoked client certificates are accepted at b", marks=pytest.mark.long),
    pytest.param("audit-reads", "the members audit different reads", marks=pytest.mark.long),
])
def test_a_managed_member_that_lacks_a_safeguard(tmp_path, flag, summary):
    value = {"encryption-key-file": make_key(tmp_path / "key"), "audit-log": tmp_path / "audit.log",
             "client-crl-file": Authority(tmp_path).revoke(), "audit-reads": "my secrets/"}[flag]
    common = [f"--audit-log={tmp_path}/audit.log"] if flag == "audit-reads" else []
    with ManagedCluster(1, init_flags=[f"--{flag}={value}"], flags=common) as cluster:
        cluster.ctl("setting", "set", "require-encryption", "false")
        cluster.join("b")
        if flag == "audit-reads":
            assert "my secrets/" not in as_user(cluster, "status", "-w", "json").stdout
        remedy(cluster, summary, {"add this to its saved flags": Step.run,
                                  "Restart b": lambda _: restart(cluster.members[1])})


@pytest.mark.exhaustive
def test_members_with_etcds_flags(tmp_path):
    ca = Authority(tmp_path, days=365)
    own, _ = ca.issue("server", days=365), ca.issue("alice")
    cluster = Cluster("martlet", 2, [f"--cert-file={own[0]}", f"--key-file={own[1]}"])
    for member in cluster.members:
        member.flags.append(f"--listen-client-urls=http://{member.endpoint},https://127.0.0.1:{free_port()}")
    first, second = cluster.members
    first.flags += ["--client-cert-auth", f"--trusted-ca-file={ca.certificate}", f"--client-crl-file={ca.revoke()}"]

    def restart_as_printed(step: Step) -> None:
        flags = shlex.split(step.text.removeprefix("Restart m2 with ").removesuffix("."))
        # On another machine, the same path is another file.
        second.flags += [flag.replace("crl.pem", "copy.pem") for flag in flags]
        shutil.copy(tmp_path / "crl.pem", tmp_path / "copy.pem")
        restart(second)

    def copy_as_printed(step: Step) -> None:
        shutil.copy(*re.match(r"Copy (\S+) from the machine of m1 to (\S+) ", step.text).groups())

    with cluster:
        remedy(cluster, "client certificates are not verified at m2", {"Restart m2": restart_as_printed})
        ca.revoke("alice")
        remedy(cluster, "--client-crl-file of m2 differs from the newest", {"Copy": copy_as_printed})
        done = succeed(first, "member", "add", "m3", "--learner", f"--peer-urls=http://127.0.0.1:{free_port()}")
        assert f"--client-crl-file={tmp_path}/" in done.stderr and "crl" not in done.stdout


@pytest.mark.long
def test_different_retention_periods(tmp_path):
    with ManagedCluster(1, flags=[f"--backup-url=file://{tmp_path}/backup"]) as cluster:
        cluster.member("b", cluster.invite(), ["--backup-retention=30d"]).start()

        def align(_: Step) -> None:
            cluster.members[0].flags.append("--backup-retention=720h")
            restart(cluster.members[0])
        remedy(cluster, "keep the backup for different periods", {"the same --backup-retention": align})


def as_user(cluster: ManagedCluster, *words: str, user: str = "app",
            at: ManagedMember | None = None) -> subprocess.CompletedProcess:
    """Runs martletctl with the certificate of a user, who is created without roles at the first call."""
    if not (cluster.home / f"{user}.pem").exists():
        cluster.ctl("user", "add", user, "--no-password")
        cluster.eventually("user", "certificate", user)
    return cluster.ctl("--cacert=ca.pem", f"--cert={user}.pem", f"--key={user}-key.pem", *words,
                       at=at or cluster.members[0], check=False)


def test_enrollment_requires_root_while_authentication_is_disabled():
    with ManagedCluster(1) as cluster:
        assert "permission denied" in as_user(cluster, "member", "invite", user="admin").stderr
        cluster.ctl("user", "grant-role", "admin", "root")
        cluster.ctl("auth", "disable")
        assert as_user(cluster, "put", "k", "v").returncode == 0
        for command in ("member invite", "user certificate root --output-dir=new", "user grant-role app root",
                        "user add other:pw", "auth enable"):
            done = as_user(cluster, *command.split())
            assert "permission denied" in done.stderr and done.stdout == "", command
        for path, *flags in (["/v2/auth/users/app", "-XPUT", "-d", '{"user": "app", "grant": ["root"]}'],
                             ["/v3/auth/user/grant", "-d", '{"user": "app", "role": "root"}']):
            code = subprocess.run(
                ["curl", "-so", "response", "-w%{http_code}", "--noproxy", "*", "--cacert", "ca.pem", "--cert",
                 "app.pem", "--key", "app-key.pem", "-H", "Content-Type: application/json", *flags,
                 cluster.members[0].endpoint + path], cwd=cluster.home, capture_output=True, text=True,
                check=True).stdout
            assert code in ("401", "403"), path
        assert cluster.invite().startswith("martlet1.")
        assert as_user(cluster, "member", "invite", user="admin").stdout.startswith("martlet1.")
        remedy(cluster, "authentication is disabled", {"Enable it": Step.run})


def test_a_member_without_a_quorum_issues_no_credentials():
    """It cannot know whether the caller is still an administrator."""
    with ManagedCluster(2) as cluster:
        cluster.members[1].kill()
        for command in ("member invite", "user certificate root"):
            done = cluster.ctl("--command-timeout=1s", *command.split(), at=cluster.members[0], check=False)
            assert done.returncode != 0 and done.stdout == "", command
