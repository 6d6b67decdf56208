"""A lost write leaves an intact, but outdated record in the store."""

import re

import damage
import pytest
import stores
from harness import Member
from member_tools import martletctl, succeed
from support.unlinted import refusal

pytestmark = pytest.mark.slow

USERS = b"mreplica.auth"


def stored_users(member: Member) -> bytes:
    """Stops the member, and returns the record with its key. The defragmentation removes earlier versions from the file."""
    assert member.stop() == 0
    stores.martletutl("defrag", f"--data-dir={member.directory}/data")
    content = damage.store(member).read_bytes()
    # LMDB's node begins with the length of the value, flags, and the length of the key.
    node = re.search(b"(..)\0\0\0\0" + re.escape(bytes([len(USERS), 0]) + USERS), content, re.DOTALL)
    return content[node.end() - len(USERS):node.end() + int.from_bytes(node[1], "little")]


def test_a_replaced_password_does_not_return(tmp_path):
    with Member("martlet", ["--bcrypt-cost=4"], str(tmp_path)) as member:
        succeed(member, "user", "add", "root:old")
        old = stored_users(member)
        succeed(member.start(), "user", "delete", "root")
        succeed(member, "user", "add", "root:new")
        new = stored_users(member)
        assert len(old) == len(new) and old != new
        store = damage.store(member)
        intact = store.read_bytes()

        store.write_bytes(intact.replace(new, old))
        assert "metadata is missing or outdated" in refusal(member)

        store.write_bytes(intact)
        member.start()
        with store.open("r+b") as file:
            for found in re.finditer(re.escape(new), file.read()):
                file.seek(found.start())
                file.write(old)
        assert martletctl(member, "scrub", check=False).returncode != 0
        assert member.process.wait(60) == 1
