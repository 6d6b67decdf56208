"""etcd's files before and after a take-over: unusual ones that etcd starts with, those of etcd 3.7,
and the guard against files that were not taken over."""

import gzip
import json
import os
import pathlib
import shutil
import subprocess

import pytest
from harness import ROOT, Member, etcd_program, etcdctl, martlet_binary
from stores import founding, martletutl, offline, served
from support.archives import extract
from support.etcd_recovery import REMEDY, data_of
from support.unlinted import answer, check_lease, refusal

pytestmark = pytest.mark.slow

FILES_3_7 = ROOT / "Tests/etcd-3.7"
QUICK = ["--heartbeat-interval=20", "--election-timeout=200"]


@pytest.fixture
def member(request, tmp_path):
    """A running etcd 3.5 with the key `k`. The parameter has further flags."""
    flags = [*QUICK, *getattr(request, "param", [])]
    with Member("etcd", flags, str(tmp_path), release="3.5") as running:
        for _ in range(8):
            etcdctl(running, "put", "k", "etcd")
        yield running


def become(member: Member, kind: str) -> Member:
    member.kind = kind
    member.log_name = f"{kind}-{len(os.listdir(member.directory))}.log"
    return member


def value(member: Member) -> str:
    return etcdctl(member, "get", "k", "--print-value-only").stdout.strip()


def take_over_and_write(member: Member) -> pathlib.Path:
    """Returns the directory `member/snap`."""
    member.stop()
    become(member, "martlet").start()
    etcdctl(member, "put", "k", "martlet")
    member.stop()
    return data_of(member) / "member/snap"


def go_back(member: Member) -> None:
    for database in data_of(member).glob("member/snap/db.taken-over"):
        database.rename(database.with_name("db"))
    become(member, "etcd").start()


def check_refused_everywhere(member: Member) -> None:
    data = f"--data-dir={data_of(member)}"
    for words in (["snapshot", "save", f"{member.directory}/s.db"], ["defrag"], ["db", "keys"]):
        done = martletutl(*words, data, check=False)
        assert done.returncode != 0 and "two histories" in done.stderr, (words, done.stderr)
    assert "two histories" in refusal(become(member, "martlet"))


@pytest.mark.etcd
@pytest.mark.parametrize("member", [[], ["--snapshot-count=5"]], indirect=True)
def test_going_back_and_defragmenting(member):
    take_over_and_write(member)
    go_back(member)
    assert value(member) == "etcd"
    etcdctl(member, "put", "k", "etcd again")
    etcdctl(member, "defrag")
    member.stop()
    check_refused_everywhere(member)
    (data_of(member) / "member/IDENTITY").unlink()
    assert value(become(member, "martlet").start()) == "etcd again"
    member.stop()
    martletutl("set-aside", "restore", "damaged", f"--data-dir={data_of(member)}")
    martletutl("recover", "--yes", f"--data-dir={data_of(member)}")
    assert value(member.start()) == "martlet"


@pytest.mark.etcd
def test_a_database_of_the_same_shape_is_noticed(member):
    member.stop()
    database = data_of(member) / "member/snap/db"
    original = database.read_bytes()
    take_over_and_write(member)
    database.unlink()
    database.write_bytes(original.replace(b"etcd", b"ETCD"))
    check_refused_everywhere(member)
    database.write_bytes(original)
    assert value(become(member, "martlet").start()) == "martlet"


@pytest.mark.etcd
def test_etcd_on_a_directory_that_martlet_created(tmp_path):
    with Member("martlet", QUICK, str(tmp_path)) as member:
        member.stop()
        (data_of(member) / "member/snap/db").unlink()
        become(member, "etcd").start()
        etcdctl(member, "put", "k", "etcd")
        member.stop()
        check_refused_everywhere(member)


@pytest.mark.etcd
def test_a_copy_of_the_directory_opens(member):
    take_over_and_write(member)
    for file in data_of(member).rglob("*"):
        os.utime(file)
    assert value(member.start()) == "martlet"


@pytest.mark.etcd
@pytest.mark.parametrize("job", [["defrag"], ["backup", "--backup-dir=backup"]])
def test_an_offline_job_of_etcd_is_no_second_history(member, job):
    """Such a job creates an empty database where the link to the store is missing."""
    snap = take_over_and_write(member)
    (snap / "db").unlink()
    retired = (snap / "db.taken-over").read_bytes()
    subprocess.run([etcd_program("etcdutl", "3.5"), *job, f"--data-dir={data_of(member)}"],
                   cwd=member.directory, capture_output=True, check=False)
    assert (snap / "db").exists()
    assert value(member.start()) == "martlet"
    member.stop()
    assert (snap / "db").samefile(snap / "../db/store.mdb") and (snap / "db.taken-over").read_bytes() == retired


@pytest.mark.etcd
def test_unreadable_files_of_etcd_do_not_replace_the_members(member):
    snap = take_over_and_write(member)
    (snap / "db").unlink()
    (snap / "db").write_bytes(b"not a database" * 1000)
    (data_of(member) / "member/IDENTITY").unlink()
    assert "Replace this member" in refusal(become(member, "martlet"))
    assert (data_of(member) / "member/db/store.mdb").exists()


@pytest.mark.etcd
@pytest.mark.parametrize("etcd_ran", [False, True])
def test_directory_that_an_earlier_release_took_over(member, etcd_ran):
    """It has no list of etcd's files, and the database has its name."""
    snap = take_over_and_write(member)
    for database in snap.glob("db.taken-over"):
        database.rename(snap / "db")
    (snap.parent / "ETCD-FILES").unlink(missing_ok=True)
    if etcd_ran:
        offline("3.5", "defrag", f"--data-dir={data_of(member)}")
        check_refused_everywhere(member)
    else:
        assert value(member.start()) == "martlet"
        member.stop()
        assert (snap / "db").samefile(snap / "../db/store.mdb")


@pytest.mark.etcd
@pytest.mark.parametrize("is_empty", [False, True])
def test_complete_log_without_a_database(member, is_empty):
    member.stop()
    database = data_of(member) / "member/snap/db"
    database.unlink()
    if is_empty:
        database.touch()
    assert value(become(member, "martlet").start()) == "etcd"
    assert answer(member, "get", "k")["header"]["revision"] == 9


@pytest.mark.etcd
@pytest.mark.parametrize("member", [["--snapshot-count=5"]], indirect=True)
def test_a_refusal_names_a_remedy(member):
    member.stop()
    (data_of(member) / "member/snap/db").unlink()
    assert REMEDY in refusal(become(member, "martlet"))


@pytest.mark.etcd
@pytest.mark.parametrize("member", [["--backend-batch-interval=1h"]], indirect=True)
def test_log_cut_inside_a_run_of_zeros(member):
    etcdctl(member, "put", "zeros", stdin="start" + "\0" * 5000 + "end")
    member.kill()
    log, = data_of(member).glob("member/wal/*.wal")
    os.truncate(log, log.read_bytes().index(b"start\0\0") + 2000)
    assert value(become(member, "martlet").start()) == "etcd"


@pytest.mark.etcd
@pytest.mark.parametrize("member", [[], ["--snapshot-count=5"]], indirect=True)
def test_output_of_etcdutl_backup(member):
    member.stop()
    backup = data_of(member).with_name("backup")
    offline("3.5", "backup", "--with-v3", f"--data-dir={data_of(member)}", f"--backup-dir={backup}")
    shutil.rmtree(data_of(member))
    backup.rename(data_of(member))
    assert "--force-new-cluster" in refusal(become(member, "martlet"))
    member.flags.append("--force-new-cluster")
    assert value(member.start()) == "etcd"
    assert [row["peerURLs"] for row in answer(member, "member", "list")["members"]] == [
        [member.peer_url]]


@pytest.mark.etcd
def test_leftover_discovery_url(member):
    member.stop()
    command = [word for word in become(member, "martlet").command()
               if not word.startswith("--initial-cluster=")]
    member.command = lambda: ["env", f"ETCD_DISCOVERY={member.peer_url}/token", *command]
    for _ in ("on etcd's data", "on its own"):
        assert value(member.start()) == "etcd"
        member.stop()


def test_configuration_file_that_ends_with_a_document_marker(tmp_path):
    member = Member("martlet")
    file = tmp_path / "etcd.yaml"
    lines = [word.removeprefix("--").replace("=", ": ", 1) for word in member.command()[1:]]
    member.command = lambda: [martlet_binary(), f"--config-file={file}"]
    file.write_text("\n".join(["---", *lines, "---", ""]))
    with member:
        etcdctl(member, "put", "k", "v")
    file.write_text("\n".join([*lines, "---", "name: other"]))
    done = subprocess.run(member.command(), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0 and "merge or remove it" in done.stderr


def test_jwt_with_a_key_of_1024_bits(tmp_path):
    key = tmp_path / "key.pem"
    subprocess.run(["openssl", "genrsa", "-out", key, "1024"], check=True, capture_output=True)
    flags = [f"--auth-token=jwt,sign-method=RS256,priv-key={key}", "--bcrypt-cost=4"]
    with Member("martlet", flags=flags) as member:
        for words in ("user add root:pw", "user grant-role root root", "auth enable",
                      "--user=root:pw put k v"):
            etcdctl(member, *words.split())


@pytest.mark.parametrize("source", ["directory", pytest.param("trimmed", marks=pytest.mark.exhaustive), "snapshot"])
def test_files_of_etcd_3_7(source, tmp_path):
    member = served("martlet", tmp_path)
    if source != "snapshot":
        extract(FILES_3_7 / "killed.tar.gz", tmp_path)
        (tmp_path / "killed").rename(tmp_path / "data")
        if source == "trimmed":
            # As etcd 3.8 leaves it: without .snap files, and with a log that does not begin at its first entry.
            subprocess.run(f"rm snap/*.snap; mv wal/*.wal wal/{1:016x}-{51:016x}.wal", shell=True,
                           cwd=tmp_path / "data/member", check=True)
    else:
        (tmp_path / "s.db").write_bytes(gzip.decompress((FILES_3_7 / "snap.db.gz").read_bytes()))
        martletutl("snapshot", "restore", "--keep-revision", tmp_path / "s.db", *founding(member))
    expected = json.loads(gzip.decompress((FILES_3_7 / "expected.json.gz").read_bytes()))
    with member:
        found = answer(member, "get", "", "--from-key")
        assert (found["kvs"], found["header"]["revision"]) == (expected["kvs"], 203)
        hashed = answer(member, "endpoint", "hashkv")[0]["HashKV"]
        assert (hashed["hash"], hashed["compact_revision"]) == (568341909, 60)
        check_lease(member)
