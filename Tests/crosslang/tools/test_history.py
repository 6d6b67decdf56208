"""`martletctl history` at the boundary of a compaction."""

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
