"""Files that are rotated or replaced at a path that the user has given: links, FIFOs, modes and groups."""

import concurrent.futures
import os
import pathlib
import stat
import subprocess

import pytest
from cluster_load import eventually
from harness import Member
from managed import ManagedCluster, program
from member_tools import succeed, wait_for_log
from support.status import remedy

pytestmark = pytest.mark.slow

FULL = "x" * ((1 << 20) - 1) + "\n"
# Root may give a file any group.
GROUP = 4321 if os.geteuid() == 0 else os.getgroups()[-1] if os.getgroups() else os.getegid()


def rotating(log: str, path: pathlib.Path) -> Member:
    return Member("martlet", {
        "audit": [f"--audit-log={path}", "--audit-log-max-size=1", "--audit-log-max-backups=1"],
        "server": [f"--log-outputs={path},stderr", "--enable-log-rotation",
                   '--log-rotation-config-json={"maxsize": 1, "maxbackups": 1}']}[log])


def write_lines(member: Member) -> None:
    with member:
        succeed(member, "put", "k", "v")
        assert member.stop() == 0


def prepare(path: pathlib.Path, content: str = "") -> pathlib.Path:
    path.write_text(content)
    os.chown(path, -1, GROUP)
    path.chmod(0o640)
    return path


def is_prepared(path: pathlib.Path) -> bool:
    return (stat.S_IMODE(path.stat().st_mode), path.stat().st_gid) == (0o640, GROUP)


@pytest.mark.parametrize("log", ["audit", "server"])
def test_a_link_is_not_rotated(tmp_path, log):
    target, link = prepare(tmp_path / "output", FULL), tmp_path / "stdout"
    link.symlink_to(target)
    write_lines(rotating(log, link))
    assert link.is_symlink() and sorted(tmp_path.iterdir()) == [target, link]
    assert target.stat().st_size > len(FULL)


@pytest.mark.parametrize("log", ["audit", "server"])
def test_a_rotation_keeps_mode_and_group_and_other_files(tmp_path, log):
    path = prepare(tmp_path / "a.log", FULL)
    # Its name is as long as that of a rotated file.
    (unrelated := tmp_path / f"a-{'0' * 23}.log").touch()
    write_lines(rotating(log, path))
    assert 0 < path.stat().st_size < len(FULL) and is_prepared(path)
    assert unrelated.exists() and len(list(tmp_path.iterdir())) == 3


def test_a_removed_audit_log_returns_with_its_mode_and_group(tmp_path):
    path = prepare(tmp_path / "a.log")
    with rotating("audit", path) as member:
        path.unlink()
        succeed(member, "put", "k", "v")
        assert eventually("the new file", path.read_text) and is_prepared(path)


def test_a_failed_rotation_is_reported(tmp_path):
    """The name of a rotated file would be too long."""
    path = prepare(tmp_path / ("a" * 240), FULL)
    with rotating("server", path) as member:
        wait_for_log(member, "cannot rotate the log file")
    with rotating("audit", path) as member:
        succeed(member, "put", "audited", "v")
        wait_for_log(member, "cannot rotate the audit log")
        assert '"audited"' in path.read_text() and list(tmp_path.iterdir()) == [path]

        def use_logrotate(_) -> None:
            member.stop()
            member.flags.append("--audit-log-max-size=0")
            member.start()
        remedy(member, "cannot rotate its audit log", {"use logrotate": use_logrotate})


@pytest.mark.parametrize("command", [["snapshot", "save"], ["export", "--output"]])
def test_output_files_of_martletctl(martlet, tmp_path, command):
    succeed(martlet, "put", "k", "v")
    target, link, fifo = prepare(tmp_path / "target"), tmp_path / "link", tmp_path / "fifo"
    link.symlink_to("target")
    succeed(martlet, *command, str(link))
    assert link.is_symlink() and is_prepared(target) and (size := target.stat().st_size) > 0

    os.mkfifo(fifo)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        content = pool.submit(fifo.read_bytes)
        with fifo.open("wb"):
            succeed(martlet, *command, str(fifo))
    assert fifo.is_fifo() and len(content.result()) == size

    (output := tmp_path / "stdout").symlink_to("/proc/self/fd/1")
    with target.open("ab") as file:
        subprocess.run([program("martletctl"), f"--endpoints={martlet.endpoint}", "--command-timeout=60s",
                        *command, output], stdout=file, stderr=subprocess.PIPE, check=True)
    assert output.is_symlink() and target.stat().st_size == 2 * size


def test_credentials_keep_their_links_modes_and_groups(tmp_path):
    config, key = prepare(tmp_path / "config.yaml"), prepare(tmp_path / "key.pem")
    with ManagedCluster(1) as cluster:
        subprocess.run([program("martlet"), "admin-config", f"--data-dir={cluster.members[0].data}",
                        f"--admin-config={config}"], check=True, capture_output=True)
        assert "PRIVATE KEY" in config.read_text() and is_prepared(config)

        (link := cluster.home / "root-key.pem").symlink_to(key)
        cluster.ctl("user", "certificate", "root", "--force")
        assert link.is_symlink() and "PRIVATE KEY" in key.read_text() and is_prepared(key)
        key.chmod(0o644)
        cluster.ctl("user", "certificate", "root", "--force")
        assert stat.S_IMODE(key.stat().st_mode) == 0o600
