"""Encryption at rest: with a key, no user data can be found in any file of a member, and a missing
or wrong key is a refusal that changes nothing.

The markers are short and random, so compression does not hide them. The control runs without a key
show that the search finds them."""

import gzip
import hashlib
import json
import os
import pathlib
import secrets
import shutil
import subprocess
import threading
import urllib.request

import pytest
from cluster_load import eventually
from harness import START_SECONDS, Cluster, Member, etcdctl, martlet_binary
from support.archives import extract
from support.releases import each_released_folder
from support.status import Step, remedy
from support.unlinted import released
from support.v2 import ask, write

pytestmark = pytest.mark.slow

FLAGS = ["--bcrypt-cost=4"]
MISSING = "is encrypted; specify its key with --encryption-key-file"
WRONG = "wrong encryption key"
REPAIRING = "repairing it from its peers"
WITH_CONTROL = pytest.mark.parametrize("is_encrypted", [True, False], ids=["key", "control"])


def utl(*arguments, check=True):
    program = pathlib.Path(martlet_binary()).with_name("martletutl")
    done = subprocess.run([program, *map(str, arguments)], capture_output=True, text=True,
                          errors="replace", timeout=120, check=False)
    assert not check or done.returncode == 0, done.stderr
    return done


@pytest.fixture
def new_key(tmp_path_factory):
    def generate():
        path = tmp_path_factory.mktemp("keys") / "key"
        utl("key", "generate", path)
        return path
    return generate


def flag(key):
    return f"--encryption-key-file={key}"


def data(member):
    return pathlib.Path(member.directory, "data")


def whole_log(member):
    return pathlib.Path(member.log_path).read_text(errors="replace")


def files(*places):
    return [path for place in places for path in sorted(place.rglob("*")) if path.is_file()]


def find(markers, *places):
    """The markers that occur in any file, with the files' names."""
    found = {}
    for path in files(*places):
        content = path.read_bytes()
        for marker in markers:
            if marker.encode() in content:
                found.setdefault(marker, []).append(path.name)
    return found


def fingerprint(place):
    return {path: (hashlib.sha256(path.read_bytes()).hexdigest(), path.stat().st_mtime_ns)
            for path in files(place)}


class Secrets:
    """One marker for each kind of user data."""

    def __init__(self):
        self.all = ["m" + secrets.token_hex(8) for _ in range(7)]
        self.key, self.value, self.old, self.user, self.role, self.v2_key, self.v2_value = self.all

    def write(self, member):
        etcdctl(member, "put", self.key, self.old)
        etcdctl(member, "put", self.key, self.value)
        etcdctl(member, "user", "add", f"{self.user}:password")
        etcdctl(member, "role", "add", self.role)
        etcdctl(member, "role", "grant-permission", self.role, "read", self.key)
        write(member, f"/{self.v2_key}", value=self.v2_value)
        return self

    def check_served(self, member):
        assert etcdctl(member, "get", self.key, "--print-value-only").stdout == f"{self.value}\n"
        assert self.user in etcdctl(member, "user", "list").stdout
        assert self.role in etcdctl(member, "role", "list").stdout
        assert ask(member, "GET", f"/{self.v2_key}")[1]["node"]["value"] == self.v2_value

    def check_files(self, is_encrypted, *places):
        found = find(self.all, *places)
        assert set(found) == (set() if is_encrypted else set(self.all)), found


def metrics(member):
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=30) as response:
        return response.read()


def wait_until_encrypted(member):
    eventually("the conversion", lambda: b"\nmartlet_store_encrypted 1" in metrics(member))


def refusal(member, *flags):
    """The output of a start with these flags instead of the member's key."""
    words = [word for word in member.command() if not word.startswith(flag(""))]
    done = subprocess.run([*words, *flags], capture_output=True, text=True, timeout=START_SECONDS,
                          check=False)
    assert done.returncode > 0
    return done.stdout + done.stderr


def restore(snapshot, member, *flags):
    utl("snapshot", "restore", "--keep-revision", snapshot, f"--data-dir={data(member)}", f"--name={member.name}",
        f"--initial-cluster={member.name}={member.peer_url}",
        f"--initial-advertise-peer-urls={member.peer_url}", *flags)


@WITH_CONTROL
@pytest.mark.parametrize("has_wal_dir", [False, True], ids=["one-directory", "wal-dir"])
def test_new_member(is_encrypted, has_wal_dir, new_key, tmp_path):
    flags = [flag(new_key())] * is_encrypted + [f"--wal-dir={tmp_path}"] * has_wal_dir
    with Member("martlet", [*FLAGS, *flags]) as member:
        written = Secrets().write(member)
        member.kill()
        written.check_files(is_encrypted, data(member), tmp_path)
        member.start()
        written.check_served(member)
        etcdctl(member, "defrag")
        assert member.stop() == 0
        written.check_files(is_encrypted, data(member), tmp_path)
        written.check_files(is_encrypted, data(member) / "member/db")
        member.start()
        written.check_served(member)


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_turned_on_later(end, new_key):
    with Member("martlet", list(FLAGS)) as member:
        before = Secrets().write(member)
        getattr(member, end)()
        before.check_files(False, data(member))
        member.flags.append(flag(new_key()))
        member.start()
        after = Secrets().write(member)
        wait_until_encrypted(member)
        member.kill()
        for written in before, after:
            written.check_files(True, data(member))
        member.start()
        for written in before, after:
            written.check_served(member)


@pytest.mark.parametrize("end", [pytest.param("clean", marks=pytest.mark.exhaustive), "killed"])
@each_released_folder
def test_released_data(folder, end, new_key, tmp_path):
    extract(folder / f"member-{end}.tar.gz", tmp_path)
    made, = tmp_path.iterdir()
    made.rename(tmp_path / "data")
    markers = ["leased", "reader"]
    assert set(find(markers, tmp_path / "data")) == set(markers)
    with Member("martlet", [flag(new_key())], data_dir=str(tmp_path)) as member:
        wait_until_encrypted(member)
        member.kill()
        assert not find(markers, data(member))
        member.start()
        released.check_pairs(member, folder, released.ROOT_LOGIN)
        released.check_lease(member, released.ROOT_LOGIN)


@each_released_folder
def test_released_snapshot(folder, new_key, tmp_path):
    saved = tmp_path / "snap.db"
    saved.write_bytes(gzip.decompress((folder / "snap.db.gz").read_bytes()))
    assert find(["leased"], tmp_path)
    member = Member("martlet", [flag(new_key())], data_dir=str(tmp_path))
    restore(saved, member, *member.flags)
    assert not find(["leased"], data(member))
    with member:
        released.check_pairs(member, folder)


@pytest.mark.exhaustive
def test_cluster_with_different_keys(new_key):
    """The third member receives a snapshot, and does not start without its own key. The first has no key
    until `status` asks for one."""
    flags = [*FLAGS, "--snapshot-count=5", "--snapshot-catchup-entries=1"]
    cluster = Cluster("martlet", flags=flags)
    plain, first, late = cluster.members
    keys = {first: new_key(), late: new_key()}
    with cluster:
        for member, key in keys.items():
            member.stop()
            member.flags.append(flag(key))
            member.start()
            wait_until_encrypted(member)
        late.stop()
        cluster.leader()
        written = Secrets().write(first)
        for number in range(30):
            etcdctl(first, "put", "filler", str(number))
        before = fingerprint(data(late))
        assert MISSING in refusal(late)
        assert WRONG in refusal(late, flag(keys[first]))
        assert fingerprint(data(late)) == before
        late.start()
        written.check_served(late)
        assert "received and saved database snapshot" in whole_log(late)

        def restart_with_key(step: Step) -> None:
            plain.kill()
            written.check_files(False, data(plain))
            plain.flags.append(step.text.split()[-1].removesuffix("."))
            plain.start()
        remedy(cluster, "stored data is not encrypted at m1", {"Restart m1 with": restart_with_key})
        wait_until_encrypted(plain)
        for member in cluster.members:
            member.kill()
            written.check_files(True, data(member))


def test_missing_or_wrong_key(new_key, tmp_path):
    key, other = new_key(), new_key()
    with Member("martlet", [*FLAGS, flag(key)]) as member:
        written = Secrets().write(member)
        member.kill()
        before = fingerprint(data(member))
        for flags, reason in [([], MISSING), ([flag(other)], WRONG),
                              ([flag(tmp_path / "none")], "No such file")]:
            output = refusal(member, *flags)
            assert reason in output and "damage" not in output
            for command in [["db", "stats"], ["db", "keys"], ["db", "metadata"], ["log"],
                            ["hashkv"], ["defrag"], ["snapshot", "save", tmp_path / "s.db", "--unencrypted"]]:
                done = utl(*command, f"--data-dir={data(member)}", *flags, check=False)
                assert (done.returncode, done.stdout) == (1, "") and reason in done.stderr
        assert fingerprint(data(member)) == before
        member.start()
        written.check_served(member)


def test_single_member_with_a_damaged_data_key(new_key):
    with Member("martlet", [*FLAGS, flag(key := new_key())]) as member:
        written = Secrets().write(member)
        member.stop()
        wrapped = data(member) / "member/DATA-KEY"
        intact = wrapped.read_bytes()
        wrapped.write_bytes(bytes(4096) + intact[4096:])
        member.start()
        written.check_served(member)
        member.stop()
        assert wrapped.read_bytes() == intact
        wrapped.unlink()
        assert MISSING in refusal(member)
        assert "DATA-KEY, is missing" in refusal(member, flag(key))
        assert not wrapped.exists()
        wrapped.write_bytes(intact)
        member.start()
        written.check_served(member)


@pytest.mark.exhaustive
def test_repair_with_a_lost_data_key(new_key):
    """The member gets a new data key, but only if it is given a key."""
    with Cluster("martlet", flags=[*FLAGS, flag(new_key())]) as cluster:
        member = cluster.members[0]
        written = Secrets().write(member)
        member.stop()
        wrapped = data(member) / "member/DATA-KEY"
        old = wrapped.read_bytes()
        wrapped.write_bytes(bytes(len(old)))
        before = fingerprint(data(member))
        assert MISSING in refusal(member)
        assert fingerprint(data(member)) == before
        member.start()
        written.check_served(member)
        member.kill()
        assert REPAIRING in whole_log(member)
        assert wrapped.read_bytes()[8:16] not in (old[8:16], bytes(8))
        written.check_files(True, data(member))
        member.start()
        written.check_served(member)
        member.kill()
        wrapped.write_bytes(b"damaged again")
        written.check_served(member.start())
        kept = [path.read_bytes() for path in sorted(wrapped.parent.glob("DATA-KEY.damaged*"))]
        assert kept == [bytes(len(old)), b"damaged again"]


def test_repair_after_a_rotation(new_key):
    """The member restarts within its process, which has only read the old key."""
    old, new = new_key(), new_key()
    with Cluster("martlet", flags=[*FLAGS, flag(old)]) as cluster:
        member = cluster.members[0]
        written = Secrets().write(member)
        utl("key", "rotate", f"--data-dir={data(member)}", flag(old), f"--new-key-file={new}")
        old.unlink()
        with open(min((data(member) / "member/log").glob("*.log")), "r+b") as segment:
            segment.write(bytes(4096))
        program = pathlib.Path(martlet_binary()).with_name("martletctl")
        subprocess.run([program, f"--endpoints={member.endpoint}", "scrub"], capture_output=True,
                       timeout=START_SECONDS, check=False)
        eventually("the repair", lambda: REPAIRING in whole_log(member))
        member.wait_until_healthy()
        written.check_served(member)
        member.kill()
        written.check_files(True, data(member))
        member.flags[member.flags.index(flag(old))] = flag(new)
        member.start()
        written.check_served(member)


def test_rotation_while_the_member_runs(new_key):
    old, new = new_key(), new_key()
    with Member("martlet", [*FLAGS, flag(old)]) as member:
        before = Secrets().write(member)
        wrapped = data(member) / "member/DATA-KEY"
        owner = 65534 if os.geteuid() == 0 else os.geteuid()
        os.chown(wrapped, owner, -1)
        rotate = ["key", "rotate", f"--data-dir={data(member)}", f"--new-key-file={new}"]
        assert WRONG in utl(*rotate, flag(new_key()), check=False).stderr
        assert "now uses" in utl(*rotate, flag(old)).stdout
        assert "already uses" in utl(*rotate, flag(old)).stdout
        assert (wrapped.stat().st_uid, wrapped.stat().st_mode & 0o777) == (owner, 0o600)
        after = Secrets().write(member)

        def restart(_):
            member.kill()
            assert WRONG in refusal(member, flag(old))
            member.flags[-1] = flag(new)
            member.start()
        remedy(member, "could not decrypt its data", {"restart it with the file": restart})
        for written in before, after:
            written.check_served(member)
        lost = new.rename(new.with_suffix(".lost"))
        remedy(member, "could not decrypt its data", {"Put its key into": lambda _: lost.rename(new)})


def test_key_from_a_pipe_and_a_public_file(new_key, tmp_path):
    key, pipe = new_key(), tmp_path / "pipe"
    os.mkfifo(pipe)
    threading.Thread(target=pipe.write_bytes, args=[key.read_bytes()], daemon=True).start()
    with Member("martlet", [flag(pipe)]) as member:
        member.stop()
        assert "readable by all users" not in whole_log(member)
        key.chmod(0o644)
        member.flags = [flag(key)]
        member.start()
        assert "readable by all users" in whole_log(member)


def test_tools(new_key, tmp_path):
    key = flag(new_key())
    with Member("martlet", [*FLAGS, key]) as member:
        written = Secrets().write(member)
        status = json.loads(etcdctl(member, "endpoint", "hashkv", "-w", "json").stdout)
        etcdctl(member, "snapshot", "save", str(tmp_path / "online.db"))
        assert member.stop() == 0
        source = [f"--data-dir={data(member)}", key]
        utl("defrag", *source)
        assert written.value in utl("db", "keys", *source).stdout
        assert "\tput\t" in utl("log", *source).stdout
        assert json.loads(utl("hashkv", *source, "-w", "json").stdout)["hash"] \
            == status[0]["HashKV"]["hash"]
        utl("snapshot", "save", tmp_path / "offline.db", *source, "--unencrypted")
        written.check_files(True, data(member))
        for name in "online.db", "offline.db":
            assert written.value.encode() in (tmp_path / name).read_bytes()
            assert written.value in utl("db", "keys", f"--snapshot={tmp_path / name}", key).stdout
        # A copy of the store's file needs the wrapped data key.
        copy = shutil.copy(data(member) / "member/db/store.mdb", tmp_path)
        assert "DATA-KEY" in utl("snapshot", "status", copy, key, check=False).stderr
        shutil.copy(data(member) / "member/DATA-KEY", tmp_path)
        assert "--encryption-key-file" in utl("snapshot", "status", copy, check=False).stderr
        utl("snapshot", "status", copy, key)
    with_copy = Member("martlet", [key])
    restore(copy, with_copy, key, "--skip-hash-check")
    written.check_files(True, data(with_copy))
    with with_copy:
        written.check_served(with_copy)


@WITH_CONTROL
def test_restore(is_encrypted, new_key, tmp_path):
    with Member("martlet", [*FLAGS, flag(new_key())]) as member:
        written = Secrets().write(member)
        etcdctl(member, "snapshot", "save", str(tmp_path / "s.db"))
    log = tmp_path / "log"
    restored = Member("martlet", [f"--wal-dir={log}"] + [flag(new_key())] * is_encrypted)
    restore(tmp_path / "s.db", restored, *restored.flags)
    written.check_files(is_encrypted, data(restored), log)
    identity = (data(restored) / "member/IDENTITY").read_text()
    assert "format 8\n" in identity and ("\nencrypted\n" in identity) == is_encrypted
    with restored:
        written.check_served(restored)


def test_restore_compresses_large_values_fully(new_key, tmp_path):
    """Otherwise the store could exceed the quota that its source has met."""
    with Member("martlet", [flag(new_key())]) as member:
        # The fast level finds nothing in this, and the other one saves half.
        etcdctl(member, "put", "large", stdin=secrets.token_hex(200_000))
        etcdctl(member, "snapshot", "save", str(tmp_path / "s.db"))
    restored = Member("martlet", [flag(new_key())])
    restore(tmp_path / "s.db", restored, *restored.flags)
    with restored:
        assert float(metrics(restored).split(b"\nmartlet_store_compression_ratio ")[1].split()[0]) < 0.6


@WITH_CONTROL
def test_tools_report_a_damaged_store(is_encrypted, new_key, tmp_path):
    flags = [flag(new_key())] * is_encrypted
    with Member("martlet", flags) as member:
        store = data(member) / "member/db/store.mdb"
        etcdctl(member, "put", "large", stdin=secrets.token_urlsafe(90_000))
        assert member.stop() == 0
        source = [f"--data-dir={data(member)}", *flags]
        utl("defrag", *source)
        # The value now fills most of the file.
        content = bytearray(store.read_bytes())
        content[len(content) // 2 + 100] ^= 1
        store.write_bytes(content)
        for command in [["db", "stats", *source], ["db", "metadata", *source], ["hashkv", *source],
                        ["db", "keys", *source], ["defrag", *source],
                        ["snapshot", "save", tmp_path / "s.db", "--unencrypted", *source],
                        ["snapshot", "status", store, *flags],
                        ["snapshot", "restore", store, "--skip-hash-check", *flags,
                         f"--data-dir={tmp_path}/restored"]]:
            done = utl(*command, check=False)
            assert done.returncode == 1 and "damaged" in done.stderr, command
        assert not list(tmp_path.iterdir()) and store.read_bytes() == content


@pytest.mark.etcd
@pytest.mark.parametrize("how", ["server", "tool", "key-later"])
def test_take_over(how, new_key):
    key = flag(new_key())
    with Member("etcd", ["--enable-v2", *FLAGS]) as member:
        written = Secrets().write(member)
        member.kill()
        own = [data(member) / "member/db", data(member) / "member/log"]
        if how != "server":
            done = utl("migrate", "take-over", f"--data-dir={data(member)}",
                       *[key] * (how == "tool"))
            assert ("are not encrypted" in done.stderr) == (how == "tool")
            written.check_files(how == "tool", *own)
        member.kind, member.flags = "martlet", [key]
        member.start()
        eventually("the v2 import", lambda: ask(member, "GET", f"/{written.v2_key}")[0] == 200)
        wait_until_encrypted(member)
        assert whole_log(member).count("are not encrypted") == 1
        assert any(written.value.encode() in file.read_bytes() for file in data(member).glob("member/wal/*.wal"))
        for name in ("wal/0-0.wal.broken", "snap/0-0.snap.broken", "snap/db.tmp.123", "snap/tmp456"):
            (data(member) / "member" / name).write_text(written.value)
        remedy(member, "keeps files of etcd", {"When you no longer need": Step.run})
        member.kill()
        written.check_files(True, data(member))
        member.start()
        written.check_served(member)
        assert whole_log(member).count("are not encrypted") == 1
