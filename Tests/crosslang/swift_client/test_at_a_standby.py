"""Watches at a standby resume, although it serves no linearizable read."""

import os
import select
import subprocess

import pytest
from backups import wait_for_backup
from cluster_load import eventually
from harness import Member, etcdctl
from member_tools import succeed, tool

pytestmark = pytest.mark.slow


def test_a_watch_outlasts_a_restart_and_a_paused_reader(tmp_path):
    with Member("martlet", [f"--backup-url=file://{tmp_path}"]) as primary:
        values = []

        def put(size=0):
            values.append(f"{len(values)}.".ljust(size, "v"))
            etcdctl(primary, "put", "k", values[-1])

        put()
        wait_for_backup(primary, tmp_path)
        with (Member("martlet", [f"--standby-of=file://{tmp_path}"], name="standby") as standby,
              subprocess.Popen([tool("martletctl"), f"--endpoints={standby.endpoint}", "watch", "k", "--rev=1"],
                               stdout=subprocess.PIPE, env={}) as watcher):
            output = bytearray()

            def read_all():
                expected = "".join(f"PUT\nk\n{value}\n" for value in values).encode()
                while len(output) < len(expected):
                    assert select.select([watcher.stdout], [], [], 60)[0], "the watch is silent"
                    piece = os.read(watcher.stdout.fileno(), 1 << 20)
                    assert piece, "the watch has ended"
                    output.extend(piece)
                assert output == expected

            try:
                read_all()
                standby.kill()
                put()
                standby.start()
                read_all()
                # The first fills the pipe, and the second the watch's buffer.
                for _ in range(2):
                    put(100_000)
                    put(100_000)
                    eventually("the standby's data", lambda: values[-1] in succeed(standby, "get", "k", "--consistency=s").stdout)
                put()
                read_all()
            finally:
                watcher.kill()
