"""Patroni keeps its leader lock through the switch from etcd and back, as an ordinary user with a password."""

import json

import pytest
from cluster_load import eventually
from support.switching import BACK, FORWARD, SwitchedCluster
from support.unlinted import patroni

directory = patroni.directory
pytestmark = pytest.mark.long


def test_the_leader_stays(directory):
    with SwitchedCluster("plain") as cluster:
        first = cluster.old[0]
        cluster.enable_authentication()
        cluster.variables["ETCDCTL_USER"] = "root:secret"
        cluster.shell(first, "etcdctl role grant-permission app readwrite /service/ --prefix")
        database = patroni.Database("p1", directory, [url.removeprefix("http://") for url in cluster.urls])
        file = database.directory / "patroni.yml"
        settings = json.loads(file.read_text())
        settings["etcd3"] = settings.pop("etcd") | {"username": "app", "password": "secret", "use_proxies": True}
        settings["bootstrap"]["dcs"] |= {"ttl": 60, "loop_wait": 2, "retry_timeout": 25}
        file.write_text(json.dumps(settings))
        try:
            patroni.leader_of([database.start()])

            def lock():
                return json.loads(cluster.shell(first, f"etcdctl get /service/{settings['scope']}/leader -w json"))["kvs"][0]

            def remaining():
                return json.loads(cluster.shell(first, f"etcdctl lease timetolive {held['lease']:x} -w json"))["ttl"]

            held = lock()
            for headings in [FORWARD, (BACK,)] * 10:
                cluster.follow(*headings)
                samples = [remaining()]
                eventually("a renewal", lambda samples=samples: samples.append(remaining()) or samples[-1] > samples[-2], 50, pause=0.3)
                assert lock() == held and database.is_leader
        finally:
            database.kill()
