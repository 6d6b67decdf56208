"""The feature level rises when all members offer it. From then on, released versions, which skip
log operations that they do not know, get neither entries nor data directories."""

import pathlib
import re
import urllib.request

import grpc
import pytest
from cluster_load import eventually
from harness import START_SECONDS, Cluster, Member, etcdctl, paused
from support.releases import HOLD, needs_release, use_released_version
from support.unlinted import APP, Liar, block, entry, message, number

pytestmark = pytest.mark.slow


def level(member):
    with urllib.request.urlopen(f"http://{member.endpoint}/metrics", timeout=30) as response:
        return int(re.search(r"\nmartlet_feature_level (\d+)", response.read().decode())[1])


def directory_format(member):
    return pathlib.Path(member.directory, "data/member/IDENTITY").read_text().splitlines()[1]


def test_one_member_holds_the_level_back():
    cluster = Cluster("martlet")
    *others, holder = cluster.members
    holder.flags.append(HOLD)
    with cluster:
        for member in others:
            eventually("a log line", lambda m=member: "holds the feature level" in m.whole_log())
        etcdctl(holder, "put", "a", "1")
        assert {(level(m), directory_format(m)) for m in cluster.members} == {(1, "format 1")}
        holder.stop()
        holder.flags.remove(HOLD)
        holder.start()
        eventually("level 8", lambda: {level(m) for m in cluster.members} == {8})
        eventually("the format", lambda: {directory_format(m) for m in cluster.members} == {"format 8"})
        # The level does not fall.
        holder.stop()
        holder.flags.append(HOLD)
        holder.start()
        eventually("the warning", lambda: "--max-feature-level has no effect" in holder.whole_log())
        etcdctl(holder, "put", "a", "2")
        assert level(holder) == 8
        with Liar(cluster, holder, level="1") as released:
            assert released.send() == grpc.StatusCode.FAILED_PRECONDITION


def test_a_member_stops_at_an_unknown_operation():
    """The entry comes from a stand-in for a leader of a later release."""
    with Cluster("martlet", flags=[HOLD]) as cluster:
        member, *others = cluster.members
        with Liar(cluster, member) as leader:
            # Both stop before either is killed, or the remaining two could elect a leader.
            with paused(others[0].process), paused(others[1].process):
                for other in others:
                    other.kill()

            def status():
                text = etcdctl(member, "endpoint", "status", "-w", "fields", check=False).stdout
                return {name: int(value) for name, value in re.findall(r'"(Raft\w+)" : (\d+)', text)}
            # Another term for the last committed entry would be a second history.
            old = eventually("the status", status)["RaftTerm"]

            def append():
                if found := status():
                    index, term = found["RaftIndex"], old + 100
                    unknown = entry(term, index + 1, number(1, 5) + block(2999, b"new"))
                    leader.send(message(APP, leader.sender, leader.target, term, log_term=old, index=index,
                                        commit=index + 1, entries=(unknown,)))
                return member.process.poll() is not None
            eventually("the member stops", append, seconds=60, pause=0.5)
        assert member.process.returncode == 1
        assert "unknown operation (2999)" in member.whole_log()


@needs_release
def test_a_released_version_cannot_open_a_directory_of_a_higher_level():
    with Member("martlet", [HOLD]) as held, Member("martlet") as raised:
        eventually("the format", lambda: directory_format(raised) == "format 8")
        for member in (held, raised):
            etcdctl(member, "put", "a", "1")
            member.kill()
            use_released_version(member)
        assert etcdctl(held.start(), "get", "a").stdout == "a\n1\n"
        assert raised.start(wait=False).process.wait(START_SECONDS) == 1
        assert "written by a newer release (format 8" in raised.log()
        del raised.command
        assert etcdctl(raised.start(), "get", "a").stdout == "a\n1\n"


@needs_release
@pytest.mark.parametrize("is_held", [True, False], ids=["level 1", "level 8"])
def test_a_released_version_joins(is_held):
    with Cluster("martlet", size=1, flags=[HOLD] if is_held else []) as cluster:
        first, = cluster.members
        etcdctl(first, "put", "a", "1")
        eventually("the level", lambda: level(first) == (1 if is_held else 8))
        joiner = cluster.joiner()
        eventually("the member is added", lambda: etcdctl(
            first, "member", "add", joiner.name, "--learner", f"--peer-urls={joiner.peer_url}"))
        use_released_version(joiner)
        joiner.start(wait=False)
        if not is_held:
            reason = "feature level 8, which requires Martlet 0.5.0 or later"
            for member in (joiner, first):
                eventually("the reason is logged", lambda m=member: reason in m.whole_log())
            assert "applied snapshot" not in joiner.whole_log()
            # After an upgrade it joins with the same directory.
            joiner.kill()
            del joiner.command
            joiner.start(wait=False)
        eventually("the joiner has the data", lambda: etcdctl(
            joiner, "get", "a", "--consistency=s").stdout == "a\n1\n")
        assert level(first) == (1 if is_held else 8)
