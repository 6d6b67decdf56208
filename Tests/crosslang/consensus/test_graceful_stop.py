"""After SIGTERM, the store of a single member holds its whole log, so that offline tools accept the directory."""

import contextlib
import signal
import subprocess

from harness import STOP_SECONDS, Member, etcdctl
from member_tools import martletctl
from stores import martletutl
from support.hung_disk import HungDisk, build_library


def test_an_entry_without_a_waiting_client_is_applied(tmp_path):
    member = Member("martlet")
    with HungDisk(member, build_library(tmp_path)) as disk, member:
        etcdctl(member, "put", "early", "data")
        disk.wanted = lambda site: site.thread == "martlet-log"
        martletctl(member, "put", "late", "data", "--command-timeout=200ms", check=False)
        _, write = disk.hanging.get(timeout=STOP_SECONDS)
        disk.wanted = lambda site: False
        member.process.send_signal(signal.SIGTERM)
        # Long enough for the member to reach its last flush.
        with contextlib.suppress(subprocess.TimeoutExpired):
            member.process.wait(0.5)
        write.close()
        assert member.process.wait(STOP_SECONDS) == 0
        martletutl("snapshot", "save", tmp_path / "saved.db", f"--data-dir={member.directory}/data")
