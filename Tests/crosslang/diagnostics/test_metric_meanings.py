"""Metrics mean what they mean in etcd: under the same workload with faults, every metric of etcd
exists in Martlet and moves if it moves there, unless the guide lists it as a difference."""

import concurrent.futures
import fnmatch
import json
import re

import pytest
from cluster_load import eventually
from harness import ROOT, Cluster, Member, etcdctl
from support.metric_workload import FLAGS, Workload, total
from support.unlinted import scrape, value

pytestmark = pytest.mark.slow

# No package of etcd 3.6 or 3.7 can be installed. These are the metrics that they add to 3.5.
LATER_RELEASES = {
    "etcd_server_feature_enabled": {"name", "stage"},
    "etcd_server_range_duration_seconds": {"le", "success"},
    "etcd_server_request_duration_seconds": {"le", "success", "type"},
    "etcd_network_known_peers": {"Local", "Remote"},
    **{f"etcd_debugging_server_watch_send_loop_{name}_seconds": {"le"} for name in (
        "watch_stream_duration", "watch_stream_duration_per_event", "control_stream_duration",
        "progress_duration")},
}
# etcd 3.5 shows these only after an event that the workload does not cause.
RARE = {"etcd_network_server_stream_failures_total": {"API", "Type"},
        "etcd_network_peer_received_failures_total": {"From"},
        "etcd_network_snapshot_send_failures": {"To"},
        "etcd_network_snapshot_receive_failures": {"From"},
        "etcd_http_received_total": {"method"}}
# Whether these move depends on the moment of a scrape or on a race, in etcd as well.
INCIDENTAL = {
    "etcd_debugging_mvcc_pending_events_total", "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_mvcc_db_open_read_transactions", "etcd_disk_defrag_inflight",
    "etcd_network_snapshot_send_inflights_total", "etcd_network_snapshot_receive_inflights_total",
    "etcd_server_snapshot_apply_in_progress_total", "etcd_server_read_indexes_failed_total",
    "etcd_network_peer_sent_failures_total", "etcd_network_peer_round_trip_time_seconds",
    "etcd_cluster_version", "process_start_time_seconds", "process_virtual_memory_bytes", *RARE,
    # etcd keeps its member list in the v2 store, and counts those operations too.
    "etcd_debugging_store_reads_total", "etcd_debugging_store_writes_total",
    "os_fd_used",  # etcd updates it every ten minutes.
    # etcd 3.5 leaves out the last batch of a compaction, which is the only one here.
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
    "etcd_server_is_learner",  # etcd 3.5 does not set it on a learner that starts from a snapshot.
}


def listed_as_absent() -> list[str]:
    """The patterns in the guide's table of metrics."""
    text = (ROOT / "Sources/Guides/differences.md").read_text().partition("\n## Metrics\n")[2]
    rows = re.findall(r"^\| (.*?) \| absent", text.partition("\n## ")[0], re.MULTILINE)
    return re.findall(r"`(.*?)`", " ".join(rows))


def run_workload(kind: str, folder) -> Workload:
    with Cluster(kind, flags=FLAGS, release="3.5") as cluster:
        return Workload(cluster, folder).run()


@pytest.mark.etcd
@pytest.mark.exhaustive
def test_every_metric_exists_and_moves_as_in_etcd(tmp_path):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        ours, theirs = pool.map(run_workload, ["martlet", "etcd"], [tmp_path] * 2)
    our_types, their_types = ours.types(), theirs.types()
    labels = LATER_RELEASES | RARE | {name: theirs.labels(name) for name in their_types}
    absent = {pattern: fnmatch.filter(labels, pattern) for pattern in listed_as_absent()}
    wrong = [f"{pattern}: listed as absent, but etcd lacks it or Martlet has it"
             for pattern, names in absent.items() if not names or set(names) & our_types.keys()]
    for name in sorted(labels.keys() - {name for names in absent.values() for name in names}):
        if name not in our_types:
            wrong.append(f"{name}: missing")
        elif ours.labels(name) != labels[name]:
            wrong.append(f"{name}: labels {ours.labels(name)} instead of {labels[name]}")
        elif name in their_types and our_types[name] != their_types[name]:
            wrong.append(f"{name}: {our_types[name]} instead of {their_types[name]}")
        elif name in their_types.keys() - INCIDENTAL and (
                ours.has_moved(name) != theirs.has_moved(name)):
            wrong.append(f"{name}: moves only in {'Martlet' if ours.has_moved(name) else 'etcd'}")
    assert not wrong, "\n".join(wrong)
    for name in ("etcd_server_proposals_failed_total", "etcd_server_slow_read_indexes_total",
                 "etcd_server_learner_promote_failures", "etcd_server_request_duration_seconds",
                 "etcd_server_is_learner"):
        assert ours.has_moved(name), name


def test_sizes_follow_the_writes_and_a_quiet_member_commits():
    with Member("martlet", ["--store-compression=false"]) as member:
        for number in range(4):
            etcdctl(member, "put", f"key{number}", stdin="x" * 500_000)
        for name in ("etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes"):
            assert value(scrape(member), name) >= 2_000_000, name
        eventually("a commit", lambda: total(
            scrape(member), "etcd_disk_backend_commit_duration_seconds"), pause=0.5)


def test_requests_have_the_types_of_etcd():
    with Member("martlet") as member:
        etcdctl(member, "put", "a", "1")
        revision = json.loads(etcdctl(member, "get", "a", "-w", "json").stdout)["header"]["revision"]
        etcdctl(member, "txn", stdin="\n\nget a\n\n\n")
        etcdctl(member, "txn", stdin="\n\nput a 2\n\n\n")
        etcdctl(member, "compaction", str(revision))
        etcdctl(member, "role", "add", "reader")
        assert etcdctl(member, "lease", "revoke", "1234", check=False).returncode != 0
        families = scrape(member)
        samples = families["etcd_server_request_duration_seconds"]["samples"]
        counts = {(labels["type"], labels["success"]): number
                  for name, labels, number in samples if name.endswith("_count")}
        assert counts == {("LeaseRevoke", "false"): 1} | {(name, "true"): 1 for name in (
            "Put", "Range", "ReadonlyTxn", "Txn", "Compaction", "AuthRoleAdd")}
        assert all(number > 0 for name, _, number in samples if name.endswith("_sum"))
        # An error that results from applying a request is no failed proposal.
        assert value(families, "etcd_server_proposals_failed_total") == 0
