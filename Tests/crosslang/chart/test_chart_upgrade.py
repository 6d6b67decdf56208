"""The chart's decisions about a running release. A template stands in for Helm's `lookup`."""

import json
import re
import shutil

import pytest
from support.chart import CHART, HelmError, find, render

pytestmark = pytest.mark.packaging


@pytest.fixture
def upgrade(tmp_path):
    chart = shutil.copytree(CHART, tmp_path / "chart")
    file = chart / "templates/_running.tpl"
    file.write_text(re.sub(r'lookup "\S+" "\w+" \S+', 'get ($.Files.Get "live.json" | fromJson)', file.read_text()))

    def run(pods: str, arguments=("pod",), claim=None, **values) -> dict:
        """`pods` has a character for each: ready (+), not ready (-), terminating (t) or missing (m)."""
        template = {"spec": {"containers": [{"name": "etcd", "args": arguments}]}}
        live = {"demo-etcd": {"spec": {"replicas": len(pods), "template": template}}}
        for ordinal, state in enumerate(pods):
            live[f"demo-etcd-{ordinal}"] = {} if state == "m" else {
                "metadata": {"deletionTimestamp": "2030-01-01T00:00:00Z"} if state == "t" else {},
                "status": {"conditions": [{"type": "Ready", "status": str(state != "-")}]}}
        live["demo-etcd-snapshotter"] = {"metadata": {"annotations": claim}} if claim else {}
        (chart / "live.json").write_text(json.dumps(live))
        return find(render({"replicaCount": len(pods)} | values, chart=chart), "StatefulSet")

    return run


@pytest.mark.parametrize("pods, replicas", [("-++", 3), ("+t+", 3), ("m++", 5), ("-+-++", 5), ("-++++", 3)])
def test_an_update_that_would_lose_the_quorum_is_held(upgrade, pods, replicas):
    held = upgrade(pods, replicaCount=replicas)
    assert held["spec"]["updateStrategy"]["type"] == "OnDelete"
    assert "on hold" in held["metadata"]["annotations"]["martlet/warnings"]


@pytest.mark.parametrize("pods, replicas", [
    ("+++", 3), ("++-", 3), ("---", 3), ("---", 1), ("-++++", 5), ("+", 1), ("+mm", 1), ("-++", 0), ("", 3)])
def test_other_updates_proceed(upgrade, pods, replicas):
    assert upgrade(pods, replicaCount=replicas)["spec"]["updateStrategy"] == {
        "type": "RollingUpdate", "rollingUpdate": {"partition": 0}}


def test_scaling_down_to_pods_that_are_down_is_refused(upgrade):
    with pytest.raises(HelmError, match="would lose the quorum"):
        upgrade("-++", replicaCount=1)


def test_a_rolling_update_from_etcd_is_refused(upgrade):
    with pytest.raises(HelmError, match="runs etcd"):
        upgrade("+++", arguments=None)


def test_the_snapshots_of_bitnamis_chart_are_not_deleted(upgrade):
    owned = {"meta.helm.sh/release-name": "demo"}
    with pytest.raises(HelmError, match="would delete the snapshots"):
        upgrade("+++", claim=owned)
    assert upgrade("+++", claim=owned | {"helm.sh/resource-policy": "keep"})
    assert upgrade("+++", claim={"made": "by hand"})
