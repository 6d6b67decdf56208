"""Copies of data directories: beside their originals as in a drill, or in their place as in a move."""

import copy
import os
import pathlib
import shutil
import subprocess

import backups
import pytest
from cluster_load import eventually
from harness import START_SECONDS, Cluster, Member, etcdctl, free_port
from managed import ManagedCluster, ManagedMember, program
from support.adoption import OldCluster
from support.releases import run_release
from support.starts import change_place
from support.status import Operator, Step, remedy

pytestmark = pytest.mark.exhaustive

IS_COPY = "one data directory is a copy of the other"
WAITS = "this data directory may be a copy"


@pytest.fixture
def clone(tmp_path):
    """Copies a stopped member. The copy has other ports."""
    made = []

    def make(original: Member) -> Member:
        twin = copy.copy(original)
        twin.directory, twin.process = str(tmp_path / f"copy-{len(made)}"), None
        twin.port, twin.peer_port = free_port(), free_port()
        twin.data, twin.flags = pathlib.Path(twin.directory, "data"), list(original.flags)
        twin.data.parent.mkdir()
        subprocess.run(["cp", "-a", f"{original.directory}/data", twin.data], check=True)
        made.append(twin)
        return twin
    yield make
    for twin in made:
        twin.close()


def utl(*arguments: object) -> None:
    subprocess.run([program("martletutl"), *map(str, arguments)], check=True, capture_output=True)


def start(*members: Member) -> None:
    for member in members:
        member.start(wait=False)
    for member in members:
        member.wait_until_healthy()


def stop(*members: Member) -> None:
    for member in members:
        member.stop()


def expect(member: Member, text: str) -> None:
    """Starts a member, which must log the text instead of serving."""
    pathlib.Path(member.log_path).unlink(missing_ok=True)
    is_marked = pathlib.Path(member.directory, "data/member/COPY").exists()
    member.start(wait=False)
    eventually(text, lambda: text in member.whole_log() or member.is_healthy(), pause=0.2)
    assert text in member.whole_log(), f"the copy of {member.name} serves"
    if text == IS_COPY:
        assert member.process.wait(START_SECONDS) == (78 if is_marked else 1)


def ctl(member: Member, command: str) -> str:
    return Step(Operator(member), "", f"martletctl {command}").run().strip()


def introduce(copies: list[Member]) -> None:
    for twin in copies:
        twin.initial_cluster = ",".join(f"{other.name}={other.peer_url}" for other in copies)


def wait_until_listed(copies: list[Member]) -> None:
    eventually("the copies' URLs", lambda: all(twin.peer_url in ctl(copies[0], "member list") for twin in copies))


@pytest.mark.parametrize("kind", ["managed", "flags"])
def test_restarted_clones_never_take_the_place_of_a_stopped_member(clone, kind):
    with ManagedCluster(3) if kind == "managed" else Cluster("martlet") as cluster:
        a, b, c = cluster.members
        stop(a, b, c)
        copies = [clone(member) for member in cluster.members]
        start(a, b)
        listed = ctl(a, "member list")
        expect(copies[2], WAITS)
        Operator(a).wait_for_problem(f"a copy of {c.name} waits")
        expect(copies[0], IS_COPY)
        c.start()
        assert copies[2].process.wait(START_SECONDS) == 1
        c.stop()
        expect(copies[2], IS_COPY)
        c.start()
        ctl(c, "put k v")
        assert ctl(a, "member list") == listed
        if kind == "managed":
            assert copies[0].endpoint not in cluster.admin_config.read_text()
        Operator(cluster).wait_until_healthy()


def test_a_clone_with_unchanged_advertised_urls_remembers_what_it_is(clone):
    with Cluster("martlet", 2) as cluster:
        original = cluster.members[1]
        original.stop()
        twin = clone(original)
        twin.flags.append(f"--initial-advertise-peer-urls={original.peer_url}")
        original.start()
        expect(twin, IS_COPY)
        original.stop()
        expect(twin, IS_COPY)


def test_the_copy_of_a_sole_voter_leads_its_learners_only_at_the_listed_address(clone):
    with Member("martlet") as original:
        ctl(original, f"member add learner --learner --peer-urls=http://127.0.0.1:{free_port()}")
        original.stop()
        twin = clone(original)
        twin.flags.append(f"--initial-advertise-peer-urls={original.peer_url}")
        expect(twin, WAITS)
        twin.stop()
        twin.peer_port = original.peer_port
        ctl(twin.start(), "put k v")


@pytest.mark.parametrize("size", [2, 3])
def test_a_managed_member_moves_with_its_files_and_shuts_out_the_original(clone, size):
    with ManagedCluster(size) as cluster:
        *others, original = cluster.members
        ctl(original, "put k v")
        original.stop()
        moved = clone(original).start()
        eventually("the member list", lambda: moved.peer_url in ctl(moved, "member list"))
        assert ctl(moved, "get k --print-value-only") == "v"
        stop(moved, *others)
        others[0].start(wait=False)
        expect(original, IS_COPY)
        moved.start()


def test_an_outdated_copy_needs_an_operator_and_the_members_that_have_its_writes(clone):
    with Cluster("martlet") as cluster:
        a, b, c = cluster.members
        c.stop()
        outdated = clone(c)
        c.start()
        b.stop()
        ctl(a, "put k acknowledged")
        stop(a, c)
        b.start(wait=False)
        expect(outdated, WAITS)
        a.start()
        remedy([a, b], f"a copy of {c.name} waits", {"accept the copy": Step.run})
        assert ctl(outdated, "get k --print-value-only") == "acknowledged"


def test_an_operator_confirms_a_move_without_a_quorum(clone):
    with Cluster("martlet") as cluster:
        a, b, c = cluster.members
        c.stop()
        moved = clone(c)
        c.start()
        expect(moved, IS_COPY)
        ctl(a, "put k v")
        stop(b, c)
        utl("confirm-move", f"--data-dir={moved.data}")
        assert ctl(moved.start(), "get k --print-value-only") == "v"
        expect(c, IS_COPY)


@pytest.mark.parametrize("kind", ["managed", "flags"])
def test_copies_of_all_members_never_mix_with_originals_that_return(clone, kind):
    with ManagedCluster(2) if kind == "managed" else Cluster("martlet") as cluster:
        ctl(cluster.members[0], "put k original")
        stop(*cluster.members)
        copies = [clone(member) for member in cluster.members]
        introduce(copies)
        start(*copies)
        assert ctl(copies[1], "get k --print-value-only") == "original"
        ctl(copies[0], "put k copy")
        copies[-1].stop()
        cluster.members[-1].start(wait=False)
        if kind == "flags":
            original = cluster.members[-1]
            eventually("the refusal", lambda: "a copy of the cluster" in original.whole_log() or original.is_healthy())
            assert not original.is_healthy()
        start(*cluster.members[:-1], copies[-1])
        assert ctl(cluster.members[-1], "get k --print-value-only") == "original"
        assert ctl(copies[-1], "get k --print-value-only") == "copy"
        if kind == "managed":
            wait_until_listed(copies)
            token = ctl(copies[0], "member invite")
            assert ctl(cluster.member("new", token).start(), "get k --print-value-only") == "copy"


def test_copies_of_all_members_correct_their_member_list_although_the_originals_have_returned(clone):
    with ManagedCluster(2) as cluster:
        stop(*cluster.members)
        copies = [clone(member) for member in cluster.members]
        start(*copies)
        wait_until_listed(copies)
        # As if the originals had returned before the correction.
        ctl(copies[0], f"member update b --peer-urls {cluster.members[1].peer_url}")
        copies[1].stop()
        start(*cluster.members)
        listed = ctl(cluster.members[0], "member list")
        start(copies[1])
        wait_until_listed(copies)
        assert ctl(cluster.members[0], "member list") == listed


def test_copies_of_all_members_leave_the_originals_backup_alone(clone, tmp_path):
    target = tmp_path / "backup"
    target.mkdir()
    with Cluster("martlet", 2, flags=[f"--backup-url=file://{target}"]) as cluster:
        eventually("a verification", lambda: Operator(cluster).status().get("backup", {}).get("verified"), pause=0.3)
        stop(*cluster.members)
        before = backups.objects(target)
        copies = [clone(member) for member in cluster.members]
        introduce(copies)
        start(*copies)
        ctl(copies[0], "put k copy")
        backups.wait_for_backup(copies[0], target)
        assert [item for item in backups.objects(target) if item.history == before[0].history] == before


def test_a_copied_read_replica_and_a_copied_sole_voter_stop(clone):
    with ManagedCluster(1) as cluster:
        founder = cluster.members[0]
        founder.stop()
        image = clone(founder)
        founder.start()
        replica = cluster.join("r", "--read-replica")
        replica.stop()
        twin = clone(replica)
        replica.start()
        expect(twin, IS_COPY)
        replica.stop()
        ctl(clone(replica).start(), "put k v")
        expect(image, IS_COPY)
        assert IS_COPY in image.fails(command=[program("martlet"), "admin-config", f"--data-dir={image.data}"])
        utl("recover", f"--data-dir={image.data}", "--yes")
        assert ctl(image.start(), "get k") == ""
        assert image.endpoint not in cluster.admin_config.read_text()


def test_a_copy_leaves_the_administrators_file_alone_before_its_place_is_saved(clone):
    with ManagedCluster(1) as cluster:
        founder = cluster.members[0]
        founder.stop()
        image = clone(founder)
        before = cluster.admin_config.read_text()
        (image.data / "member/PLACE.tmp").mkdir()
        image.start()
        eventually("the failed update", lambda: "failed to update a file" in image.whole_log())
        image.stop()
        assert cluster.admin_config.read_text() == before


def test_a_detached_copy_is_a_cluster_of_its_own(clone):
    with Cluster("martlet", 2) as cluster:
        original = cluster.members[1]
        ctl(original, "put k v")
        original.stop()
        twin = clone(original)
        original.start()
        expect(twin, IS_COPY)
        introduce([twin])
        source = twin.data.rename(twin.data.with_name("source"))
        utl("detach", f"--from={source}", f"--data-dir={twin.data}", f"--name={twin.name}",
            f"--initial-cluster={twin.initial_cluster}", f"--initial-advertise-peer-urls={twin.peer_url}")
        assert etcdctl(twin.start(), "del", "k").stdout == "1\n"
        assert ctl(original, "get k --print-value-only") == "v"


def test_a_restore_drill_leaves_the_administrators_file_alone(tmp_path):
    key, snapshot = tmp_path / "recovery.key", tmp_path / "snapshot.db"
    with ManagedCluster(1) as cluster:
        cluster.eventually("authority", "recovery-key", str(key))
        cluster.ctl("snapshot", "save", str(snapshot))
        drill = cluster.member("drill", flags=["--keep-data", f"--recovery-key-file={key}"])
        utl("snapshot", "restore", snapshot, f"--data-dir={drill.data}")
        for flags in ([], [f"--admin-config={cluster.admin_config}"]):
            drill.flags[2:] = flags
            expect(drill, "belongs to another cluster")
            assert drill.process.wait(START_SECONDS) == 1
        drill.flags[2:] = [f"--admin-config={tmp_path}/drill.yaml"]
        drill.start()
        # As on another machine, where the directory that has written the file does not exist.
        founder = cluster.members[0]
        founder.stop()
        shutil.rmtree(founder.data)
        assert "belongs to another cluster" in drill.fails(
            command=[program("martlet"), "admin-config", f"--data-dir={drill.data}"])
        assert drill.endpoint not in cluster.admin_config.read_text()


def test_a_reinstalled_founder_is_replaced(tmp_path):
    with ManagedCluster(3) as cluster:
        founder: ManagedMember = cluster.members[0]
        founder.stop()
        shutil.rmtree(founder.data)
        founder.start(command=[*founder.command(), f"--admin-config={tmp_path}/new.yaml"])
        operator = Operator(cluster)
        eventually("the cause", lambda: "unknown authority" in operator.wait_for_problem("down")["cause"])
        assert "to trust it" not in operator.run("martletctl status").stdout

        def replace(step: Step) -> None:
            founder.stop()
            shutil.rmtree(founder.data)
            founder.token = step.run().strip()
            founder.start()
        remedy(operator, "down", {"another cluster": replace})


@pytest.mark.parametrize("event", ["chown", "detached device", "other machine"])
def test_a_renumbered_directory_is_a_copy_only_in_another_machine(event):
    with Cluster("martlet", 2) as cluster:
        member = cluster.members[1]
        member.stop()
        if event == "chown":
            subprocess.run(["chown", "-R", str(os.getuid()), member.directory], check=True)
        elif "\nhardware \n" in pathlib.Path(member.directory, "data/member/PLACE").read_text():
            pytest.skip("no hardware is visible")
        else:
            change_place(member, boot="earlier", hardware="{} 00" if event == "detached device" else "00")
        member.peer_port = free_port()
        introduce(cluster.members)
        member.start(wait=False)
        eventually("a decision", lambda: WAITS in member.whole_log() or member.is_healthy(), pause=0.2)
        assert (WAITS in member.whole_log()) == (event == "other machine")


def test_a_sole_voter_starts_after_a_remount_although_it_cannot_save_its_place():
    with Member("martlet") as member:
        ctl(member, f"member add learner --learner --peer-urls=http://127.0.0.1:{free_port()}")
        member.stop()
        change_place(member, device="0")
        pathlib.Path(member.directory, "data/member/PLACE.tmp/obstacle").mkdir(parents=True)
        ctl(member.start(), "put k v")
        eventually("the warning", lambda: "failed to update a file" in member.whole_log())


def test_members_are_adopted_while_their_volumes_change_machines():
    with OldCluster() as cluster:
        for member in cluster.old:
            member.adopt(*([cluster.invite()] if member is not cluster.old[0] else []))
            member.stop()
            change_place(member, device="0")
            member.start()
        cluster.ctl("put", "k", "v")


@pytest.mark.release
def test_a_member_migrates_as_in_etcds_guide_and_returns_to_the_last_release(clone):
    cluster = Cluster("martlet")
    for member in cluster.members:
        run_release(member)
    with cluster:
        a, b, c = cluster.members
        for member in (b, c):
            member.stop()
            del member.command
            member.start()
        c.stop()
        moved = clone(c)
        ctl(b, f"member update {c.name} --peer-urls={moved.peer_url}")
        ctl(moved.start(), "put k v")
        moved.stop()
        run_release(moved).start()
        a.stop()
        eventually("a read", lambda: etcdctl(moved, "get", "k", check=False).stdout == "k\nv\n")
