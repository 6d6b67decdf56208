"""`member/snap/db` links to the store: scripts find the data, their copies hold it, and etcd does not start on it."""

import shutil
import subprocess

import pytest
import stores
from harness import ROOT, START_SECONDS, Member, etcd_program, etcdctl
from member_tools import tool, wait_for_log
from support import failing_calls
from support.archives import extract
from support.etcd_recovery import data_of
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
@pytest.mark.parametrize("release", ["3.4", "3.5"])
def test_etcd_does_not_start_on_a_share_without_links(release, tmp_path):
    with Member("etcd", QUICK, str(tmp_path), release=release) as etcd:
        etcdctl(etcd, "put", "k", "stale")
        etcd.stop()
    member = failing_calls.apply(Member("martlet", data_dir=str(tmp_path)), NO_LINKS=1)
    for words in (["take-over"], ["revert"], ["take-over"]):
        subprocess.run([*failing_calls.words(NO_LINKS=1), tool("martletutl"), "migrate", *words, f"--data-dir={data_of(member)}"],
                       check=True, capture_output=True)
    for _ in range(2):
        with member:
            etcdctl(member, "put", "k", "current")
            assert member.stop() == 0
        done = subprocess.run(etcd.command(), capture_output=True, text=True, timeout=START_SECONDS, check=False)
        assert done.returncode != 0 and "is a directory" in done.stderr, done
    with Member("martlet", data_dir=str(tmp_path)) as moved:
        assert value(moved) == "current" and is_linked(moved)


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
    # A symbolic link, as where no hard link was possible.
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


def test_an_encrypted_member_reports_a_plain_copy_of_its_store(tmp_path):
    run(stopped_member(tmp_path), "cp snap/db snap/db.copy")
    (tmp_path / "key").write_text("5a" * 32)
    with Member("martlet", [f"--encryption-key-file={tmp_path}/key"], str(tmp_path)) as member:
        assert "db.copy" in str(Operator(member).wait_for_problem("that are not encrypted"))


@pytest.mark.parametrize("archive", ["ed468cf7/member-clean", "2b4167a6/member-clean"])
def test_an_old_directory_without_a_hard_link_gets_one(archive, tmp_path):
    extract(ROOT / f"Tests/released/{archive}.tar.gz", tmp_path)
    (tmp_path / "clean-dir").rename(tmp_path / "data")
    member = Member("martlet", [], str(tmp_path))
    assert link(member).is_symlink() or not link(member).exists()
    with member:
        assert is_linked(member)
