"""Members take etcd's settings as they are: the defaults of its --help, its sample file, and the values
that change nothing here."""

import json
import re
import subprocess

import pytest

from harness import Member, etcd_program, etcdctl, martlet_binary
from test_metrics import scrape, value

# What the harness gives each member of its own, so that tests run side by side.
PLACES = {"name", "data-dir", "listen-peer-urls", "listen-client-urls", "initial-advertise-peer-urls",
          "advertise-client-urls", "initial-cluster"}
# Flags for which etcd's --help names no value.
UNNAMED = {"enable-grpc-gateway": "true", "experimental-memory-mlock": "false",
           "experimental-downgrade-check-time": "5s",
           "experimental-bootstrap-defrag-threshold-megabytes": "0",
           "experimental-stop-grpc-service-on-defrag": "false"}


def defaults(release: str) -> dict[str, str]:
    """Each flag of an etcd with the default that its --help shows."""
    done = subprocess.run([etcd_program("etcd", release), "--help"], capture_output=True, text=True,
                          timeout=60)
    rows = re.findall(r"^  --([a-z0-9-]+)(?: (?:'(.*)'|(\S+)))?$", done.stdout + done.stderr, re.M)
    found = {name: quoted or bare or UNNAMED.get(name, "") for name, quoted, bare in rows}
    found["max-concurrent-streams"] = found["max-concurrent-streams"].replace(
        "math.MaxUint32", str(2**32 - 1))
    return found


# Values besides the defaults that etcd takes, of flags that change nothing here or not what these say.
OTHERS = {
    "backend-batch-interval": "100ms", "backend-batch-limit": "0x10", "backend-bbolt-freelist-type": "array",
    "discovery-fallback": "exit", "discovery-proxy": "http://127.0.0.1:1", "enable-pprof": "T",
    "experimental-compaction-batch-limit": "1_000", "experimental-distributed-tracing-sampling-rate": "1",
    "experimental-enable-lease-checkpoint": "1", "initial-election-tick-advance": "false",
    "log-level": "WARN", "log-package-levels": "etcdserver=DEBUG", "logger": "capnslog",
    "max-snapshots": "0", "max-wals": "0", "metrics": "all", "proxy-read-timeout": "7",
    "v2-deprecation": "write-only",
}


@pytest.mark.parametrize("release", ["3.4", "3.5"])
def test_defaults_of_etcds_help(release):
    flags = defaults(release)
    assert len(flags) >= {"3.4": 80, "3.5": 109}[release]
    given = [f"--{name}={text}" for name, text in flags.items() if name not in PLACES]
    with Member("martlet", given) as member:
        etcdctl(member, "put", "a", "b")


def test_values_that_change_nothing():
    """Taken, and said to be without effect, each once."""
    with Member("martlet", [f"--{name}={text}" for name, text in OTHERS.items()]) as member:
        lines = member.records()
        said = [line["setting"] for line in lines if "setting" in line]
        assert {"--logger", "--max-wals", "--proxy-read-timeout", "--metrics"} <= set(said)


def file_member(path, text: str, kind: str = "martlet") -> Member:
    """A member that a configuration file alone describes; its places are put before the text. No key says
    which client URLs others are told: only the command line asks for that."""
    member = Member(kind, release="3.5")
    path.write_text(f"""
name: m1
data-dir: {member.directory}/data
listen-client-urls: http://127.0.0.1:{member.port}
listen-peer-urls: http://127.0.0.1:{member.peer_port}
initial-advertise-peer-urls: http://127.0.0.1:{member.peer_port}
{text.replace("PEER_URL", member.peer_url)}""")
    program = martlet_binary() if kind == "martlet" else etcd_program("etcd", "3.5")
    member.command = lambda: [program, f"--config-file={path}"]
    return member


# The keys and values of etcd's etcd.conf.yml.sample besides the places, in 3.4 and later.
SAMPLE = """
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
max-snapshots: 5
max-wals: 5
cors:
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-v2: true
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
self-signed-cert-validity: 1
debug: false
log-level: debug
logger: zap
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: "1"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
"""


def test_etcds_sample_file(tmp_path):
    with file_member(tmp_path / "etcd.conf.yml", SAMPLE) as member:
        etcdctl(member, "put", "a", "b")
        assert "is unknown" not in member.log()


@pytest.mark.parametrize("kind", ["etcd", "martlet"])
def test_yaml_is_read_as_yaml(kind, tmp_path):
    """The last of two equal keys, numbers with an exponent, bools in YAML 1.1's words."""
    with file_member(tmp_path / "etcd.yaml", """
initial-cluster: m1=PEER_URL
quota-backend-bytes: 1
strict-reconfig-check: yes
pre-vote: off
quota-backend-bytes: 4.294967296e+09
max-txn-ops: 0x1
log-outputs:
- stderr
""", kind) as member:
        assert value(scrape(member), "etcd_server_quota_backend_bytes") == 2**32
        two = etcdctl(member, "txn", stdin="\nput a 1\nput b 1\n\n\n\n", check=False)
        assert "too many operations" in two.stderr
        told = json.loads(etcdctl(member, "member", "list", "-w", "json").stdout)
        assert told["members"][0]["clientURLs"] == ["http://localhost:2379"]


def test_directories_are_made_as_deep_as_needed(tmp_path):
    data, log = tmp_path / "new/etcd/data", tmp_path / "other/disk/wal"
    with Member("martlet", [f"--data-dir={data}", f"--wal-dir={log}"]) as member:
        etcdctl(member, "put", "a", "b")
        assert any(data.iterdir()) and any(log.iterdir())
        for path in (data, log, log.parent):
            assert path.stat().st_mode & 0o777 == 0o700
