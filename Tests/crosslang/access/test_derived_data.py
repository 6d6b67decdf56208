"""What a new member, a standby or a tool derives from encrypted data is encrypted, unless the user asks for plain text."""

import os
import pathlib
import stat
import subprocess

import backups
import pytest
from cluster_load import eventually
from harness import START_SECONDS, Cluster, Member
from managed import ManagedCluster
from member_tools import succeed, tool
from support.settings import make_key

pytestmark = pytest.mark.slow

SECRET = "m5c0f27ab91e3d846"


def martletutl(*arguments: object) -> subprocess.CompletedProcess:
    return subprocess.run([tool("martletutl"), *map(str, arguments)], capture_output=True, text=True, timeout=120, check=False)


def has_secret(place: pathlib.Path | str) -> bool:
    place = pathlib.Path(place)
    return any(SECRET.encode() in file.read_bytes() for file in (place, *place.rglob("*")) if file.is_file())


def wait_for_secret(member: Member) -> None:
    eventually("the data", lambda: SECRET in succeed(member, "get", "key", "--consistency=s").stdout)


def assert_refused(member: Member, advice: str) -> None:
    assert member.start(wait=False).process.wait(START_SECONDS) == 1
    assert advice in member.whole_log() and not has_secret(member.directory)


@pytest.fixture(scope="module")
def site(tmp_path_factory) -> pathlib.Path:
    """The key, the directory, the backup and a snapshot of a stopped member that requires encryption."""
    folder = tmp_path_factory.mktemp("site")
    (folder / "backup").mkdir()
    with Member("martlet", [make_key(folder / "key"), f"--backup-url=file://{folder}/backup"], data_dir=str(folder)) as member:
        succeed(member, "setting", "set", "require-encryption", "true")
        succeed(member, "put", "key", SECRET)
        succeed(member, "snapshot", "save", str(folder / "snapshot"))
        backups.wait_for_backup(member, folder / "backup")
        member.stop()
    return folder


def test_a_new_member_needs_a_key_or_the_setting(tmp_path):
    with Cluster("martlet", 1) as cluster:
        first = cluster.members[0]
        first.stop()
        first.flags.append(make_key(tmp_path / "key"))
        succeed(first.start(), "put", "key", SECRET)
        joiner = cluster.joiner()
        succeed(first, "member", "add", "m2", "--learner", f"--peer-urls={joiner.peer_url}")
        assert_refused(joiner, "martletctl setting set require-encryption false")
        succeed(first, "setting", "set", "require-encryption", "false")
        wait_for_secret(joiner.start(wait=False))

        # A mixed cluster keeps restarting.
        succeed(first, "setting", "unset", "require-encryption")
        joiner.stop()
        succeed(first, "put", "later", "value")
        joiner.start(wait=False)
        eventually("the later write", lambda: "value" in succeed(joiner, "get", "later", "--consistency=s").stdout)


@pytest.mark.parametrize("command", [
    "backup restore --from=file://{site}/backup --backup-key-file={site}/key --data-dir={output}",
    "backup restore --from=file://{site}/backup --backup-key-file={site}/key --snapshot={output}",
    "backup restore --from=file://{site}/backup --encryption-key-file={site}/key --snapshot={output}",
    "snapshot save {output} --data-dir={site}/data --encryption-key-file={site}/key",
    "snapshot restore {site}/snapshot --data-dir={output}"])
def test_a_tool_writes_plain_text_only_on_request(command, site, tmp_path):
    output = tmp_path / "output"
    words = command.format(site=site, output=output).split()
    done = martletutl(*words)
    assert done.returncode != 0 and "--unencrypted" in done.stderr and not os.listdir(tmp_path)
    if words[-1] == f"--data-dir={output}":
        encrypted = tmp_path / "encrypted"
        assert martletutl(*words[:-1], f"--data-dir={encrypted}", f"--encryption-key-file={site}/key").returncode == 0
        assert not has_secret(encrypted)
    assert martletutl(*words, "--unencrypted").returncode == 0
    assert has_secret(output)


@pytest.mark.parametrize("flag", ["--encryption-key-file={site}/key", "--standby-unencrypted"])
def test_a_standby_keeps_plain_text_only_on_request(flag, site):
    standby = Member("martlet", [f"--standby-of=file://{site}/backup", f"--backup-key-file={site}/key"])
    try:
        assert_refused(standby, flag.partition("=")[0])
        standby.flags.append(flag.format(site=site))
        wait_for_secret(standby.start())
        standby.stop()
        assert has_secret(standby.directory) == (flag == "--standby-unencrypted")
    finally:
        standby.close()


def test_files_are_private_under_any_umask(tmp_path):
    former = os.umask(0)
    try:
        flags = [f"--backup-url=file://{tmp_path}", f"--audit-log={tmp_path}/audit.log"]
        with ManagedCluster(1, flags=flags) as cluster:
            before = set(cluster.home.iterdir()) - {cluster.members[0].data}
            for command in (f"put key {SECRET}", "user add app --no-password", "user certificate app", "snapshot save snapshot",
                            "authority recovery-key recovery.key"):
                cluster.eventually(*command.split())
            assert martletutl("snapshot", "restore", cluster.home / "snapshot", f"--data-dir={tmp_path}/restored").returncode == 0
            assert martletutl("key", "generate", tmp_path / "key").returncode == 0
            cluster.members[0].stop()
            written = [*tmp_path.iterdir(), *(set(cluster.home.iterdir()) - before), *cluster.home.glob(".config/**/*.yaml")]
            assert {path.name for path in written if stat.S_IMODE(path.stat().st_mode) & 0o077} == {"app.pem", "ca.pem"}
    finally:
        os.umask(former)
