"""`martletctl certificate renew`: the holder of a certificate renews it."""

import concurrent.futures
import contextlib
import json
import pathlib
import ssl
import subprocess

import managed
import pytest
from cluster_load import eventually
from harness import STEADY, free_port
from managed import ManagedCluster
from support.credentials import Files, add_user, issue, listed, wait_until_rejected
from support.releases import run_release

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def single():
    with ManagedCluster(1) as cluster:
        yield cluster


def run(cluster, files, *arguments, at=None):
    return cluster.ctl(*files.flags, *arguments, at=at or cluster.members[0], check=False)


def renew(cluster, files, *flags, at=None):
    done = run(cluster, files, "certificate", "renew", "-w=json", *flags, at=at)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def new_client(cluster, user, folder, *flags):
    add_user(cluster, user)
    return issue(cluster, user, folder / user, *flags)


def test_a_renewal_changes_only_the_certificate_and_adds_no_record(single, tmp_path):
    files = new_client(single, "app", tmp_path, "--ttl=720h", "--renewable")
    files.certificate.chmod(0o640)
    first = files.copy(tmp_path / "first")
    assert "No renewal is due" in run(single, files, "certificate", "renew").stdout
    assert files.certificate.read_text() == first.certificate.read_text()

    results = [renew(single, files, "--force") for _ in range(3)]
    assert all(each["renewed"] for each in results) and len({each["serial"] for each in results}) == 3
    assert files.key.read_text() == first.key.read_text() and files.certificate.stat().st_mode & 0o777 == 0o640
    assert run(single, files, "put", "load", "v").returncode == 0
    assert "permission denied" in run(single, files, "get", "other").stderr
    assert first.is_accepted(single.members[0])
    [record] = listed(single, "certificate", "--user", "app")
    assert (record["serial"][:16], record["issued_by"]["user"]) == (results[2]["serial"][:16], "root") and record["renewable"]


def test_a_configuration_file_and_a_file_with_the_key_are_renewed(single, tmp_path):
    files, config = new_client(single, "joined", tmp_path), tmp_path / "joined.yaml"
    single.ctl("user", "certificate", "joined", f"--output-config={config}")
    config.write_text(before := config.read_text() + "# A comment\n")
    assert "renewed" in single.ctl(f"--config={config}", "certificate", "renew", "--force").stdout
    assert config.read_text() != before and "# A comment" in config.read_text() and config.stat().st_mode & 0o777 == 0o600
    single.ctl(f"--config={config}", "put", "load", "v")

    files.key.write_text(files.key.read_text() + files.certificate.read_text())
    link = tmp_path / "link.pem"
    link.symlink_to(files.key)
    assert renew(single, Files(files.authority, link, link), "--force")["renewed"] and link.is_symlink()
    assert Files(files.authority, files.key, files.key).is_accepted(single.members[0])


@pytest.mark.parametrize("way", ["serial", "file", "user", "deletion"])
def test_the_end_of_access_includes_all_successors(single, tmp_path, way):
    first = new_client(single, way, tmp_path)
    [record] = listed(single, "certificate", "--user", way)
    copies = [first.copy(tmp_path / str(index)) for index in range(3)]
    renew(single, copies[0], "--force")
    command = {"serial": ["certificate", "revoke", record["serial"], "-y"], "user": ["certificate", "revoke", "--user", way, "-y"],
               "file": ["certificate", "revoke", f"--file={copies[0].certificate}", "-y"], "deletion": ["user", "delete", way]}[way]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for files in copies[1:]:
            pool.submit(run, single, files, "--command-timeout=2s", "certificate", "renew", "--force")
        single.ctl(*command)
    if way == "deletion":
        single.ctl("user", "add", way, "--no-password")
    for files in (first, *copies):
        wait_until_rejected(files, single.members[0])


def test_refusals(single, tmp_path):
    add_user(single, "guest")
    for index, flag in enumerate(["--renewable=false", "--ttl=1h"]):
        final = issue(single, "guest", tmp_path / str(index), flag)
        assert run(single, final, "put", "load", "v").returncode == 0
        assert "without the right to renew" in run(single, final, "certificate", "renew", "--force").stderr
    assert [record["renewable"] for record in listed(single, "certificate", "--user", "guest")] == [False, False]
    assert "--renewable=false" in single.ctl("user", "certificate", "guest", "--renewable", "false", check=False).stderr.split("\n")[1]
    assert "needs --cert and --key" in single.ctl("--config=", "certificate", "renew", at=single.members[0], check=False).stderr
    for flags, text in (([], "can renew"), (["--ttl=1h"], "cannot renew")):
        assert text in single.ctl("user", "certificate", "guest", f"--output-dir={tmp_path}", "--force", *flags).stdout
    files = new_client(single, "mistaken", tmp_path)
    assert "no arguments" in run(single, files, "certificate", "renew", "guest").stderr
    assert "verified server" in run(single, files, "certificate", "renew", "--insecure-skip-tls-verify").stderr

    member = single.members[0]
    cases = [(files.certificate, 200), (issue(single, "mistaken", tmp_path / "other").certificate, 403),
             (issue(single, "root", tmp_path / "root").certificate, 403), (files.authority, 400), (files.key, 400)]
    with contextlib.closing(files.connect(member)) as connection:
        for path, status in cases:
            connection.request("POST", "/v3/martlet/certificates/renew", json.dumps({"certificate": path.read_text(), "force": True}))
            response = connection.getresponse()
            assert (response.status, b"BEGIN" in response.read()) == (status, status == 200), path


def test_a_certificate_that_has_ended_is_named_as_the_cause(single, tmp_path):
    revoked = new_client(single, "ended", tmp_path)
    expired = issue(single, "ended", tmp_path / "expired", "--ttl=1s", "--renewable")
    eventually("the expiry", lambda: "expired at" in run(single, expired, "--command-timeout=1s", "certificate", "renew").stderr)
    single.ctl("certificate", "revoke", f"--file={revoked.certificate}", "--yes")
    wait_until_rejected(revoked, single.members[0])
    stopped, running = f"https://127.0.0.1:{free_port()}", single.members[0].endpoint
    for endpoints in (f"{running},{stopped}", f"{stopped},{running}"):
        done = single.ctl(*revoked.flags, f"--endpoints={endpoints}", "--command-timeout=4s", "certificate", "renew", check=False)
        assert "rejected our certificate" in done.stderr and "if the certificate is revoked" in done.stderr, done.stderr


def test_a_rotation_lists_each_certificate_once_with_the_state_of_its_renewal(tmp_path):
    with ManagedCluster(1) as cluster:
        member, files = cluster.members[0], new_client(cluster, "app", tmp_path)
        new_client(cluster, "guest", tmp_path, "--renewable=false")
        first = files.copy(tmp_path / "first")
        renew(cluster, files, "--force")
        cluster.ctl("authority", "rotate")

        def row(user):
            [line] = [line for line in cluster.ctl("authority", "status").stdout.splitlines() if f" {user} " in line]
            return " ".join(line.split()[3:])

        with contextlib.closing(first.connect(member)) as old, contextlib.closing(files.connect(member)) as new:
            assert old.is_served() and new.is_served()
            assert row("app") == "not yet connected now" and row("guest").startswith("not renewable")
            assert renew(cluster, files)["renewed"]
            assert row("app") == "yes connected now"


def test_a_kill_at_any_rename_and_a_failed_write_leave_working_files(tmp_path):
    library, source = tmp_path / "kill.so", pathlib.Path(__file__).with_name("killed_rename.c")
    subprocess.run(["clang", "-shared", "-fPIC", "-o", library, source], check=True)
    with ManagedCluster(1) as cluster:
        member, first = cluster.members[0], new_client(cluster, "app", tmp_path)
        cluster.ctl("authority", "rotate")
        # The authorities and the certificate take one rename each.
        for point in range(4):
            files = first.copy(tmp_path / str(point))
            done = subprocess.run([managed.program("martletctl"), f"--endpoints={member.endpoint}", "--command-timeout=60s",
                                   *files.flags, "certificate", "renew"],
                                  env={"LD_PRELOAD": str(library), "KILL_POINT": str(point)}, check=False)
            assert done.returncode == -9
            assert run(cluster, files, "put", "load", "v").returncode == 0
            assert renew(cluster, files)["renewed"] == (point < 3)
            assert files.authority.read_text().count("BEGIN") == 2 and not list(files.key.parent.glob("*.part"))

        files = first.copy(tmp_path / "blocked")
        files.authority.with_suffix(".pem.part").mkdir()
        assert f"cannot write {files.authority}" in run(cluster, files, "certificate", "renew").stderr
        assert files.certificate.read_text() == first.certificate.read_text()


@pytest.mark.exhaustive
def test_clients_follow_a_rotation_but_not_one_after_a_theft(tmp_path):
    with ManagedCluster(1, flags=[STEADY]) as cluster:
        replica, files = cluster.join("r", "--read-replica"), new_client(cluster, "app", tmp_path)
        forgotten = files.copy(tmp_path / "forgotten")
        cluster.ctl("authority", "rotate")
        assert eventually("a renewal", lambda: renew(cluster, files, at=replica)["renewed"])
        with contextlib.closing(forgotten.connect(replica)) as connection:
            assert connection.is_served()
            outdated = json.loads(cluster.ctl("authority", "status", "-w=json").stdout)["report"]["outdated"]
        assert [row["certificate"]["user"] for row in outdated].count("app") == 1
        cluster.ctl("authority", "retire", "--yes")
        wait_until_rejected(forgotten, *cluster.members)
        assert not renew(cluster, files)["renewed"]
        assert len(ssl.create_default_context(cafile=files.authority).get_ca_certs()) == 1
        assert run(cluster, files, "put", "load", "v", at=replica).returncode == 0

        cluster.ctl("authority", "rotate", "--retire-now", "--yes")
        wait_until_rejected(files, *cluster.members)


@pytest.mark.release
def test_renewals_begin_when_the_upgrade_is_complete(tmp_path):
    with ManagedCluster(0, flags=[STEADY]) as cluster:
        old = run_release(cluster.member("a")).start()
        earlier, new = new_client(cluster, "app", tmp_path), cluster.join("b")
        files = issue(cluster, "app", tmp_path / "new", f"--endpoints={new.endpoint}")
        for member in (old, new):
            assert "Martlet 0.8.0" in run(cluster, files, "certificate", "renew", "--force", at=member).stderr
        assert not renew(cluster, files, at=new)["renewed"]
        final = cluster.ctl("user", "certificate", "app", "--renewable", at=old, check=False)
        assert "Martlet 0.8.0" in final.stderr and not (cluster.home / "app.pem").exists()
        old.stop()
        del old.command
        old.start()
        eventually("a renewal", lambda: renew(cluster, files, "--force")["renewed"])
        assert files.is_accepted(old) and files.is_accepted(new)
        assert "user certificate --renewable" in run(cluster, earlier, "certificate", "renew", "--force").stderr
