"""`martletctl history` where the end of a key's changes is hard to find."""

import pytest
import sidecars
from harness import Member
from support.status import Operator


def test_a_deletion_at_the_compacted_revision():
    with Member("martlet") as member:
        operator = Operator(member)
        for command in ("put key one", "del key", "compaction 3 --physical"):
            assert operator.run(f"martletctl {command}").returncode == 0
        assert operator.run("martletctl history key").stdout == "3 DELETE\n"
        assert operator.run("martletctl put key two").returncode == 0
        assert operator.run("martletctl history key").stdout == "3 DELETE\n4 PUT two\n"
        assert operator.run("martletctl history key --limit 2").stdout == "3 DELETE\n4 PUT two\n"


@pytest.mark.parametrize("kind", [pytest.param("martlet", marks=pytest.mark.slow), "etcd"])
def test_behind_a_proxy(kind):
    """Only a progress notification shows that a deleted key has no further changes, and etcd's proxy sends none."""
    with Member("martlet") as member, sidecars.proxy(member.endpoint, kind=kind) as proxy:
        operator = Operator(member, f"--endpoints={proxy.endpoint}", "--command-timeout=2s")
        for command in ("put key one", "del key", "put other two"):
            assert operator.run(f"martletctl {command}").returncode == 0
        assert operator.run("martletctl history other").stdout == "4 PUT two\n"
        done = operator.run("martletctl history key")
        if kind == "etcd":
            assert done.returncode != 0 and "ignores a watch's progress requests" in done.stderr, done
        else:
            assert (done.returncode, done.stdout) == (0, "2 PUT one\n3 DELETE\n"), done
