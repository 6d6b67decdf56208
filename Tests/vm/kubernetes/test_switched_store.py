"""kube-apiserver keeps running while its three members switch from etcd, back, and again. No machine is booted."""

import contextlib
import subprocess

from kubectl import ConfigMapWriter, wait_for
from node import PROGRAMS
from split_cluster import SplitCluster
from support.switching import BACK, FORWARD, SwitchedCluster


def test_round_trip(tmp_path):
    with SwitchedCluster() as store, contextlib.ExitStack() as cleanup:
        store.enable_authentication()
        cluster, files = SplitCluster(tmp_path, cleanup), store.old_files("root")
        cluster.start_api_server(f"--etcd-servers={','.join(store.urls)}", f"--etcd-cafile={files.authority}",
                                 f"--etcd-certfile={files.certificate}", f"--etcd-keyfile={files.key}")
        events = tmp_path / "events"
        watch = cleanup.enter_context(subprocess.Popen(
            [PROGRAMS / "kubectl", f"--kubeconfig={cluster.kubectl.config}", "get", "configmaps", "--watch", "--output=name"],
            stdout=cleanup.enter_context(events.open("w"))))
        cleanup.callback(watch.kill)
        for name, headings in {"switch": FORWARD, "return": (BACK,), "again": FORWARD}.items():
            with ConfigMapWriter(cluster.kubectl, name):
                store.follow(*headings)
        stored = sorted(cluster.kubectl("get", "configmaps", "--output=name").split())
        wait_for("each event once", lambda: sorted(events.read_text().split()) == stored)
