"""A restore can bring back the key of a former holder that has not noticed its loss."""

import contextlib
import shutil
import subprocess

import pytest
from cluster_load import eventually
from harness import Member, etcdctl, paused
from member_tools import tool
from swift_client.worker import Worker


@pytest.mark.slow
def test_successor_yields_to_a_restored_predecessor(tmp_path):
    snapshot = str(tmp_path / "snapshot.db")
    with Member("martlet") as member, contextlib.ExitStack() as stack:
        first, second = (stack.enter_context(contextlib.closing(Worker(name, [member.endpoint], tmp_path)))
                         for name in ("first", "second"))
        first.send("lock queue 600")
        key = first.wait_for("held").fields[0]
        second.send("lock queue 600")
        eventually("two keys", lambda: etcdctl(member, "get", "--prefix", "queue/").stdout.count("queue/") == 2)
        etcdctl(member, "snapshot", "save", snapshot)
        with paused(first.process):
            # The restart ends the watch that would report the deletion.
            member.kill()
            member.start()
            etcdctl(member, "del", key)
            second.wait_for("fenced")
            member.kill()
            shutil.rmtree(f"{member.directory}/data")
            flags = [word for word in member.command() if word.startswith(("--name", "--data-dir", "--initial-"))]
            subprocess.run([tool("martletutl"), "snapshot", "restore", snapshot, *flags], check=True)
            member.start()
        eventually("one holder", lambda: first.reports("cancelled") or second.reports("cancelled"), 30)
