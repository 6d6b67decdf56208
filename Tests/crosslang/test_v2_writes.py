"""What becomes of v2 clients' writes when members go or have no room: all that was acknowledged is there, and nothing
twice."""

import http.client
import json
import threading

import harness
import v2_requests

WRITERS = 8
# Of each writer, after the leader is gone.
WRITES = 10


def ask(connection, method, path, body=None):
    connection.request(method, f"/v2/keys{path}", body, v2_requests.FORM if body else {})
    answer = connection.getresponse()
    return answer.status, json.loads(answer.read())


def connect(member):
    return http.client.HTTPConnection("127.0.0.1", member.port, timeout=60)


def test_the_leader_goes():
    with harness.Cluster("martlet") as cluster:
        leader = cluster.leader()
        followers = [member for member in cluster.members if member is not leader]
        is_gone = threading.Event()
        have_written = [threading.Event() for _ in range(WRITERS)]
        done = [[] for _ in range(WRITERS)]

        def write(writer):
            connection = connect(followers[writer % 2])
            count, left = 0, WRITES
            while left:
                left -= is_gone.is_set()
                count += 1
                value = f"{writer}-{count}"
                if ask(connection, "POST", "/queue", f"value={value}")[0] == 201:
                    done[writer].append(value)
                    have_written[writer].set()

        writers = [threading.Thread(target=write, args=[writer]) for writer in range(WRITERS)]
        for writer in writers:
            writer.start()
        for event in have_written:
            assert event.wait(60)
        leader.kill()
        is_gone.set()
        for writer in writers:
            writer.join()
        cluster.leader()
        nodes = ask(connect(followers[0]), "GET", "/queue?quorum=true")[1]["node"]["nodes"]
        values = [node["value"] for node in nodes]
        assert len(set(values)) == len(values)
        assert {value for values in done for value in values} <= set(values)


def test_a_member_stops_beside_writers():
    with harness.Member("martlet") as member:
        has_written = threading.Event()
        last = []

        def write():
            connection, count = connect(member), 0
            try:
                while ask(connection, "PUT", "/count", f"value={count + 1}")[0] < 300:
                    count += 1
                    has_written.set()
            except (OSError, http.client.HTTPException):
                pass
            last.append(count)

        writer = threading.Thread(target=write)
        writer.start()
        assert has_written.wait(60)
        member.stop()
        writer.join(60)
        member.start()
        value = int(ask(connect(member), "GET", "/count")[1]["node"]["value"])
        assert value in (last[0], last[0] + 1)


def test_no_room():
    with harness.Member("martlet", ["--quota-backend-bytes=1000000"]) as member:
        connection = connect(member)
        for number in range(200):
            status, answer = ask(connection, "PUT", f"/{number}", "value=" + "v" * 10_000)
            if status != 201:
                break
        assert (status, answer["errorCode"]) == (500, 300)
        assert answer["cause"] == "etcdserver: mvcc: database space exceeded"
        assert ask(connection, "GET", "/0")[0] == 200


def test_a_learner_lists_directories_and_reports_missing_keys():
    """These reads are transactions, which a learner rejects when they come through the KV service."""
    with harness.Cluster("martlet", size=1) as cluster:
        first = cluster.members[0]
        assert ask(connect(first), "PUT", "/dir/key", "value=v")[0] == 201
        learner = cluster.joiner()
        harness.etcdctl(
            first, "member", "add", learner.name, f"--peer-urls={learner.peer_url}", "--learner")
        learner.start()
        status, listing = ask(connect(learner), "GET", "/dir")
        assert status == 200 and [node["key"] for node in listing["node"]["nodes"]] == ["/dir/key"]
        assert ask(connect(learner), "GET", "/dir/missing")[1]["errorCode"] == 100
