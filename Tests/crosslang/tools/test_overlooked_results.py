"""Results that a script or an operator must not overlook."""

import random
import subprocess

import pytest
from harness import Member
from member_tools import succeed, tool

pytestmark = pytest.mark.slow


def test_a_transaction_that_does_nothing_fails(tmp_path):
    (tmp_path / "etcdctl").symlink_to(tool("martletctl"))
    with Member("martlet") as member:
        def status(program, text: str) -> int:
            words = [program, f"--endpoints={member.endpoint}", "txn"]
            return subprocess.run(words, input=text, text=True, capture_output=True, check=False).returncode

        claim = 'create("k") = "0"\n\nput k mine\n\n'
        assert [status(tool("martletctl"), claim + "\n") for _ in range(2)] == [0, 1]
        assert status(tool("martletctl"), claim + "get k\n\n") == 0
        assert status(tmp_path / "etcdctl", claim + "\n") == 0


def test_usage_names_the_prefix_whose_deleted_keys_fill_the_store():
    with Member("martlet") as member:
        succeed(member, "put", "config/a", "v")
        for number in range(30):
            succeed(member, "put", f"jobs/{number}", random.Random(number).randbytes(60_000).hex())
        succeed(member, "del", "jobs/", "--prefix")
        assert "largest history is that of" in (errors := succeed(member, "usage").stderr) and "jobs/" in errors
