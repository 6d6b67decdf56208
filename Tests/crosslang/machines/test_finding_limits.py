"""A member finds its memory limit wherever the system shows it, follows its changes, and learns those of its peers."""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

import pytest
from cluster_load import eventually
from damage import metrics
from harness import STEADY, Cluster, Member, martlet_binary
from member_tools import succeed, wait_for_log
from support.fixtures import api  # noqa: F401
from support.key_load import FLAG, MIB, Writer, churn, fill
from support.memory_limit import (
    LIMIT_BYTES,
    SMALLER_PEER,
    confine,
    nested_group,
    resize,
    state_limit,
)
from support.status import Operator

pytestmark = pytest.mark.slow

FLAGS = [FLAG, STEADY, "--auto-compaction-mode=space"]
RESTART = "restarting with smaller buffers"
REDUCED = "reduced to fit the memory limit"
KEY_BYTES = 2000


def limit(member: Member) -> int:
    return int(metrics(member)["martlet_memory_limit_bytes"])


def wait_for_limit(member: Member, limit_bytes: int) -> None:
    eventually("the new limit", lambda: limit(member) == limit_bytes)


def wait_for_smaller_buffers(member: Member, start_count: int = 2) -> None:
    eventually("the restart", lambda: member.whole_log().count(REDUCED) == start_count and member.is_healthy(), 120)


def fill_half_of_the_lower_limit(api, member: Member) -> None:  # noqa: F811
    with api.patient(member) as channel:
        writer = Writer(channel, 99, KEY_BYTES)
        for _ in range(60 * MIB // KEY_BYTES // writer.key_count):
            writer.write(deletes=False)
    eventually("the end of the flushes", lambda: member.anonymous_bytes() < 110 * MIB)


@contextlib.contextmanager
def hidden_parent(member: Member, folder: pathlib.Path) -> Iterator[None]:
    """As in an LXC container: the member sees no cgroup, and only `MemTotal` shows the limit."""
    meminfo = folder / "meminfo"
    meminfo.write_text(f"MemTotal: {LIMIT_BYTES >> 10:>14} kB\n")
    script = 'mount --bind "$0" /proc/meminfo && mount -t tmpfs none /sys/fs/cgroup && exec "$@"'
    member.command = lambda command=member.command: ["unshare", "--mount", "sh", "-c", script, str(meminfo), *command()]
    with nested_group() as group, confine(member, group):
        yield


@pytest.mark.fast
def test_the_flag_states_a_limit_but_raises_none():
    with state_limit(Member("martlet")) as member:
        assert limit(member) == LIMIT_BYTES
        # The default shrinks, and is no flag that would override the cluster's setting.
        row, = (line.split() for line in succeed(member, "setting", "list").stdout.splitlines() if "backup-buffer-bytes" in line)
        assert "default" in row and "flag" not in row, row
    with state_limit(Member("martlet"), 1 << 55) as member:
        assert limit(member) <= os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGESIZE")


@pytest.mark.fast
@pytest.mark.parametrize("command", [[], ["grpc-proxy", "start"]])
@pytest.mark.parametrize("value", ["128", "-1"])
def test_a_stated_limit_that_is_too_low_is_rejected(command, value, tmp_path):
    done = subprocess.run([martlet_binary(), *command, f"--memory-limit-bytes={value}"], cwd=tmp_path,
                          capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0 and "memory-limit-bytes" in done.stderr.splitlines()[0], done.stderr
    assert not any(tmp_path.iterdir())


@pytest.mark.fast
def test_a_member_has_no_huge_pages():
    with Member("martlet") as member:
        assert "THP_enabled:\t0\n" in pathlib.Path(f"/proc/{member.process.pid}/status").read_text()


@pytest.mark.root
def test_a_limit_that_only_mem_total_shows(api, tmp_path):  # noqa: F811
    member = Member("martlet", FLAGS)
    with hidden_parent(member, tmp_path):
        fill(api, [member], KEY_BYTES)
        Operator(member).wait_for_problem("NOSPACE", "more memory")
        member.kill()
        member.start(wait=False)
        Operator(member).wait_for_problem("NOSPACE", "more memory")


@pytest.mark.root
def test_a_limit_that_falls_and_rises(api):  # noqa: F811
    with nested_group(1024 * MIB) as group, confine(Member("martlet", FLAGS), group) as member:
        succeed(member, "put", "kept", "value")
        # Two copies of this index would not fit after the restart.
        fill_half_of_the_lower_limit(api, member)
        resize(group, 1000 * MIB)
        wait_for_limit(member, 1000 * MIB)
        assert RESTART not in member.whole_log()

        resize(group, LIMIT_BYTES)
        wait_for_smaller_buffers(member)
        fill(api, [member], KEY_BYTES)
        Operator(member).wait_for_problem("NOSPACE", "more memory")

        resize(group, 512 * MIB)
        Operator(member).wait_until_healthy()
        churn(api, [member], KEY_BYTES, 4000)
        assert succeed(member, "get", "kept", "--print-value-only").stdout == "value\n"
        assert member.whole_log().count(RESTART) == 1 and member.process.poll() is None


@pytest.mark.root
@pytest.mark.exhaustive
def test_members_whose_limits_fall_together_restart_in_turn():
    cluster = Cluster("martlet")
    with contextlib.ExitStack() as stack:
        groups = [stack.enter_context(nested_group(1024 * MIB)) for _ in cluster.members]
        for member, group in zip(cluster.members, groups, strict=True):
            confine(member, group)
        stack.enter_context(cluster)
        for group in groups:
            resize(group, 256 * MIB)
        eventually("the first restart", lambda: any(RESTART in member.whole_log() for member in cluster.members))
        assert sum(RESTART in member.whole_log() for member in cluster.members) < 3
        for member in cluster.members:
            wait_for_smaller_buffers(member)
        Operator(cluster).wait_until_healthy()


@pytest.mark.root
@pytest.mark.exhaustive
def test_the_restart_does_not_force_a_new_cluster_again(api):  # noqa: F811
    """The flag is left set from a recovery, and the only peer is down."""
    cluster = Cluster("martlet", size=1, flags=[*FLAGS, "--strict-reconfig-check=false"])
    survivor, = cluster.members
    with nested_group(1024 * MIB) as group, contextlib.ExitStack() as stack:
        confine(survivor, group)
        stack.enter_context(cluster)
        survivor.kill()
        survivor.flags.append("--force-new-cluster")
        survivor.start()
        joiner = cluster.joiner()
        succeed(survivor, "member", "add", joiner.name, f"--peer-urls={joiner.peer_url}")
        joiner.start()
        # With so little memory left, the member does not wait for its peer.
        fill_half_of_the_lower_limit(api, survivor)
        joiner.kill()
        resize(group, LIMIT_BYTES)
        wait_for_log(survivor, "the client port serves only martletctl status")
        assert RESTART in survivor.whole_log()
        joiner.start()
        assert len(eventually("the members", cluster.member_list)) == 2


@pytest.mark.root
@pytest.mark.exhaustive
def test_peers_follow_a_limit_that_rises(api):  # noqa: F811
    cluster = Cluster("martlet", flags=FLAGS)
    *others, small = cluster.members
    with nested_group() as group, contextlib.ExitStack() as stack:
        confine(small, group)
        stack.enter_context(cluster)
        for member in others:
            wait_for_log(member, SMALLER_PEER)
        fill(api, others, KEY_BYTES)
        resize(group, 512 * MIB)
        Operator(cluster).wait_until_healthy()
        churn(api, others, KEY_BYTES, 4000)


@pytest.mark.root
@pytest.mark.release
def test_the_limit_of_a_peer_of_the_last_release_is_learned():
    cluster = Cluster("martlet")
    *others, old = cluster.members
    with nested_group() as group, contextlib.ExitStack() as stack:
        old.command = lambda command=old.command: [os.path.join(os.environ["MARTLET_RELEASED_BIN_DIR"], "martlet"), *command()[1:]]
        confine(old, group)
        stack.enter_context(cluster)
        for member in others:
            wait_for_log(member, SMALLER_PEER)
