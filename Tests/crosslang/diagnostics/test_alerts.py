"""The shipped alert rules and dashboard: each alert fires when it should and only then, every query parses, and
real members serve every metric and label that they use."""

import json
import pathlib
import re
import subprocess
import types

import pytest
import yaml
from backups import wait_for_backup
from cluster_load import eventually
from damage import get
from harness import ROOT, Cluster, Member, free_port
from managed import ManagedCluster
from member_tools import succeed
from monitoring import DASHBOARD, RULES, promtool

pytestmark = pytest.mark.slow

MINUTES = 70
DAY = 86400
GIB = 1 << 30
ALERTS = [rule for group in yaml.safe_load(RULES.read_text())["groups"] for rule in group["rules"]]
BOARD = json.loads(DASHBOARD.read_text())


def steady(value: float) -> str:
    return f"{value}+0x{MINUTES}"


def rising(per_minute: int, start: int = 0) -> str:
    return f"{start}+{per_minute}x{MINUTES}"


def lately(before: float, after: float, minutes: int) -> str:
    """A value that changed for the last `minutes` samples."""
    return f"{before}+0x{MINUTES - minutes}" + f" {after}" * minutes


def series(name: str, instance: str = "a", job: str = "martlet", **labels: str) -> str:
    pairs = {"job": job, "instance": instance, **labels}
    return name + "{" + ",".join(f'{label}="{value}"' for label, value in pairs.items()) + "}"


def standby(name: str, **labels: str) -> str:
    return series(name, "s", "martlet-standby", **labels)


PEER = series("etcd_network_active_peers", Local="a", Remote="b")
FAST_SYNCS = series("etcd_disk_wal_fsync_duration_seconds_bucket", le="0.256")
FAST_TRIPS = series("etcd_network_peer_round_trip_time_seconds_bucket", To="b", le="0.1024")
FREE = series("martlet_disk_free_bytes", use="log")
EXPIRY = series("martlet_certificate_expiry_timestamp_seconds", use="cert-file", subject="a")
CLIENT_EXPIRY = "martlet_client_certificate_expiry_timestamp_seconds"
REPAIRS = series("martlet_repairs_total", cause="store")
QUOTA_USED = series("martlet_store_quota_used_bytes")
MEMORY_USED = series("martlet_store_memory_used_bytes")
QUOTA = series("etcd_server_quota_backend_bytes")
ALARM = series("etcd_debugging_server_alarms", server_id="a", alarm_type="NOSPACE")
APPLIED = standby("martlet_standby_applied_timestamp_seconds")
KEYS = {"limit": "prefix:a", "resource": "keys"}
RATE = {"limit": "user:b", "resource": "rate"}
USED = series("martlet_limit_used", **KEYS)
REJECTIONS = series("martlet_limit_rejections_total", **RATE)

# A healthy cluster, the standby of an idle one, and another program in trouble. One sample per minute, from time 0.
HEALTHY = {
    series("up"): steady(1), series("up", "b"): steady(1), PEER: steady(1),
    series("martlet_feature_level"): steady(6), series("etcd_server_has_leader"): steady(1),
    series("etcd_server_leader_changes_seen_total"): lately(20, 22, 10),
    series("etcd_server_proposals_failed_total"): lately(0, 50, 8),
    series("etcd_server_proposals_pending"): steady(900),
    FAST_SYNCS: rising(100),
    series("etcd_disk_wal_fsync_duration_seconds_bucket", le="1.024"): rising(100),
    series("etcd_disk_wal_fsync_duration_seconds_bucket", le="+Inf"): rising(100),
    FAST_TRIPS: rising(19),
    series("etcd_network_peer_round_trip_time_seconds_bucket", To="b", le="0.8192"): rising(20),
    series("etcd_network_peer_round_trip_time_seconds_bucket", To="b", le="+Inf"): rising(20),
    series("martlet_lagging"): steady(0), series("martlet_scheduling_delay_seconds"): steady(0.015),
    series("process_open_fds"): steady(790), series("process_max_fds"): steady(1000),
    QUOTA_USED: steady(790), QUOTA: steady(1000),
    FREE: steady(11 * GIB), series("martlet_disk_size_bytes", use="log"): steady(100 * GIB),
    ALARM: steady(0), standby("etcd_debugging_server_alarms", server_id="a", alarm_type="NOSPACE"): steady(1),
    REPAIRS: steady(2), series("martlet_repair_in_progress"): steady(0), EXPIRY: steady(31 * DAY),
    series(CLIENT_EXPIRY, user="brief", state="valid"): steady(DAY), series(CLIENT_EXPIRY, user="old", state="unused"): steady(DAY),
    series(CLIENT_EXPIRY, user="app", state="expiring"): "_", series(CLIENT_EXPIRY, user="app", state="locked-out"): "_",
    series("martlet_settings_unusable"): steady(0),
    series("martlet_memory_limit_bytes"): steady(100), MEMORY_USED: steady(39),
    series("martlet_memory_closed_connections_total"): steady(5), series("martlet_recent_crashes"): steady(2),
    series("martlet_tasks_failing"): lately(0, 1, 3), series("martlet_peer_handshakes_failing"): lately(0, 1, 3),
    series("martlet_backup_uploading"): steady(1), series("martlet_backup_uploading", "b"): steady(0),
    series("martlet_backup_lag_seconds"): steady(50), series("martlet_backup_failing"): steady(0),
    series("martlet_backup_gaps_total"): steady(1), series("martlet_backup_verification_failed"): steady(0),
    series("martlet_backup_verified_revision"): steady(7), series("martlet_backup_verified_age_seconds"): steady(2 * DAY),
    series("martlet_backup_verify_interval_seconds"): steady(DAY), series("martlet_backup_verification_failures_total"): steady(1),
    USED: steady(89), series("martlet_limit_max", **KEYS): steady(100), REJECTIONS: lately(0, 500, 8),
    series("martlet_limit_used", **RATE): steady(50), series("martlet_limit_max", **RATE): steady(50),
    series("martlet_audit_lost_lines_total"): lately(0, 9, 30),
    standby("up"): steady(1), standby("etcd_server_has_leader"): steady(0),
    standby("etcd_network_active_peers", Local="s", Remote="a"): steady(0),
    standby("martlet_backup_uploading"): steady(0), standby("martlet_standby_following"): steady(1),
    standby("martlet_standby_listed_age_seconds"): steady(1),
    standby("martlet_standby_lag_revisions"): steady(0), APPLIED: steady(0),
    series("up", job="web"): steady(0), series("process_open_fds", job="web"): steady(99),
    series("process_max_fds", job="web"): steady(100),
}

# Changes to HEALTHY, and exactly the alerts that fire at the end, without the prefix Martlet.
SCENARIOS: list[tuple[dict[str, str], str]] = [
    ({}, ""),
    ({series("up"): lately(1, 0, 2), PEER: lately(1, 0, 2)}, ""),
    ({series("up"): steady(0)}, "MemberDown"),
    ({series("up"): steady(0), series("up", "b"): steady(0)}, "MemberDown ClusterDown"),
    ({series("etcd_server_has_leader"): lately(1, 0, 1)}, ""),
    ({series("etcd_server_has_leader"): lately(1, 0, 3)}, "NoLeader"),
    ({PEER: steady(0)}, "PeerUnreachable"),
    ({series("etcd_server_leader_changes_seen_total"): rising(1)}, "FrequentLeaderChanges"),
    ({series("etcd_server_proposals_failed_total"): rising(1)}, "ProposalsFailing"),
    ({series("etcd_server_proposals_pending"): steady(1100)}, "ProposalsPending"),
    ({FAST_SYNCS: rising(90)}, "SlowDisk"),
    ({FAST_TRIPS: rising(15)}, "SlowNetwork"),
    ({series("martlet_scheduling_delay_seconds"): steady(0.03)}, "ProcessStarved"),
    ({series("martlet_lagging"): lately(0, 1, 1)}, ""),
    ({series("martlet_lagging"): lately(0, 1, 4)}, "MemberBehind"),
    ({series("process_open_fds"): steady(810)}, "FileDescriptorsLow"),
    ({MEMORY_USED: steady(40)}, "MemoryLow"),
    ({series("martlet_memory_limit_bytes"): steady(0)}, ""),
    ({series("martlet_memory_closed_connections_total"): lately(5, 6, 5)}, "ConnectionsClosed"),
    ({series("martlet_recent_crashes"): lately(2, 3, 1)}, "RepeatedRestarts"),
    ({series("martlet_tasks_failing"): steady(1)}, "TaskFailing"),
    ({series("martlet_peer_handshakes_failing"): steady(1)}, "PeerHandshakeFailing"),
    ({QUOTA_USED: steady(810)}, "QuotaNearlyFull"),
    ({QUOTA_USED: steady(960)}, "QuotaNearlyFull QuotaFull"),
    ({QUOTA: steady(0)}, ""),
    ({ALARM: lately(0, 1, 1)}, ""),
    ({ALARM: lately(0, 1, 3)}, "AlarmRaised"),
    ({FREE: steady(9 * GIB)}, "DiskNearlyFull"),
    ({FREE: steady(100 << 20)}, "DiskNearlyFull DiskFull"),
    ({REPAIRS: lately(2, 3, 30), series("martlet_repair_in_progress"): lately(0, 1, 5)}, "MemberRepaired"),
    ({series("martlet_repair_in_progress"): steady(1)}, "RepairStuck"),
    ({series(CLIENT_EXPIRY, user="app", state="expiring"): steady(DAY)}, "ClientCertificateExpiresSoon"),
    ({series(CLIENT_EXPIRY, user="app", state="locked-out"): steady(1)}, "ClientLockedOut"),
    ({EXPIRY: steady(29 * DAY)}, "CertificateExpiresSoon"),
    ({EXPIRY: steady(2 * DAY)}, "CertificateExpiresSoon CertificateExpiresImminently"),
    ({series("martlet_backup_lag_seconds"): steady(70)}, "BackupBehind"),
    ({series("martlet_backup_failing"): lately(0, 1, 3)}, ""),
    ({series("martlet_backup_failing"): steady(1)}, "BackupFailing"),
    ({series("martlet_backup_uploading"): steady(0)}, "BackupNotRunning"),
    ({series("martlet_settings_unusable"): steady(1)}, "SettingUnusable"),
    ({series("martlet_backup_gaps_total"): lately(1, 2, 30)}, "BackupGap"),
    ({series("martlet_backup_verification_failed"): lately(0, 1, 3)}, "BackupVerificationFailed"),
    ({series("martlet_backup_verification_failures_total"): lately(1, 2, 30)}, "BackupDamaged"),
    ({series("martlet_backup_verified_age_seconds"): steady(3 * DAY)}, "BackupNotVerified"),
    ({series("martlet_backup_verified_revision"): steady(0)}, "BackupNotVerified"),
    ({series("martlet_backup_verified_revision"): steady(0), series("martlet_backup_verify_interval_seconds"): steady(0)}, ""),
    ({standby("martlet_standby_following"): steady(0)}, "StandbyNotFollowing"),
    ({standby("martlet_standby_listed_age_seconds"): rising(60)}, "StandbyNotFollowing"),
    ({standby("martlet_standby_lag_revisions"): steady(9), APPLIED: rising(60)}, ""),
    ({standby("martlet_standby_lag_revisions"): steady(9)}, "StandbyBehind"),
    ({USED: lately(89, 100, 5)}, ""),
    ({USED: steady(90)}, "LimitNearlyReached"),
    ({REJECTIONS: rising(1)}, "LimitRejecting"),
    ({series("martlet_audit_lost_lines_total"): lately(0, 9, 5)}, "AuditLinesLost"),
]


def run_scenarios(scenarios: list[tuple[dict[str, str], str]], folder: pathlib.Path) -> subprocess.CompletedProcess:
    tests = [{
        "name": f"{changes}",
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in (HEALTHY | changes).items()],
        "promql_expr_test": [{
            "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
            "eval_time": f"{MINUTES}m",
            "exp_samples": [{"labels": f'{{alertname="Martlet{name}"}}', "value": 1} for name in firing.split()],
        }],
    } for changes, firing in scenarios]
    file = folder / "tests.yaml"
    file.write_text(yaml.safe_dump({"rule_files": [str(RULES)], "evaluation_interval": "1m", "tests": tests}))
    return promtool("test", "rules", file)


@pytest.mark.tools
def test_the_rules_are_valid():
    done = promtool("check", "rules", "--lint-fatal", RULES)
    assert done.returncode == 0, done.stdout
    guide = (ROOT / "Sources/Guides/metric-reference.md").read_text()
    assert set(re.findall(r"`(Martlet[A-Z]\w+)`", guide)) == {rule["alert"] for rule in ALERTS}


@pytest.mark.tools
@pytest.mark.exhaustive
def test_each_alert_fires_when_it_should_and_only_then(tmp_path):
    tested = {f"Martlet{name}" for _, firing in SCENARIOS for name in firing.split()}
    assert tested == {rule["alert"] for rule in ALERTS}
    assert all(changes.keys() <= HEALTHY.keys() for changes, _ in SCENARIOS)
    done = run_scenarios(SCENARIOS, tmp_path)
    assert done.returncode == 0, done.stdout
    assert "MartletMemberDown" in run_scenarios([({series("up"): steady(0)}, "")], tmp_path).stdout


def test_each_alert_links_to_a_section_of_the_manual():
    for rule in ALERTS:
        page, _, section = rule["annotations"]["runbook"].partition("#")
        assert f"#-{section}\n" in (ROOT / "Sources/Guides" / page).read_text().lower().replace(" ", "-") or not section


def dashboard_queries() -> list[str]:
    """With Grafana's variables replaced."""
    queries = [target["expr"] for panel in BOARD["panels"] for target in panel.get("targets", [])]
    for variable in BOARD["templating"]["list"]:
        queries += re.findall(r"^label_values\((.*), \w+\)$", variable["query"])
    values = {variable["name"]: "x" for variable in BOARD["templating"]["list"]} | {"__rate_interval": "1m"}
    return [re.sub(r"\$(\w+)", lambda match: values[match[1]], query) for query in queries]


@pytest.mark.tools
def test_every_query_of_the_dashboard_parses(tmp_path):
    def check(queries: list[str]) -> subprocess.CompletedProcess:
        rules = [{"record": f"query{number}", "expr": query} for number, query in enumerate(queries)]
        (tmp_path / "queries.yaml").write_text(yaml.safe_dump({"groups": [{"name": "all", "rules": rules}]}))
        return promtool("check", "rules", tmp_path / "queries.yaml")

    done = check(dashboard_queries())
    assert done.returncode == 0, done.stdout
    assert check(["rate(up)"]).returncode != 0


def test_panels_do_not_overlap():
    boxes = [panel["gridPos"] for panel in BOARD["panels"]]
    cells = [(box["x"] + x, box["y"] + y) for box in boxes for x in range(box["w"]) for y in range(box["h"])]
    assert len(cells) == len(set(cells)) and max(x for x, _ in cells) < 24
    assert len({panel["id"] for panel in BOARD["panels"]}) == len(boxes)


def names_in(query: str) -> tuple[set[str], set[str]]:
    """The metrics and the labels of a query."""
    query = re.sub(r'"[^"]*"|\[\w+\]', "", query)
    label_lists = r"\{[^}]*\}|\b(?:by|without|on) \([^)]*\)"
    words = set(re.findall(r"\w+", " ".join(re.findall(label_lists, query)))) - {"by", "without", "on"}
    metrics = set(re.findall(r"\b[a-z]\w*\b(?! *\()", re.sub(label_lists, "", query)))
    return metrics - {"and", "or", "unless", "bool"}, words


def served_labels(members: list[Member]) -> dict[str, set[str]]:
    """The labels of each metric that has a sample."""
    served: dict[str, set[str]] = {"up": set()}
    for member in members:
        for name, labels in re.findall(r"^(\w+)(\{.*\})? ", get(member, "/metrics")[1], re.MULTILINE):
            served.setdefault(name, set()).update(re.findall(r'(\w+)="', labels))
    return served


@pytest.fixture
def members(tmp_path):
    """A cluster with certificates, a limit, an audit log and a backup, its standby, and a managed member."""
    url = f"file://{tmp_path}"
    cluster = Cluster("martlet", 2, [f"--backup-url={url}"])
    first = cluster.members[0]
    first.flags += ["--auto-tls", f"--listen-client-urls=http://{first.endpoint},https://127.0.0.1:0"]
    first.flags.append(f"--audit-log={first.directory}/audit.log")
    with cluster:
        succeed(first, "limit", "set", "--prefix=key", "--keys=9")
        eventually("a write", lambda: succeed(first, "put", "key", "value"))
        wait_for_backup(first, tmp_path)
        metrics = types.SimpleNamespace(endpoint=f"127.0.0.1:{free_port()}")
        with (Member("martlet", [f"--standby-of={url}"], name="standby") as follower,
              ManagedCluster(1, [f"--listen-metrics-urls=http://{metrics.endpoint}"])):
            yield [*cluster.members, follower, metrics]


def test_members_serve_every_metric_and_label(members):
    uses = [(query, "") for query in dashboard_queries()]
    uses += [(target["expr"], " ".join(re.findall(r"\{\{(\w+)\}\}", target["legendFormat"])))
             for panel in BOARD["panels"] for target in panel.get("targets", [])]
    uses += [(rule["expr"], " ".join(re.findall(r"\$labels\.(\w+)", str(rule["annotations"])))) for rule in ALERTS]

    def all_are_served() -> bool:
        served = served_labels(members)
        for query, shown in uses:
            metrics, labels = names_in(query)
            assert metrics and metrics <= served.keys(), f"{query}: {metrics - served.keys()}"
            known = {"job", "instance"}.union(*(served[metric] for metric in metrics))
            assert labels | set(shown.split()) <= known, query
        return True

    eventually("all metrics", all_are_served)
