"""The console's pages Backup, Settings, Certificates and Limits."""

import contextlib
import json

import pytest
from backups import wait_for_backup
from harness import STEADY, Member, etcdctl
from managed import ManagedCluster
from support import pages
from support.credentials import add_user, issue, listed
from support.pages import MARKUP, check, opened, refresh_until, rows, shown_time, visit

pytestmark = [pytest.mark.tools, pytest.mark.exhaustive]

browser = pages.browser
NOT_ROOT = "are not available: the console's user does not have the root role."


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    return tmp_path_factory.mktemp("backup")


@pytest.fixture(scope="module")
def cluster(target):
    """Of two members, of which b has a quota of its own."""
    with ManagedCluster(1, flags=[STEADY, f"--setting-dirs={target}"]) as running:
        running.member("b", running.invite(), ["--quota-backend-bytes=3000000000"]).start()
        add_user(running, "alice", is_root=True)
        add_user(running, "app")
        yield running


@pytest.fixture(scope="module")
def alice(cluster, tmp_path_factory):
    return issue(cluster, "alice", tmp_path_factory.mktemp("alice"))


@pytest.fixture(scope="module")
def page(browser, cluster, alice):
    with opened(browser, f"--endpoints={cluster.members[0].endpoint}", *alice.flags, height=1100) as tab:
        yield tab


@pytest.mark.exhaustive
def test_the_backup_and_its_last_verification(cluster, page, target):
    visit(page, "Backup")
    refresh_until(page, "The cluster has no continuous backup")
    cluster.ctl("put", "load", "v")
    cluster.ctl("setting", "set", "backup-url", f"file://{target}")

    def agrees_with_status() -> bool:
        backup = json.loads(cluster.ctl("status", "-w=json", check=False).stdout).get("backup", {})
        verified, text = backup.get("verified"), page.text()
        return bool(verified) and f"target\n{backup['url']}" in text \
            and f"verified up to\nrevision {verified['revision']}, the state at {shown_time(verified['time'])}" in text

    refresh_until(page, "restorable", "verified at", "earliest restore point\nrevision", "not uploading", condition=agrees_with_status)
    page.see("not included, so clients need new certificates", "#upload")
    assert sorted(row[1] for row in rows(page, "#targets")) == ["not uploading", "uploading"]
    check(page, "backup")
    cluster.ctl("setting", "unset", "backup-url")


@pytest.mark.exhaustive
def test_a_standby(browser, tmp_path):
    url = f"file://{tmp_path}"
    with Member("martlet", [f"--backup-url={url}"]) as primary:
        etcdctl(primary, "put", "key", "value")
        wait_for_backup(primary, tmp_path)
        with Member("martlet", [f"--standby-of={url}"]) as standby, opened(browser, f"--endpoints={standby.endpoint}") as page:
            visit(page, "Backup")
            refresh_until(page, "This endpoint is a standby", "applied up to\nrevision 2", url)
            check(page, "backup-standby")


def test_a_backup_that_fails_is_not_called_restorable(browser, tmp_path):
    target, file = tmp_path / "backup", tmp_path / "file"
    (tmp_path / "objects").mkdir()
    target.symlink_to("objects")
    file.touch()
    with Member("martlet", [f"--backup-url=file://{target}", "--backup-verify-interval=1s"]) as member, \
            opened(browser, f"--endpoints={member.endpoint}") as page:
        visit(page, "Backup")
        refresh_until(page, "restorable")
        file.replace(target)
        etcdctl(member, "put", "key", "value")
        refresh_until(page, "the backup fails", "failing")
        assert "restorable" not in page.run("document.querySelector('#verification').innerText")
        check(page, "backup-failing")


def test_settings_with_each_members_value_and_source(cluster, page, tmp_path):
    # Outside the directories that the members allow.
    cluster.ctl("setting", "set", "--force", "backup-url", f"file://{tmp_path}")
    cluster.ctl("setting", "set", "quota-backend-bytes", "4000000000")
    cluster.ctl("setting", "set", "audit-reads", MARKUP)
    visit(page, "Settings")
    refresh_until(page, "4000000000 (3.7 GiB) cluster setting on a", "3000000000 (2.8 GiB) own flag overrides the setting on b")
    table = {row[0]: row[1:] for row in rows(page, ".report")}
    stored = table["quota-backend-bytes"][0]
    assert stored.startswith("4000000000 (3.7 GiB) set 20") and stored.endswith("by root")
    assert table["audit-reads"][0].startswith(MARKUP)
    assert table["require-encryption"] == ["not set", "false default on a, b"]
    assert "The setting is not in effect: " in table["backup-url"][1]
    check(page, "settings")
    visit(page, "Backup")
    page.see("the setting backup-url is not in effect at", ".problems")
    assert "quota" not in page.run("document.querySelector('main').innerText")
    check(page, "backup-unusable")
    for name in ("quota-backend-bytes", "audit-reads", "backup-url"):
        cluster.ctl("setting", "unset", name)


def test_limits_with_their_use(cluster, page):
    visit(page, "Limits")
    page.see("No limits are set.")
    cluster.ctl("limit", "set", "--prefix", MARKUP, "--keys=2")
    cluster.ctl("limit", "set", "--prefix", "shop/", "--bytes=10MB")
    cluster.ctl("limit", "set", "--user", "app", "--rate=500", "--watches=10", "--read-rate=1MiB")
    results = [cluster.ctl("put", f"{MARKUP}{number}", "v", check=False).returncode for number in range(3)]
    assert results == [0, 0, 1]
    expected = [[MARKUP, "26 B, unlimited", "2 of 2100%", "", "1"], ["shop/", "0 B of 10 MB0%", "0, unlimited", "0 B", "0"]]
    refresh_until(page, condition=lambda: rows(page, "#prefix-limits") == expected)
    assert rows(page, "#user-limits") == [["app", "0 of 5000%", "0 of 100%", "0 B of 1.0 MiB0%", "0 B, unlimited", "0, unlimited", "0"]]
    check(page, "limits")


@pytest.mark.exhaustive
def test_a_user_without_the_root_role(browser, cluster, tmp_path):
    flags = issue(cluster, "app", tmp_path).flags
    with opened(browser, f"--endpoints={cluster.members[0].endpoint}", *flags, width=390, is_dark=True) as page:
        page.see("Only the keys that the console's user may read are shown.")
        tabs = "[...document.querySelectorAll('nav a')].filter((tab) => tab.checkVisibility()).map((tab) => tab.textContent).join()"
        page.wait(f"{tabs} === 'Keys,Watch,Members,Leases,Users,Backup,Limits'")
        page.click("nav a", "Members")
        page.wait("document.querySelector('#snapshot')?.checkVisibility() === false")
        page.run("location.hash = '#/certificates/'")
        page.see(NOT_ROOT, ".unavailable")
        assert "alice" not in page.text()
        check(page, "certificates-not-root-phone")
        visit(page, "Backup")
        refresh_until(page, "The cluster has no continuous backup")


def test_certificates_tokens_and_a_rotation(cluster, page, alice, tmp_path):
    cluster.ctl("user", "add", MARKUP, "--no-password")
    issue(cluster, MARKUP, tmp_path / "markup")
    cluster.ctl("user", "add", "batch", "--no-password")
    issue(cluster, "batch", tmp_path / "short", "--ttl=48h")
    cluster.ctl(*alice.flags, "certificate", "revoke", "--user", MARKUP, "--yes", at=cluster.members[0])
    cluster.invite()
    cluster.ctl("token", "revoke", "--all", "--yes")
    secret = cluster.invite("--read-replica")
    (record,) = listed(cluster, "certificate", "--user", MARKUP)

    page.press("9")
    page.see("There is no recovery key", "#authorities")
    (row,) = (row for row in rows(page, "#certificates") if row[0] == MARKUP)
    assert row[1:] == [record["serial"][:16], "1",
                       f"{shown_time(record['issued'])} by root with {record['issued_by']['serial'][:16]}",
                       shown_time(record["expires"]), f"revoked by alice {shown_time(record['revoked'])}"]
    tokens = [(row[1], " ".join(row[4].split()[:3])) for row in rows(page, "#tokens")]
    assert tokens == [("read replica", "valid"), ("voter", "revoked by root"), ("voter", "used by b")]
    refresh_until(page, condition=lambda: {row[0] for row in rows(page, "#member-certificates")} == {"a", "b"})
    assert secret not in page.text() and not page.run("!!document.querySelector('#outdated')")
    page.type("input[name=filter]", "ALICE")
    assert [row[0] for row in rows(page, "#certificates")] == ["alice"]
    page.type("input[name=filter]", "")

    successor = alice.copy(tmp_path / "successor")
    cluster.ctl(*successor.flags, "certificate", "renew", "--force", at=cluster.members[0])
    with contextlib.closing(successor.connect(cluster.members[0])) as connection:
        cluster.ctl("authority", "rotate", f"--recovery-key-file={tmp_path / 'recovery.key'}")
        assert connection.is_served()
        refresh_until(page, "trusted until it is retired", "connected now", "encrypted for the recovery key")
    assert [row[0] for row in rows(page, "#outdated")].count("alice") == 1
    assert [(row[0], row[2]) for row in rows(page, "#authorities")] == [("2", "active"), ("1", "trusted until it is retired")]
    outdated = {row[0]: row[3] for row in rows(page, "#outdated")}
    assert outdated["alice"] == "connected now" and "batch" in outdated and MARKUP not in outdated
    assert any(row[0] == "batch" and row[5] == "valid" for row in rows(page, "#certificates"))
    check(page, "certificates")
    page.call("Emulation.setDeviceMetricsOverride", width=390, height=1100, deviceScaleFactor=1, mobile=True)
    for title in ("Certificates", "Settings", "Limits"):
        visit(page, title)
        check(page, f"{title.lower()}-phone")


def test_a_cluster_with_etcds_flags(browser, martlet):
    with opened(browser, f"--endpoints={martlet.endpoint}") as page:
        visit(page, "Certificates")
        page.see("are not available: this member was not created by martlet init or martlet join", ".unavailable")
        check(page, "certificates-unmanaged")
        visit(page, "Settings")
        page.see("quota-backend-bytes")


@pytest.mark.exhaustive
def test_etcd(browser, etcd):
    with opened(browser, f"--endpoints={etcd.endpoint}") as page:
        for title in ("Settings", "Certificates", "Limits", "Backup"):
            visit(page, title)
            page.see("a member that runs Martlet, and this endpoint is etcd", ".unavailable")
        check(page, "backup-etcd")
