"""python-etcd, the client of the v2 API that programs in Python have used for years: first with etcd, so that the
tests are proven right, then with Martlet."""

import threading

import etcd
import pytest

import harness
import v2_requests


@pytest.fixture(scope="module", params=["etcd", "martlet"])
def client(request):
    member = v2_requests.v2_etcd() if request.param == "etcd" else harness.Member("martlet")
    with member:
        yield etcd.Client(host="127.0.0.1", port=member.port, read_timeout=30)


def test_reading_and_writing(client):
    written = client.write("/app/name", "one")
    assert (written.action, written.value, written.newKey) == ("set", "one", True)
    assert client.read("/app/name").value == "one"
    assert client.get("/app/name").etcd_index >= written.modifiedIndex
    assert client.set("/app/name", "two").newKey is False
    node = client.read("/app/name")
    node.value = "three"
    assert client.update(node).value == "three"
    with pytest.raises(etcd.EtcdCompareFailed):
        client.test_and_set("/app/name", "four", "two")
    assert client.test_and_set("/app/name", "four", "three").action == "compareAndSwap"
    with pytest.raises(etcd.EtcdAlreadyExist):
        client.write("/app/name", "x", prevExist=False)
    assert client.pop("/app/name").value == "four"
    with pytest.raises(etcd.EtcdKeyNotFound):
        client.read("/app/name")
    assert "/app" in client and "/none" not in client


def test_directories(client):
    client.write("/dir", None, dir=True)
    with pytest.raises(etcd.EtcdNotFile):
        client.write("/dir", "x")
    names = [client.write("/dir/queue", str(number), append=True).key for number in range(5)]
    assert names == sorted(names)
    client.write("/dir/deep/er/x", "1")
    assert [leaf.value for leaf in client.read("/dir", recursive=True, sorted=True).leaves] == [
        "1", "0", "1", "2", "3", "4"]
    assert {child.key for child in client.read("/dir").children} == {"/dir/queue", "/dir/deep"}
    with pytest.raises(etcd.EtcdDirNotEmpty):
        client.delete("/dir", dir=True)
    client.delete("/dir", recursive=True)
    assert "/dir/deep/er/x" not in client


def test_time_to_live(client):
    assert 240 < client.write("/ttl", "x", ttl=300).ttl <= 300
    assert client.refresh("/ttl", ttl=600).value == "x"
    assert client.read("/ttl").ttl > 500
    assert client.write("/ttl", "y").ttl is None


def test_watches(client):
    index = client.write("/watched/a", "0").modifiedIndex
    seen = []

    def follow():
        for event in client.eternal_watch("/watched", index=index + 1, recursive=True):
            seen.append(event.value)
            if event.value == "9":
                return

    watcher = threading.Thread(target=follow, daemon=True)
    watcher.start()
    for number in range(1, 10):
        client.write(f"/watched/{number % 3}", str(number))
    watcher.join(60)
    assert seen == [str(number) for number in range(1, 10)]
    with pytest.raises(etcd.EtcdWatchTimedOut):
        client.watch("/watched", timeout=0.2)


def test_locks(client):
    """Only one at a time has the lock, and those who wait get it in turn."""
    holders, most = [], []

    def work():
        with etcd.Lock(client, "job"):
            holders.append(1)
            most.append(len(holders))
            holders.pop()

    workers = [threading.Thread(target=work, daemon=True) for _ in range(4)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join(60)
    assert most == [1, 1, 1, 1]


def test_the_cluster(client):
    assert len(client.members) == 1
    assert client.machines
    assert client.leader["name"] == "m1"
    assert client.stats["state"] == "StateLeader"
    assert client.leader_stats["followers"] == {}
    assert client.store_stats["getsSuccess"] > 0
    assert client.version
