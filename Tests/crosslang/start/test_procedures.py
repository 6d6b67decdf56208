"""Ordinary procedures that work with etcd work with Martlet."""

import contextlib
import pathlib

import pytest
import runbooks
from cluster_load import eventually
from harness import STEADY, etcdctl, free_port
from managed import ManagedCluster
from support import starts
from support.repairs import keys, martletutl, put, set_aside, start_all
from support.status import Operator

pytestmark = pytest.mark.exhaustive

# Where Martlet refuses, the data that etcd puts at risk.
PROCEDURES = {
    runbooks.karmada_drains_two_nodes: None,
    runbooks.a_pod_changes_its_node_during_a_change_to_https: None,
    runbooks.a_member_migrates_while_another_is_down: None,
    runbooks.kubeadm_rolls_back_to_a_copy_of_a_running_member: None,
    runbooks.kubeadm_replaces_a_member: None,
    runbooks.k3s_resets_the_cluster: None,
    runbooks.openshift_restores_a_snapshot: None,
    runbooks.a_script_moves_a_restore_over_the_old_files: "the writes since the snapshot, whose only copy it deletes",
    runbooks.talos_recovers_from_the_database_file: None,
    runbooks.compose_unpacks_all_volumes_on_another_host: None,
    runbooks.compose_recreates_a_single_container_with_another_address: None,
    runbooks.a_directory_moves_to_another_disk: None,
    runbooks.a_member_restarts_without_the_initial_flags: None,
    runbooks.a_single_member_is_copied_before_and_after_its_stop: None,
    runbooks.a_member_moves_with_its_log_to_another_path: None,
    runbooks.a_restored_volume_returns_after_its_pod_had_another_address: None,
}
CASES = [pytest.param(kind, variant, marks=[pytest.mark.etcd_side] if kind == "etcd" else [pytest.mark.slow] * (variant == "plain"))
         for kind in ("martlet", "etcd") for variant in ("plain", "wal-dir", "certificates", "force", "machine")]


@pytest.fixture
def cleanup():
    with contextlib.ExitStack() as stack:
        yield stack


def assert_serves(node) -> None:
    put(node.start(), "after")
    assert eventually("a read", lambda: etcdctl(node, "get", "k", "--print-value-only")).stdout == "v\n"


@pytest.mark.parametrize(("kind", "variant"), CASES)
@pytest.mark.parametrize("procedure", PROCEDURES)
def test_procedure(procedure, kind, variant, tmp_path, cleanup):
    site = runbooks.Site(kind, variant, tmp_path, cleanup)
    node = procedure(site)
    if variant == "force":
        node.flags.append("--force-new-cluster")
    if variant == "machine":
        node.copy_volume()
        starts.change_machine(node)
    if kind == "martlet":
        assert starts.check(node)["ok"] == (not PROCEDURES[procedure])
    if kind == "martlet" and PROCEDURES[procedure]:
        assert "To use that file, restore it" in starts.refusal(node)
        node.shell("rm -r restored")
        site.restore(node, "data/member/snap/db", "--skip-hash-check")
        node.shell("rm -r data; mv restored data")
    assert_serves(node)


def last(*names: str):
    return lambda paths: sorted(paths, key=lambda path: [str(path).endswith(name) for name in reversed(names)])


@pytest.mark.parametrize(("size", "flags"), [(1, []), (3, []), (3, ["--force-new-cluster"])])
@pytest.mark.parametrize("order", [("witness.tmp", ".log"), (".log", "witness.tmp"), ("store.mdb",), ("snap/db",)], ids="-".join)
def test_a_running_member_is_copied_in_any_order(order, size, flags, tmp_path, cleanup):
    site = runbooks.Site("martlet", "plain", tmp_path, cleanup)
    node = runbooks.kubeadm_rolls_back_to_a_copy_of_a_running_member(site, last(*order), size)
    if flags:
        node.renumber()
    node.flags += flags
    assert_serves(node)
    assert "may lack the writes" in node.whole_log()
    node.kill()
    if size == 1:
        assert bool(set_aside(node)) == (".log" in order)
    assert_serves(node)


@pytest.mark.slow
def test_a_log_that_is_cut_off_in_place_is_no_copy(tmp_path, cleanup):
    node, = runbooks.Site("martlet", "plain", tmp_path, cleanup).found(1)
    segment, = pathlib.Path(node.directory).glob("data/member/log/*.log")
    earlier = segment.read_bytes()
    put(node, "acknowledged")
    node.kill()
    segment.write_bytes(earlier)
    assert "has no peer" in starts.refusal(node)


@pytest.mark.parametrize(("omits", "is_copy"), [("--initial-", False), pytest.param("--initial-cluster", True, marks=pytest.mark.slow)])
def test_a_needless_force_evicts_nobody_without_the_initial_flags(omits, is_copy, tmp_path, cleanup):
    node, other, _ = runbooks.Site("martlet", "plain", tmp_path, cleanup).found(3, STEADY)
    node.stop()
    put(other, "later")
    if is_copy:
        node.copy_volume()
    node.omits = omits
    node.flags.append("--force-new-cluster")
    assert "later" in keys(node.start()) and "is not applied" in node.whole_log()


@pytest.mark.parametrize("moved", [1, pytest.param(2, marks=pytest.mark.slow)])
def test_containers_on_a_host_without_serial_numbers_get_other_addresses_at_a_reboot(moved):
    with ManagedCluster(3) as cluster:
        _, b, c = cluster.members
        for member in cluster.members:
            member.kill()
            starts.change_place(member, boot="earlier", hardware="")
        b.peer_port, c.peer_port = (c.peer_port, b.peer_port) if moved == 2 else (b.peer_port, free_port())
        start_all(cluster.members)
        Operator(cluster).wait_until_healthy()


@pytest.mark.slow
def test_a_recovered_member_that_once_joined_does_not_join_again():
    with ManagedCluster(2) as cluster:
        survivor = cluster.members[1]
        for member in cluster.members:
            member.kill()
        martletutl(survivor, "recover", "--yes")
        assert starts.attempt(survivor) == "serves"
        assert "joining a cluster" not in survivor.whole_log()
