"""`member/snap/db` links to the store: scripts find the data, their copies hold it, and etcd does not start on it."""

import os
import shutil
import subprocess

import pytest
import stores
from cluster_load import eventually
from harness import START_SECONDS, Member, etcd_program, etcdctl
from member_tools import wait_for_log
from support.etcd_recovery import data_of
from support.hung_disk import HungDisk, build_library
from support.settings import make_key
from support.status import Operator
from support.unlinted import refusal

pytestmark = pytest.mark.slow

QUICK = ["--heartbeat-interval=20", "--election-timeout=200"]


def link(member):
    return data_of(member) / "member/snap/db"


def is_linked(member: Member) -> bool:
    return not link(member).is_symlink() and link(member).samefile(data_of(member) / "member/db/store.mdb")


def run(member: Member, script: str) -> None:
    subprocess.run(["sh", "-c", script], cwd=data_of(member) / "member", check=True)


def value(member):
    return etcdctl(member, "get", "k", "--print-value-only").stdout.strip()


def stopped_member(folder, *flags, etcd=None):
    """Has the key `k`. With `etcd`, it has taken over from that release, whose whole log is still there."""
    if etcd:
        with Member("etcd", QUICK, str(folder), release=etcd) as member:
            etcdctl(member, "put", "k", "stale")
            member.stop()
    with Member("martlet", list(flags), str(folder)) as member:
        etcdctl(member, "put", "k", "current")
        wait_for_log(member, "the cluster is at feature level")
        assert member.stop() == 0
    return member


@pytest.mark.etcd
@pytest.mark.parametrize("release", ["3.4", "3.5"])
@pytest.mark.parametrize("is_taken_over", [False, True])
def test_scripts_find_data_and_etcd_does_not_start(is_taken_over, release, tmp_path):
    member = stopped_member(tmp_path, etcd=release if is_taken_over else None)
    subprocess.run(["test", "-f", link(member)], check=True)
    store = link(member).read_bytes()
    for command in (Member("etcd", QUICK, str(tmp_path), release=release).command(),
                    [etcd_program("etcdutl", "3.5"), "defrag", f"--data-dir={data_of(member)}"]):
        done = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS, check=False)
        assert done.returncode != 0 and "invalid database" in done.stderr, done
    assert link(member).read_bytes() == store
    with member:
        assert value(member) == "current"


@pytest.mark.etcd
def test_a_copy_of_the_file_can_be_restored(tmp_path):
    member = stopped_member(tmp_path, etcd="3.5")
    subprocess.run(["cp", link(member), tmp_path / "copy"], check=True)
    restored = Member("martlet", data_dir=str(tmp_path / "restored"))
    stores.martletutl("snapshot", "restore", tmp_path / "copy", "--skip-hash-check", *stores.founding(restored))
    # HyperShift tests for the file between a restore and the first start.
    assert link(restored).is_file()
    with restored:
        assert value(restored) == "current"


@pytest.mark.parametrize("etcd", [None, "3.5"])
def test_a_copy_of_the_directory_that_followed_the_link(etcd, tmp_path):
    shutil.copytree(data_of(stopped_member(tmp_path, etcd=etcd)), tmp_path / "copy/data")
    with Member("martlet", data_dir=str(tmp_path / "copy")) as member:
        assert value(member) == "current"
        assert is_linked(member) and list(link(member).parent.glob("db.c*")) == []


@pytest.mark.parametrize(("save", "put_back"), [
    ("cp -r snap ../../aside", "cp -r ../../aside/. snap"),
    ("cp -a snap ../../aside", "rm -r snap && mv ../../aside snap"),
    ("tar cf ../../aside snap", "tar xf ../../aside"),
])
@pytest.mark.parametrize("replace", ["cp", "mv"])
def test_a_safety_copy_of_the_folder_holds_the_data(save, put_back, replace, tmp_path):
    with Member("martlet", [], str(tmp_path)) as member:
        stores.save(member, tmp_path / "snapshot")
        # This gives the store a new file.
        etcdctl(member, "defrag")
        assert link(member).samefile(data_of(member) / "member/db/store.mdb")
        etcdctl(member, "put", "k", "current")
        assert member.stop() == 0
        run(member, f"{save} && {replace} ../../snapshot snap/db")
        assert ("was overwritten" if replace == "cp" else "two histories") in refusal(member)
        run(member, put_back)
        assert value(member.start()) == "current" and is_linked(member)


def test_an_older_copy_of_the_folder_is_not_ignored(tmp_path):
    member = stopped_member(tmp_path)
    run(member, "cp -rL snap ../../aside")
    with member:
        etcdctl(member, "put", "k", "later")
        assert member.stop() == 0
        run(member, "rm -r snap && cp -r ../../aside snap")
        assert "move member/snap/db away" in refusal(member)
        link(member).unlink()
        assert value(member.start()) == "later"


@pytest.mark.parametrize("change", [
    "rm -r snap",
    "rm -r db",
    # The link of release 0.4.0.
    "rm LINKED-* && ln -sf ../db/store.mdb snap/new && mv snap/new snap/db",
    # A crash between a defragmentation and the change of the link.
    "cp db/store.mdb db/new && mv db/new db/store.mdb && truncate --size=8192 snap/db",
])
def test_the_store_gets_both_names_again(change, tmp_path):
    member = stopped_member(tmp_path)
    stores.martletutl("defrag", f"--data-dir={data_of(member)}")
    assert is_linked(member)
    run(member, change)
    with member:
        assert value(member) == "current" and is_linked(member)


def test_the_link_does_not_make_the_directory_etcds(tmp_path):
    member = stopped_member(tmp_path)
    (data_of(member) / "member/IDENTITY").unlink()
    assert "member/IDENTITY is missing" in refusal(member)


@pytest.mark.parametrize("etcd", [None, "3.5"])
def test_a_copy_of_only_etcds_directories_is_refused(etcd, tmp_path):
    original = stopped_member(tmp_path, etcd=etcd)
    for name in ("snap", "wal") if etcd else ("snap",):
        shutil.copytree(data_of(original) / "member" / name, tmp_path / "copy/data/member" / name, symlinks=True)
    for _ in range(2):
        assert "is incomplete" in refusal(Member("martlet", data_dir=str(tmp_path / "copy")))


def test_an_encrypted_member_reports_the_copy_that_an_earlier_release_kept(tmp_path):
    run(stopped_member(tmp_path), "cp snap/db snap/db.copy")
    (tmp_path / "key").write_text("5a" * 32)
    with Member("martlet", [f"--encryption-key-file={tmp_path}/key"], str(tmp_path)) as member:
        assert "db.copy" in str(Operator(member).wait_for_problem("that are not encrypted"))


@pytest.mark.release("0.4.0")
def test_the_symbolic_link_of_the_last_release_stays_until_the_level_rises(tmp_path):
    member = Member("martlet", [], str(tmp_path))
    member.command = lambda: [f"{os.environ['MARTLET_0_4_0_BIN_DIR']}/martlet", *Member.command(member)[1:]]
    with member:
        wait_for_log(member, "converted the store")
        etcdctl(member, "put", "k", "current")
        assert member.stop() == 0
        del member.command
        member.flags = ["--max-feature-level=7"]
        assert member.start().stop() == 0 and link(member).is_symlink()
        member.flags = []
        member.start()
        eventually("the hard link", lambda: is_linked(member))
        assert value(member) == "current"


def test_a_directory_that_an_earlier_release_may_open_has_no_link(tmp_path):
    member = stopped_member(tmp_path, "--max-feature-level=6")
    assert not link(member).parent.exists()
    member.flags = []
    with member:
        eventually("the link", link(member).is_file)


def test_a_store_that_is_encrypted_while_its_first_link_is_created(tmp_path):
    with Member("martlet", ["--max-feature-level=6"]) as member, HungDisk(member, build_library(tmp_path)) as disk:
        member.stop()
        member.flags = [make_key(tmp_path / "key")]
        store = data_of(member) / "member/db/store.mdb"
        plain = store.stat().st_ino
        conversion = ("rename", "martlet-convert", "/data/member/db/store.mdb")
        first_link = ("rename", "martlet-log", "/data/member/snap/db")
        disk.wanted = lambda site: site in (conversion, first_link)
        member.start(wait=False)
        calls = dict(disk.hanging.get(timeout=START_SECONDS) for _ in range(2))
        disk.seen.remove(conversion)
        calls[conversion].close()
        eventually("the encrypted store", lambda: store.stat().st_ino != plain)
        calls[first_link].close()
        # The conversion for the new feature level would correct the link.
        with disk.hanging.get(timeout=START_SECONDS)[1]:
            assert is_linked(member)
