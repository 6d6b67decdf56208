"""kube-apiserver on a managed cluster, with the commands of the guide. No machine is booted."""

import contextlib
import shlex

import pytest
from guide_blocks import section_blocks
from harness import ROOT
from kubectl import manifest, wait_for
from managed import ManagedCluster
from split_cluster import SplitCluster


def follow(store: ManagedCluster, heading: str, only_access: bool = False) -> None:
    commands = section_blocks(ROOT / "Sources/Guides/integrations.md", heading)[-1].text
    for line in commands.replace("retention 5m", "retention 5s").splitlines():
        if not (only_access and " setting " in line):
            store.eventually(*shlex.split(line)[1:])


@pytest.fixture
def store():
    with ManagedCluster() as store:
        follow(store, "Kubernetes on a managed cluster")
        yield store


@pytest.fixture
def cluster(store, tmp_path):
    with contextlib.ExitStack() as cleanup:
        yield SplitCluster(tmp_path, cleanup)


def start(cluster: SplitCluster, store: ManagedCluster, compaction_interval: str) -> None:
    cluster.start_api_server(
        f"--etcd-servers={','.join(member.endpoint for member in store.members)}",
        f"--etcd-cafile={store.home}/ca.pem", f"--etcd-certfile={store.home}/kubernetes.pem",
        f"--etcd-keyfile={store.home}/kubernetes-key.pem", f"--etcd-compaction-interval={compaction_interval}")
    cluster.kubectl.create(manifest("Namespace", "first"))


def denials(cluster: SplitCluster) -> str:
    lines = (cluster.folder / "kube-apiserver.log").read_text().splitlines()
    return "\n".join(line for line in lines if "permission denied" in line)


def is_compacted(store: ManagedCluster) -> bool:
    return "has been compacted" in store.ctl("get", "any", "--rev=2", check=False).stderr


@pytest.mark.parametrize(("heading", "interval"), [("Let Kubernetes compact", "2s"), ("Let Martlet compact", "0")])
def test_compaction(store, cluster, heading, interval):
    follow(store, heading)
    start(cluster, store, interval)
    wait_for("a compaction", lambda: is_compacted(store))
    cluster.kubectl.create(manifest("Namespace", "second"))
    assert {"first", "second"} <= set(cluster.kubectl("get", "namespaces").split())
    # The API server reads this with the Status call.
    assert "apiserver_storage_size_bytes{" in cluster.kubectl("get", "--raw=/metrics")
    assert not denials(cluster)


def test_permissions_for_keys_do_not_allow_compaction(store, cluster):
    follow(store, "Let Martlet compact", only_access=True)
    start(cluster, store, "2s")
    wait_for("a denied transaction", lambda: "KV/Txn" in denials(cluster))
    store.ctl("role", "grant-permission", "kubernetes", "readwrite", "compact_rev_key")
    wait_for("a denied compaction", lambda: "KV/Compact" in denials(cluster))
    assert not is_compacted(store)
