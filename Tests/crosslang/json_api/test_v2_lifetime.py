"""v2 keys expire at their stated time, and their history needs no management."""

import json
import pathlib
import subprocess
import threading
import time
import urllib.error
import urllib.parse
import urllib.request

import pytest
from cluster_load import eventually
from harness import STEADY, Cluster, Member, etcdctl, martlet_binary
from support.status import Operator, remedy
from support.v2 import ask, expiration, extend_lease, wait_until_expired, write

pytestmark = pytest.mark.slow

QUOTA = ["--quota-backend-bytes=4194304", "--store-compression=false"]
VALUE = "v" * 10_000


def test_expiry_after_a_restart():
    with Member("martlet") as member:
        lasting = write(member, "/lasting", value="1", ttl=5000)
        directory = write(member, "/d", dir="true", ttl=5)
        write(member, "/d/inside", value="1")
        renew = extend_lease(member, "_etcd/v2//d/")
        member.kill()
        time.sleep(max(0, expiration(directory) - time.time()))
        member.start()
        wait_until_expired(member, directory, renew)
        assert ask(member, "GET", "/d/inside")[0] == 404
        assert ask(member, "PUT", "/d", value="2", prevExist="false")[0] == 201
        assert ask(member, "GET", "/lasting")[1]["node"]["expiration"] == lasting["expiration"]


@pytest.mark.exhaustive
def test_expiry_after_a_leader_change():
    with Cluster("martlet") as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member is not leader)
        node = write(leader, "/lock", value="1", ttl=6)
        renew = extend_lease(follower, "_etcd/v2//lock")
        leader.kill()
        wait_until_expired(follower, node, renew)
        event = ask(follower, "GET", "/lock", wait="true", waitIndex=node["modifiedIndex"] + 1)[1]
        assert (event["action"], event["prevNode"]["value"]) == ("expire", "1")
        remedy(cluster, leader.name, {"Start it": lambda _: leader.start()})


@pytest.mark.parametrize("method", ["DELETE", "PUT"])
def test_a_compacted_previous_node_is_not_invented(method):
    with Member("martlet") as member:
        write(member, "/a", value="old")
        index = ask(member, method, "/a", value="new")[2]
        watch = {"wait": "true", "waitIndex": index}
        assert ask(member, "GET", "/a", **watch)[1]["prevNode"]["value"] == "old"
        etcdctl(member, "compact", "--physical", str(index))
        member.stop()
        member.start()
        assert ask(member, "GET", "/a", **watch)[1].get("errorCode") == 401


def flood(members, count):
    """Overwrites one key through all members at once. Returns the failures."""
    failures = []

    def run(member):
        for _ in range(count // len(members)):
            status, body, _ = ask(member, "PUT", "/leader", value=VALUE)
            if status >= 300:
                return failures.append(body)

    threads = [threading.Thread(target=run, args=(member,)) for member in members]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return failures


def check_history(member):
    """All v3 history is there; the old v2 history is reported as gone, and the recent one works."""
    assert etcdctl(member, "get", "v3", "--rev=2", "--print-value-only").stdout == "one\n"
    assert etcdctl(member, "get", "v3", "--rev=3", "--print-value-only").stdout == "two\n"
    request = json.dumps({"create_request": {"key": "djM=", "start_revision": 1}}).encode()
    with urllib.request.urlopen(f"http://{member.endpoint}/v3/watch", request, 60) as stream:
        stream.readline()
        events = json.loads(stream.readline())["result"]["events"]
    assert [event["kv"]["mod_revision"] for event in events] == ["2", "3", "4"]
    assert ask(member, "GET", "/leader", wait="true", waitIndex=6)[1].get("errorCode") == 401
    old = etcdctl(member, "get", "_etcd/v2//leader", "--rev=6", check=False)
    assert "has been compacted" in old.stderr
    index = write(member, "/recent", value="1")["modifiedIndex"]
    assert ask(member, "GET", "/recent", wait="true", waitIndex=index)[1]["node"]["value"] == "1"


def write_v3_history(member):
    for arguments in ("put", "v3", "one"), ("put", "v3", "two"), ("del", "v3"):
        etcdctl(member, *arguments)


@pytest.mark.exhaustive
def test_writes_continue_and_v3_history_stays(tmp_path):
    with Member("martlet", QUOTA) as member:
        write_v3_history(member)
        assert not flood([member], 1000)
        check_history(member)
        member.kill()
        member.start()
        check_history(member)
        assert not flood([member], 500)
        assert not etcdctl(member, "alarm", "list").stdout
        etcdctl(member, "snapshot", "save", str(tmp_path / "s.db"))
    program = pathlib.Path(martlet_binary()).with_name("martletutl")
    subprocess.run([program, "snapshot", "restore", tmp_path / "s.db", "--keep-revision",
                    f"--data-dir={tmp_path}/data"], check=True, capture_output=True)
    with Member("martlet", QUOTA, data_dir=str(tmp_path)) as restored:
        check_history(restored)


def hash_of(member):
    return json.loads(etcdctl(member, "endpoint", "hashkv", "-w", "json").stdout)[0]["HashKV"]["hash"]


@pytest.mark.exhaustive
def test_members_compact_alike():
    flags = [*QUOTA, STEADY, "--snapshot-count=100", "--snapshot-catchup-entries=10"]
    with Cluster("martlet", flags=flags) as cluster:
        leader = cluster.leader()
        write_v3_history(leader)
        eventually("v2 history is compacted", lambda: not flood([leader], 20) and "compacted" in
                   etcdctl(leader, "get", "_etcd/v2//leader", "--rev=6", check=False).stderr)
        absent = next(member for member in cluster.members if member is not leader)
        absent.kill()
        assert not flood([member for member in cluster.members if member is not absent], 600)
        remedy(cluster, absent.name, {"Start it": lambda _: absent.start()})
        for member in cluster.members:
            check_history(member)
        eventually("equal hashes", lambda: len({hash_of(m) for m in cluster.members}) == 1)
        assert not etcdctl(leader, "alarm", "list").stdout


def test_a_full_store_accepts_deletes():
    with Member("martlet", ["--quota-backend-bytes=1000000", "--store-compression=false"]) as member:
        count = 0
        while ask(member, "PUT", f"/d/{count}", value=VALUE)[0] == 201:
            count += 1
        eventually("NOSPACE", lambda: "NOSPACE" in etcdctl(member, "alarm", "list").stdout)
        Operator(member).wait_for_problem("NOSPACE")
        status, _, index = ask(member, "DELETE", "/d/0")
        assert status == 200
        assert ask(member, "GET", "/d/0", wait="true", waitIndex=index)[1]["action"] == "delete"
        assert ask(member, "DELETE", "/d", recursive="true")[0] == 200
        eventually("writes succeed", lambda: ask(member, "PUT", "/again", value=VALUE)[0] == 201)
        Operator(member).wait_until_healthy()
