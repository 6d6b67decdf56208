"""`martletutl backup`: restores of a real backup to directories and snapshots, its other subcommands, and bad input."""

import json
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import urllib.request
from typing import NamedTuple

import pytest
from backups import backup, hash_at, objects, restore, revision, wait_for_backup
from cluster_load import eventually
from harness import Cluster, Member, etcdctl
from managed import ManagedCluster
from member_tools import fail, succeed, tool
from stores import founding, martletutl, offline
from support.archives import extract

pytestmark = pytest.mark.slow

RELEASED = pathlib.Path(__file__).parents[2] / "released/backup-format-1"
BUMP = 1_000_000_000
ROOT = "--user=root:secret"


class Recorded(NamedTuple):
    """The backup of a stopped member, and what that member has reported."""
    directory: pathlib.Path
    hashes: dict[int, int]
    before_delete: int
    pairs: list[dict]
    history: str
    lease: str

    @property
    def url(self) -> str:
        return f"file://{self.directory}"

    @property
    def last(self) -> int:
        return max(self.hashes)

    def copy(self, parent: pathlib.Path) -> "Recorded":
        return self._replace(directory=shutil.copytree(self.directory, parent / "backup"))


def v2(member: Member, value: bytes | None = None) -> str:
    request = urllib.request.Request(f"http://{member.endpoint}/v2/keys/old", value, method="PUT" if value else "GET")
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)["node"]["value"]


@pytest.fixture(scope="module")
def recorded(tmp_path_factory) -> Recorded:
    directory = tmp_path_factory.mktemp("backup")
    with Member("martlet", [f"--backup-url=file://{directory}", "--enable-v2", "--bcrypt-cost=4"]) as member:
        first = wait_for_backup(member, directory)
        lease = succeed(member, "lease", "grant", "100000").stdout.split()[1]
        succeed(member, "put", "app/leased", "held", f"--lease={lease}")
        v2(member, b"value=kept")
        wait_for_backup(member, directory)
        for number in range(3):
            succeed(member, "put", f"app/{number % 2}", f"value {number}")
        before_delete = wait_for_backup(member, directory)
        pairs = json.loads(succeed(member, "get", "app/", "--prefix", "-w", "json").stdout)["kvs"]
        history = succeed(member, "history", "app/0").stdout
        succeed(member, "del", "app/", "--prefix")
        wait_for_backup(member, directory)
        for command in ("user add root:secret", "user grant-role root root", "role add readers", "auth enable"):
            succeed(member, *command.split())
        succeed(member, ROOT, "put", "last", "one")
        last = wait_for_backup(member, directory, ROOT)
        hashes = {at: hash_at(member, at, ROOT) for at in range(first, last + 1)}
    return Recorded(directory, hashes, before_delete, pairs, history, lease)


def offline_hash(data: pathlib.Path) -> tuple[int, int]:
    found = json.loads(martletutl("hashkv", f"--data-dir={data}", "-w", "json").stdout)
    return found["hashRevision"], found["hash"]


def refused(url: str, parent: pathlib.Path, *flags: str) -> str:
    """The error of a restore, which must leave nothing behind."""
    place = parent / "refused"
    place.mkdir(exist_ok=True)
    done = backup("restore", f"--from={url}", f"--data-dir={place}/data", *flags, check=False)
    assert done.returncode in (1, 128) and not done.stdout and not os.listdir(place), done
    return done.stderr


def check_advice(error: str, url: str, parent: pathlib.Path, expected: int) -> None:
    """The flags that the error offers restore the expected revision."""
    flags = error.split(": use ")[1].split()
    done = backup("restore", f"--from={url}", f"--data-dir={parent}/advised", "-w", "json", *flags)
    assert json.loads(done.stdout)["backupRevision"] == expected, error


@pytest.mark.exhaustive
def test_every_revision_has_the_hash_of_the_live_member(recorded, tmp_path):
    for at, expected in recorded.hashes.items():
        backup("restore", f"--from={recorded.url}", f"--rev={at}", "--keep-revision", f"--data-dir={tmp_path}/{at}")
        assert offline_hash(tmp_path / str(at)) == (at, expected)


def test_a_time_restores_leases_v2_keys_and_the_times_of_revisions(recorded):
    time = next(item.milliseconds for item in objects(recorded.directory) if item.revision == recorded.before_delete)
    text = subprocess.check_output(["date", "-u", f"-d@{time / 1000:.3f}", "+%FT%T.%3NZ"], text=True).strip()
    member = Member("martlet", ["--enable-v2"])
    restore(member, recorded.url, f"--at={text}", "--keep-revision")
    with member:
        assert revision(member) == recorded.before_delete
        assert "app/leased" in succeed(member, "lease", "timetolive", recorded.lease, "--keys").stdout
        assert succeed(member, "history", "app/0").stdout == recorded.history
        assert v2(member) == "kept"


@pytest.mark.fast
def test_three_members_restore_the_end_and_begin_a_new_history(recorded, tmp_path):
    copy = recorded.copy(tmp_path)
    cluster = Cluster("martlet", flags=[f"--backup-url={copy.url}"])
    for member in cluster.members:
        assert "must restore the same point" in restore(member, copy.url, member.flags[-1]).stderr
    records = {martletutl("db", "metadata", f"--data-dir={member.directory}/data").stdout for member in cluster.members}
    assert len(records) == 1 and "replica.history" not in records.pop()
    with cluster:
        first = cluster.members[0]
        assert revision(first, ROOT) > recorded.last + BUMP
        assert succeed(first, ROOT, "role", "list").stdout == "readers\n"
        fail(first, "compacted", ROOT, "get", "last", f"--rev={recorded.last}")
        succeed(first, ROOT, "put", "new", "cluster")
        newest = wait_for_backup(first, copy.directory, ROOT)
        assert len({hash_at(member, newest, ROOT) for member in cluster.members}) == 1
        assert succeed(first, ROOT, "alarm", "list").stdout == ""
    old, new = json.loads(backup("list", f"--from={copy.url}", "-w", "json").stdout)["histories"]
    error = refused(copy.url, tmp_path)
    assert "2 histories" in error and f"--from {old['url']}" in error and f"--from {new['url']}" in error
    assert backup("get", "new", f"--from={copy.url}", f"--at={new['windows'][0]['last']['time']}").stdout == "new\ncluster\n"
    assert "is in none of them" in refused(copy.url, tmp_path, "--at=0s")
    assert backup("get", "new", f"--from={new['url']}").stdout == "new\ncluster\n"
    assert backup("get", "last", f"--from={copy.url}", f"--rev={recorded.last}").stdout == "last\none\n"
    assert backup("verify", f"--from={copy.url}").stdout.count("verified") == 2
    # A second restore must not reuse the revisions of the first.
    again = Member("martlet")
    restore(again, old["url"])
    with again:
        assert revision(again, ROOT) > newest


def test_different_states_get_different_cluster_ids(recorded, tmp_path):
    def restored(name: str, *flags: str) -> subprocess.CompletedProcess:
        return backup("restore", f"--from={recorded.url}", f"--data-dir={tmp_path}/{name}", "-w", "json", *flags)

    early = f"--rev={recorded.before_delete}"
    runs = [restored("a"), restored("b"), restored("c", early), restored("d", early, "--bump-revision=1")]
    ids = [json.loads(run.stdout)["cluster"] for run in runs]
    assert ids[0] == ids[1] and len(set(ids)) == 3
    assert ["would see different changes" in run.stderr for run in runs] == [False, False, False, True]


def test_the_advised_point_includes_users_added_after_the_last_revision(tmp_path):
    url = f"file://{tmp_path}/backup"
    with Member("martlet", [f"--backup-url={url}"]) as member:
        wait_for_backup(member, tmp_path / "backup")
        succeed(member, "put", "k", "v")
        succeed(member, "role", "add", "late")
        eventually("the role", lambda: "1 roles" in backup(
            "restore", f"--from={url}", f"--data-dir={tempfile.mkdtemp(dir=tmp_path)}").stdout)
    flags = refused(url, tmp_path, "--rev=99").split(": use ")[1].split()
    assert "1 roles" in backup("restore", f"--from={url}", f"--data-dir={tmp_path}/data", *flags).stdout


def test_a_restore_removes_the_remains_of_a_killed_one(recorded, tmp_path):
    for name in ("data.martletutl-1f", "other.martletutl-1f"):
        (tmp_path / name / "member/db").mkdir(parents=True)
    backup("restore", f"--from={recorded.url}", f"--data-dir={tmp_path}/data")
    assert sorted(os.listdir(tmp_path)) == ["data", "other.martletutl-1f"]


def test_a_managed_cluster_starts_from_a_restore(recorded):
    with ManagedCluster(0) as cluster:
        member = cluster.member("a", flags=["--keep-data"])
        backup("restore", f"--from={recorded.url}", f"--data-dir={member.data}", "--bump-revision=50")
        member.start()
        found = json.loads(cluster.eventually("get", "last", "-w", "json"))
        assert found["header"]["revision"] == recorded.last + 50 and found["count"] == 1


@pytest.mark.etcd
def test_etcd_restores_a_snapshot_of_the_backup(recorded, tmp_path):
    backup("restore", f"--from={recorded.url}", f"--rev={recorded.before_delete}", f"--snapshot={tmp_path}/s.db")
    assert os.listdir(tmp_path) == ["s.db"]
    etcd = Member("etcd", release="3.5")
    offline("3.5", "snapshot", "restore", tmp_path / "s.db", *founding(etcd))
    with etcd:
        found = json.loads(etcdctl(etcd, "get", "app/", "--prefix", "-w", "json").stdout)
        assert found["kvs"] == recorded.pairs and found["header"]["revision"] > recorded.before_delete + BUMP


def test_get_prints_like_etcdctl(recorded, tmp_path):
    point = (f"--from={recorded.url}", f"--rev={recorded.before_delete}", f"--temp-dir={tmp_path}")
    assert backup("get", "app/", *point).stdout == "app/0\nvalue 2\napp/1\nvalue 1\napp/leased\nheld\n"
    found = json.loads(backup("get", "app/", *point, "-w", "json").stdout)
    assert (found["kvs"], found["count"], found["header"]["revision"]) == (recorded.pairs, 3, recorded.before_delete)
    assert list(json.loads(backup("get", "none", *point, "-w", "json").stdout)) == ["header"]
    assert not os.listdir(tmp_path)


def test_an_encrypted_backup_with_several_pages_of_keys(stubs, tmp_path):
    key, other, directory = tmp_path / "key", tmp_path / "other", tmp_path / "backup"
    directory.mkdir()
    for path in (key, other):
        martletutl("key", "generate", path)
    url = f"file://{directory}"
    with Member("martlet", [f"--backup-url={url}", f"--encryption-key-file={key}"]) as member:
        wait_for_backup(member, directory)
        for number in range(3):
            etcdctl(member, "put", f"large/{number}", stdin="x" * 600_000)
        wait_for_backup(member, directory)
        member.stop()
        log = martletutl("log", f"--data-dir={member.directory}/data", f"--encryption-key-file={key}").stdout
    assert "\tstamp\ttime 2" in log and f"\tbeginHistory\t{objects(directory)[0].history}" in log
    assert "no key was given" in refused(url, tmp_path)
    error = refused(url, tmp_path, f"--backup-key-file={other}", "--unencrypted")
    assert "wrong key" in error and "no point can be restored" in error
    assert "objects need this key" in backup("verify", f"--from={url}", check=False).stdout
    source = (f"--from={url}", f"--backup-key-file={other},{key}")
    backup("restore", *source, f"--data-dir={tmp_path}/plain", "--unencrypted")
    backup("restore", f"--from={url}", f"--encryption-key-file={key}", f"--data-dir={tmp_path}/data")
    assert b"large/" not in (tmp_path / "data/member/db/store.mdb").read_bytes()
    assert "large/2" in martletutl("db", "keys", f"--data-dir={tmp_path}/data", f"--encryption-key-file={key}").stdout
    assert len(json.loads(backup("get", "", *source, "-w", "json").stdout)["kvs"]) == 3
    stream = subprocess.check_output([tool("martletutl"), "backup", "get", "large/", *source, "-w", "protobuf"])
    assert [(len(page.kvs), page.more) for page in pages(stream)] == [(1, True), (1, True), (1, False)]


def pages(stream: bytes) -> list:
    import rpc_pb2
    found = []
    while stream:
        end = 4 + struct.unpack_from("<I", stream)[0]
        found.append(rpc_pb2.RangeResponse.FromString(stream[4:end]))
        stream = stream[end:]
    return found


@pytest.mark.parametrize(("fault", "cause"), [("missing", "gap"), ("truncated", "truncated"), ("altered", "damaged")])
def test_a_bad_segment_names_the_point_before_it(recorded, tmp_path, fault, cause):
    copy = recorded.copy(tmp_path)
    victim = next(item for item in objects(copy.directory) if item.revision > recorded.before_delete)
    content = victim.path.read_bytes()
    victim.path.unlink()
    if fault != "missing":
        victim.path.write_bytes(content[:-1] if fault == "truncated" else content[:-1] + bytes([content[-1] ^ 1]))
    error = refused(copy.url, tmp_path)
    assert cause in error
    check_advice(error, copy.url, tmp_path, recorded.before_delete)
    verified = backup("verify", f"--from={copy.url}", check=False)
    assert verified.returncode == 1 and cause in verified.stdout
    assert f"restored is revision {recorded.before_delete} " in verified.stderr
    backup("verify", f"--from={copy.url}", f"--rev={recorded.before_delete}")
    assert ("gap:" in backup("list", f"--from={copy.url}").stdout) == (fault == "missing")


def test_points_outside_the_window(recorded, tmp_path):
    (window,) = json.loads(backup("list", f"--from={recorded.url}", "-w", "json").stdout)["histories"][0]["windows"]
    assert window["last"]["revision"] == recorded.last
    assert "after the end" in refused(recorded.url, tmp_path, f"--rev={recorded.last + 1}")
    assert "after the end" in refused(recorded.url, tmp_path, "--at=0s")
    error = refused(recorded.url, tmp_path, "--at=2001-01-01T00:00:00Z")
    assert "before the backup's window" in error and window["first"]["time"] in error
    check_advice(error, recorded.url, tmp_path, recorded.last)


@pytest.mark.parametrize(("flags", "message"), [
    ("--at=1m --rev=2", "cannot be used together"), ("--rev=0", "at least 1"), ("--at=noon", "not a valid time"),
    ("--keep-revision --bump-revision=5", "--keep-revision cannot"), ("--snapshot=s.db", "--snapshot cannot"),
    (f"--bump-revision={2 ** 63}", "at most"), ("--backup-key-file=", "key"), ("--keep-members", "no member default")])
def test_bad_flags(recorded, tmp_path, flags, message):
    assert message in refused(recorded.url, tmp_path, *flags.split())


def test_urls_without_a_backup(tmp_path):
    assert "there is no backup" in refused(f"file://{tmp_path}", tmp_path)
    assert "no point can be restored" in refused(f"file://{tmp_path}/absent", tmp_path)
    assert "file:///" in refused(str(tmp_path), tmp_path)


@pytest.mark.root
def test_a_full_disk_leaves_nothing_behind(recorded, tmp_path):
    script = """mount -t tmpfs -o size=16k none "$1"; cd "$1"
        "$2" backup restore "$3" --data-dir data; "$2" backup verify "$3" --temp-dir .; ls -A"""
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    done = subprocess.run(["unshare", *user, "--mount", "sh", "-c", script, "sh", tmp_path, tool("martletutl"),
                           f"--from={recorded.url}"], capture_output=True, text=True, timeout=120, check=False)
    assert not done.stdout and done.stderr.count("space left") == 2 and "--temp-dir" in done.stderr, done


def test_the_old_backup_command_of_etcdutl_gets_a_pointer(tmp_path):
    done = backup("--data-dir", str(tmp_path), "--backup-dir", str(tmp_path / "copy"), check=False)
    assert done.returncode == 128 and "--backup-url" in done.stderr and "snapshot save" in done.stderr


def test_a_signal_ends_a_request_that_hangs(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        environment = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.getsockname()[1]}",
                       "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
        command = [tool("martletutl"), "backup", "restore", "--from=s3://bucket/x", f"--data-dir={tmp_path}/data"]
        with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True) as process, server.accept()[0]:
            process.terminate()
            assert "interrupted" in process.communicate(timeout=60)[1]
    assert process.returncode == -signal.SIGTERM and not os.listdir(tmp_path)


@pytest.mark.fast
@pytest.mark.parametrize("form", ["plain", "encrypted"])
def test_backups_of_format_1_stay_restorable(tmp_path, form):
    extract(RELEASED / f"{form}.tar.gz", tmp_path)
    keys = [f"--backup-key-file={RELEASED}/key"] if form == "encrypted" else []
    source = (f"--from=file://{tmp_path}/backup", *keys)
    expected = json.loads((RELEASED / "expected.json").read_text())
    backup("verify", *source)
    assert json.loads(backup("get", "", *source, "-w", "json").stdout)["kvs"] == expected["kvs"]
    done = backup("restore", *source, "--keep-revision", "--unencrypted", f"--data-dir={tmp_path}/data")
    assert "1 leases, 1 users, 1 roles" in done.stdout
    assert offline_hash(tmp_path / "data") == (expected["revision"], expected["hash"])
