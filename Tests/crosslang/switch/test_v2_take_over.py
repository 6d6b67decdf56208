"""The take-over imports etcd's v2 store. What etcd itself served is the reference."""

import os
import pathlib
import subprocess
import time

import cluster_load
import harness
import pytest
import v2_requests
from cluster_load import eventually
from harness import Cluster, Member, etcdctl
from seeds import IS_LONG, make_seed
from support.status import Operator
from support.unlinted import content, refusal
from support.v2 import ask, expiration, extend_lease, wait_until_expired, write

pytestmark = pytest.mark.etcd

REQUESTS = 3000 if IS_LONG else 300
RELEASES = pytest.mark.parametrize("release", ["3.4", "3.5"])
IMPORTED = "imported etcd's v2 store"


def dump(member, path="/"):
    """All nodes with their indexes and expiration times, including the hidden ones named `_h`."""
    status, body, _ = ask(member, "GET", path, quorum="true")
    if status == 404:
        return {}
    assert status == 200, body
    node = body["node"]
    children = [child["key"] for child in node.pop("nodes", [])]
    node.pop("ttl", None)
    nodes = {path: node}
    for child in [*children, path.rstrip("/") + "/_h"] if node.get("dir") else []:
        nodes |= dump(member, child)
    return nodes


def write_randomly(member, requests, count):
    server = v2_requests.Server(member)
    server.base = index = 0
    for _ in range(count):
        request = requests.next(index)
        target, body = request.text(0)
        headers = server.raw(request.method, target, body, v2_requests.FORM if body else None)[1]
        index = int(headers.get("X-Etcd-Index", 0)) or index


def write_special_cases(member, top):
    write(member, f"{top}/text", value='two\nlines "quoted" \\ <é> \u2028 😀')
    write(member, f"{top}/e\u0301", value="decomposed")
    write(member, f"{top}/\u00e9", value="composed")
    write(member, f"{top}/_h/secret", value="hidden")
    write(member, f"{top}/empty", dir="true")
    write(member, f"{top}/timed", dir="true", ttl=5000)
    write(member, f"{top}/timed/sub/shorter", value="1", ttl=4000)
    write(member, f"{top}/timed/sub/longer", value="1", ttl=6000)
    ask(member, "PUT", f"{top}/timed", dir="true", prevExist="true", ttl=5500)
    write(member, f"{top}/gone", dir="true", ttl=1)
    ask(member, "PUT", f"{top}/gone/inside", value="1", prevExist="false", ttl=1)
    eventually("expiry", lambda: ask(member, "GET", f"{top}/gone/inside")[0] == 404)
    assert ask(member, "POST", f"{top}/queue", value="job")[0] == 201


def change_members(member):
    """Membership changes take v2 indexes, unless they are rejected."""
    def add():
        url = f"--peer-urls=http://127.0.0.1:{harness.free_port()}"
        return etcdctl(member, "member", "add", "learner", "--learner", url, check=False)

    learner = add().stdout.split()[1]
    assert add().returncode != 0
    # etcd drops a change that comes before it has noted the last one as applied.
    cluster_load.change_members(member, "update", learner, f"--peer-urls=http://127.0.0.1:{harness.free_port()}")
    cluster_load.change_members(member, "remove", learner)


def become_martlet(member, wait=True):
    member.kind, member.log_name = "martlet", "martlet.log"
    member.start(wait)


@pytest.mark.seeded
@pytest.mark.exhaustive
@RELEASES
@pytest.mark.parametrize("snapshot_count", [47, 100_000])
def test_single_member(release, snapshot_count, monkeypatch):
    # etcd writes the expiration times in its snapshots in the local time zone.
    monkeypatch.setenv("TZ", "America/St_Johns")
    seed = make_seed(1)
    requests = v2_requests.RandomRequests(seed)
    flags = ["--enable-v2", f"--snapshot-count={snapshot_count}"]
    with Member("etcd", flags, release=release) as member:
        etcdctl(member, "put", "v3", "one")
        etcdctl(member, "put", "v3", "two")
        write_special_cases(member, "/early")
        write_randomly(member, requests, REQUESTS)
        member.kill()
        member.start()
        change_members(member)
        write_randomly(member, requests, 20)
        write_special_cases(member, "/late")
        expected, index = dump(member), ask(member, "GET", "/")[2]
        member.kill()
        become_martlet(member)
        assert dump(member) == expected, f"MARTLET_SEED={seed}"
        assert etcdctl(member, "get", "v3", "--rev=2", "--print-value-only").stdout == "one\n"

        # Indexes continue, so watchers and comparisons do, too.
        previous = expected["/late/text"]["modifiedIndex"]
        node = write(member, "/late/text", value="next", prevIndex=previous)
        assert node["modifiedIndex"] > index
        watch = {"wait": "true", "recursive": "true"}
        assert ask(member, "GET", "/", waitIndex=index + 1, **watch)[1]["node"] == node
        assert ask(member, "GET", "/", waitIndex=index, **watch)[1]["errorCode"] == 401
        last = max(key for key in expected if key.startswith("/late/queue/"))
        assert ask(member, "POST", "/late/queue", value="job")[1]["node"]["key"] > last

        expected = dump(member)
        member.kill()
        member.start()
        assert dump(member) == expected
        assert member.log().count(IMPORTED) <= 1


def test_imported_keys_expire():
    with v2_requests.v2_etcd() as member:
        directory = write(member, "/d", dir="true", ttl=6)
        write(member, "/d/sub/inside", value="1")
        down = write(member, "/down", value="1", ttl=1)
        member.kill()
        time.sleep(max(0, expiration(down) - time.time()))
        become_martlet(member)
        assert ask(member, "GET", "/down")[0] == 404
        try:
            renew = extend_lease(member, "_etcd/v2//d/")
        except KeyError:
            assert time.time() >= expiration(directory)
        else:
            wait_until_expired(member, directory, renew)
        assert ask(member, "GET", "/d/sub/inside")[0] == 404


@pytest.mark.seeded
@pytest.mark.exhaustive
@RELEASES
@pytest.mark.parametrize("starts_late", ["no member", "the former leader"])
def test_cluster(release, starts_late):
    """The members have different snapshots, and one lacks the later writes."""
    seed = make_seed(2)
    requests = v2_requests.RandomRequests(seed)
    cluster = Cluster("etcd", flags=["--enable-v2", harness.STEADY], release=release)
    for member, count in zip(cluster.members, [31, 83, 100_000]):
        member.flags.append(f"--snapshot-count={count}")
    with cluster:
        leader = cluster.leader()
        lagging, current = (member for member in cluster.members if member is not leader)
        write(leader, "/stale", value="1")
        write_randomly(leader, requests, REQUESTS // 2)
        lagging.kill()
        ask(leader, "DELETE", "/stale")
        write_randomly(leader, requests, REQUESTS // 2)
        assert ask(leader, "POST", "/queue", value="job")[0] == 201
        expected = dump(leader)
        current.kill()
        leader.kill()
        first = cluster.members if starts_late == "no member" else [lagging, current]
        for member in first:
            become_martlet(member, wait=False)
        for member in first:
            member.wait_until_healthy()
        if leader not in first:
            assert eventually("the import", lambda: dump(lagging)) == expected
            write(lagging, "/after", value="1")
            expected = dump(lagging)
            become_martlet(leader)
        for member in cluster.members:
            found = eventually("the import", lambda member=member: dump(member))
            assert found == expected, f"{member.name}, MARTLET_SEED={seed}"
        assert not etcdctl(leader, "alarm", "list").stdout


@pytest.mark.exhaustive
def test_an_import_that_fails_is_reported_and_repeated():
    with v2_requests.v2_etcd() as member:
        for number in range(40):
            # Values that compress well would fit after the next flush.
            write(member, f"/d/{number}", value=os.urandom(50_000).hex())
        expected = dump(member)
        member.kill()
        member.flags.append("--quota-backend-bytes=1000000")
        become_martlet(member, wait=False)
        eventually("a failure", lambda: "importing etcd's v2 store" in member.log())
        assert "space exceeded" in Operator(member).wait_for_code("task-failing")["cause"]
        member.kill()
        member.flags.pop()
        member.start()
        assert eventually("the import", lambda: dump(member)) == expected


def v2_etcdctl(member, *arguments):
    subprocess.run([harness.etcd_program("etcdctl", "3.4"), f"--endpoints=http://{member.endpoint}",
                    *arguments], env=os.environ | {"ETCDCTL_API": "2"}, check=True,
                   capture_output=True, timeout=60)


@pytest.mark.parametrize("release, snapshot_count", [("3.4", 100_000), ("3.5", 1)])
def test_v2_authentication_is_refused(release, snapshot_count):
    flags = ["--enable-v2", f"--snapshot-count={snapshot_count}"]
    with Member("etcd", flags, release=release) as member:
        write(member, "/secret", value="1")
        v2_etcdctl(member, "user", "add", "root:v2")
        v2_etcdctl(member, "auth", "enable")
        v2_etcdctl(member, "-u", "root:v2", "role", "remove", "guest")
        assert ask(member, "PUT", "/secret", value="2")[0] == 401
        member.kill()
        data = pathlib.Path(member.directory) / "data"
        before = content(data)
        assert "v2 authentication is enabled" in refusal(Member("martlet", data_dir=member.directory))
        assert content(data) == before

        # The advice of the message works, and keeps the keys protected.
        member.start()
        etcdctl(member, "user", "add", "root:v3")
        etcdctl(member, "user", "grant-role", "root", "root")
        etcdctl(member, "auth", "enable")
        v2_etcdctl(member, "-u", "root:v2", "auth", "disable")
        member.stop()
        become_martlet(member)
        assert ask(member, "PUT", "/secret", value="2")[0] == 401
        v2_etcdctl(member, "-u", "root:v3", "get", "/secret")
