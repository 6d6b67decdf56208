"""`martletutl migrate to-etcd` with steps that are omitted, repeated or fail."""

import itertools
import json
import pathlib
import shlex
import subprocess

import backups
import pytest
import yaml
from cluster_load import eventually
from guide_blocks import section_blocks
from managed import environment
from member_tools import tool
from support import preload, starts
from support.switching import BACK, GUIDE, SwitchedCluster

pytestmark = [pytest.mark.exhaustive, pytest.mark.etcd]


def refuses(cluster, member, server):
    """Whether the server exits at its start."""
    cluster.run(server, [member], wait=False)
    return member.process.wait(60) != 0


def verified(cluster, member, count):
    eventually("the comparison", lambda: f"etcd has all {count} keys" in cluster.to_etcd(member, "verify"), pause=0.2)


def test_each_omitted_or_repeated_step_is_caught():
    with SwitchedCluster("plain") as cluster:
        a, b, c = cluster.old
        cluster.run("martlet", cluster.old)
        cluster.shell(a, "etcdctl put first 1")
        for step in ("save", "restore"):
            assert "in use" in cluster.to_etcd(a, step)
        for member in cluster.old:
            member.kill()
        for member, reason in ((a, "no snapshot of this member's cluster"), (b, "a majority"), (c, "--absent c")):
            before = starts.content(a.data)
            assert reason in cluster.to_etcd(a, "restore")
            assert starts.content(a.data) == before
            assert "saved" in cluster.to_etcd(member, "save")
        assert refuses(cluster, a, "etcd")

        # A service manager starts two members again, while the third is restored.
        cluster.run("martlet", [a, b])
        cluster.shell(a, "etcdctl put second 2")
        assert "Martlet still runs" in cluster.to_etcd(a, "verify")
        assert "previous files" in cluster.to_etcd(c, "restore")
        for member in (a, b):
            member.kill()
        assert "newer than all snapshots" in cluster.to_etcd(a, "restore")
        assert ["saved" in cluster.to_etcd(member, "save") for member in cluster.old] == [True, True, False]
        for member in cluster.old:
            assert "previous files" in cluster.to_etcd(member, "restore")
            assert "restored before" in cluster.to_etcd(member, "restore")
        cluster.run("etcd", cluster.old)
        verified(cluster, c, 2)

        cluster.shell(a, "etcdctl put first later; etcdctl compaction 4")
        assert "etcd is running" in cluster.to_etcd(a, "restore")
        assert "1 of the 2 keys" in cluster.to_etcd(a, "verify")
        a.kill()
        assert "restored before" in cluster.to_etcd(a, "restore")


def test_the_snapshots_of_a_rehearsal_are_refused():
    with SwitchedCluster("plain", size=1) as cluster:
        [member] = cluster.old
        member.kill()
        cluster.run("martlet", [member])
        cluster.shell(member, "etcdctl put rehearsal 1")
        member.kill()
        assert "saved" in cluster.to_etcd(member, "save")
        cluster.shell(member, "rm -r data")
        cluster.run("martlet", [member])
        cluster.shell(member, 'etcdctl put real 1; etcdctl snapshot save "$SHARED/trial.db"')
        assert "an earlier attempt" in cluster.to_etcd(member, "check")
        member.kill()
        for step in ("restore", "save"):
            assert "another history" in cluster.to_etcd(member, step)
        cluster.variables["SHARED"] += "/new"
        cluster.follow(BACK, first=2)
        assert "real" in cluster.shell(member, "etcdctl get real")
        assert "real" in cluster.shell(member, "martletutl db keys --data-dir data/before-etcd-*")


def test_etcd_renews_a_lease_for_its_whole_time():
    """A stopping leader records the remaining time of each lease."""
    with SwitchedCluster("plain", size=1) as cluster:
        [member] = cluster.old
        cluster.run("martlet", [member])
        lease = cluster.shell(member, "etcdctl lease grant 600").split()[1]

        def remaining():
            return json.loads(cluster.shell(member, f"etcdctl lease timetolive {lease} -w json"))["ttl"]
        eventually("a part of the time has passed", lambda: remaining() < 590, seconds=60, pause=1)
        member.stop()
        assert "saved" in cluster.to_etcd(member, "save")
        assert "previous files" in cluster.to_etcd(member, "restore")
        cluster.run("etcd", [member])
        cluster.shell(member, f"etcdctl lease keep-alive --once {lease}")
        assert remaining() > 592


def test_members_that_cannot_contribute_a_snapshot():
    with SwitchedCluster("plain", size=1) as cluster:
        [member] = cluster.old
        cluster.run("martlet", [member])
        own = json.loads(cluster.shell(member, "etcdctl member list -w json"))["header"]["member_id"]
        alarm = json.dumps({"action": "ACTIVATE", "memberID": str(own), "alarm": "CORRUPT"})
        cluster.shell(member, f"curl -sf $ETCDCTL_ENDPOINTS/v3/maintenance/alarm -d '{alarm}'")
        member.kill()
        assert "its data differs" in cluster.to_etcd(member, "save")
        cluster.shell(member, "rm -r data")
        assert "add it again" in cluster.to_etcd(member, "restore")
        cluster.run("martlet", [member])
        cluster.shell(member, 'martletctl member add b --peer-urls=http://127.0.0.1:1; etcdctl snapshot save "$SHARED/trial.db"')
        assert "has never started" in cluster.to_etcd(member, "check")


def test_a_member_that_was_never_switched_is_rejected_until_it_is_restored():
    with SwitchedCluster("plain") as cluster:
        a, b, c = cluster.old
        c.kill()
        cluster.run("martlet", [a, b])
        cluster.shell(a, "etcdctl put k v")
        for member in (a, b):
            member.kill()
            cluster.to_etcd(member, "save")
        for member in (a, b):
            assert "can start" in cluster.to_etcd(member, "restore", "--absent=c")
        cluster.run("etcd", [c], wait=False)
        cluster.run("etcd", [a, b])
        eventually("the rejection", lambda: "cluster ID mismatch" in c.whole_log())
        c.kill()
        assert "previous files" in cluster.to_etcd(c, "restore", "--absent=c")
        cluster.run("etcd", [c])
        verified(cluster, c, 1)


@pytest.mark.parametrize(("sign", "has_log_directory"), [(1, False), (-1, True)], ids=["full disk", "kill"])
def test_a_restore_that_fails_at_any_rename(sign, has_log_directory):
    cluster = SwitchedCluster("plain", ("--election-timeout=100", "--heartbeat-interval=10"), size=1)
    [member] = cluster.old
    member.flags += [f"--wal-dir={member.directory}/wal"] * has_log_directory
    with cluster:
        for number in itertools.count(1):
            cluster.run("martlet", [member])
            cluster.shell(member, f"etcdctl put {number} v")
            member.kill()
            cluster.to_etcd(member, "save")
            files = {path.stat().st_ino for path in pathlib.Path(member.directory).rglob("*") if path.is_file()}
            words = shlex.join(preload.words(pathlib.Path(__file__).with_name("failing_rename.c"), FAILING_RENAME=sign * number))
            if "can start" in cluster.shell(member, f'{words} martletutl migrate to-etcd restore "$SHARED" -- $FLAGS || true'):
                break
            if (member.data / "to-etcd").exists():
                assert refuses(cluster, member, "martlet") and "to-etcd restore" in member.log()
            if (member.data / "member/IDENTITY").exists() or any(member.data.glob("to-etcd/*/member/snap/db")):
                assert refuses(cluster, member, "etcd")
            assert "previous files" in cluster.to_etcd(member, "restore")
            assert files <= {path.stat().st_ino for path in pathlib.Path(member.directory).rglob("*")}
            cluster.run("etcd", [member])
            verified(cluster, member, number)
            cluster.shell(member, "rm -rf {data,wal}/before-etcd-*")
        assert number > 15


@pytest.mark.root
def test_the_quota_the_space_the_owner_and_a_damaged_snapshot():
    with SwitchedCluster("plain", ("--quota-backend-bytes=20000000",), size=1) as cluster:
        [member] = cluster.old
        cluster.run("martlet", [member])
        cluster.shell(member, 'for key in {1..8}; do printf "%01000000d" 0 | etcdctl put $key; done; etcdctl snapshot save "$SHARED/trial.db"')
        assert "would work" in cluster.to_etcd(member, "check")
        assert "MiB free" in cluster.shell(member, """mkdir small; unshare -m sh -c 'mount -t tmpfs -o size=12m none small;
            cp "$SHARED/trial.db" small; martletutl migrate to-etcd check small/trial.db -- $FLAGS 2>&1 || true'""")
        member.flags.append("--quota-backend-bytes=8000000")
        assert "add --quota-backend-bytes=" in cluster.to_etcd(member, "check")
        member.kill()
        cluster.to_etcd(member, "save")
        assert "add --quota-backend-bytes=" in cluster.to_etcd(member, "restore")
        member.flags.pop()

        [snapshot] = cluster.home.glob("to-etcd-*.db")
        snapshot.write_bytes(snapshot.read_bytes().replace(b"0" * 100, b"1" * 100, 1))
        assert "damaged" in cluster.to_etcd(member, "restore")
        assert [path.name for path in member.data.iterdir()] == ["member"]

        cluster.shell(member, "chown -R 65534:65534 data")
        config = cluster.home / "etcd.yaml"
        config.write_text(f"data-dir: {member.data}\n")
        command = [tool("martletutl"), "migrate", "to-etcd"]
        subprocess.run([*command, "save", cluster.home], env=environment(cluster.home) | {"ETCD_DATA_DIR": str(member.data)}, check=True)
        subprocess.run([*command, "restore", cluster.home, "--", f"--config-file={config}"], check=True)
        assert {(path.stat().st_uid, path.stat().st_gid) for path in member.data.rglob("*")} == {(65534, 65534)}

        database = member.data / "member/snap/db"
        database.write_bytes(database.read_bytes().replace(b"0" * 100, b"1" * 100, 1))
        cluster.run("etcd", [member])
        assert "differs from the snapshot" in cluster.to_etcd(member, "verify")
        member.kill()
        member.flags.append(f"--data-dir={member.directory}/empty")
        cluster.run("etcd", [member])
        assert "was not restored" in cluster.to_etcd(member, "verify")


def test_the_commands_for_a_static_pod():
    """The test stands in for the kubelet."""
    with SwitchedCluster(size=1) as cluster:
        [member] = cluster.old
        cluster.run("martlet", [member])
        manifest = {"spec": {"containers": [{"command": ["etcd", *member.command()[1:]]}]}}
        pathlib.Path(member.directory, "etcd.yaml.before").write_text(yaml.safe_dump(manifest))
        cluster.shell(member, """etcdctl put k v; mkdir -p manifests pki/etcd; touch manifests/etcd.yaml; cp $ETCDCTL_CACERT pki/etcd/ca.crt
            cp $ETCDCTL_CERT pki/etcd/healthcheck-client.crt; cp $ETCDCTL_KEY pki/etcd/healthcheck-client.key""")
        member.kill()
        save, restore, verify = (block.text.replace("/var/backups/to-etcd", "$SHARED").replace("https://127.0.0.1:2379", member.old_url)
                                 for block in section_blocks(GUIDE, "Return a control plane to etcd"))
        cluster.shell(member, f"running() {{ false; }}\n{save}{restore}cmp etcd.yaml.before manifests/etcd.yaml")
        cluster.run("etcd", [member])
        assert "etcd has all 1 keys" in cluster.shell(member, verify)


@pytest.mark.parametrize("procedure", ["return", "restore", "recover", "promote"])
def test_clients_see_no_lower_term_and_do_not_wait_with_an_old_token(procedure, tmp_path):
    with SwitchedCluster("plain") as cluster:
        first = cluster.old[0]
        backup = f"file://{tmp_path}"
        for member in cluster.old if procedure == "promote" else []:
            member.flags.append(f"--backup-url={backup}")
        cluster.run("martlet", cluster.old)
        cluster.enable_authentication()
        cluster.variables["ETCDCTL_USER"] = "root:secret"
        cluster.shell(first, 'etcdctl snapshot save "$SHARED/old.db"')

        def post(path, body, token=""):
            return json.loads(cluster.shell(
                first, f"curl -s -m 30 $ETCDCTL_ENDPOINTS/v3/{path} -H 'Authorization: {token}' -d '{json.dumps(body)}'"))

        for _ in range(3):
            cluster.run("martlet", cluster.old)
        cluster.shell(first, "for key in {1..50}; do martletctl put $key v; done")
        before = post("auth/authenticate", {"name": "app", "password": "secret"})
        if procedure == "return":
            cluster.follow(BACK)
        elif procedure == "promote":
            eventually("the backup", lambda: any(item.revision > 1 for item in backups.objects(tmp_path)))
            for member in cluster.old:
                member.kill()
            first.flags[-1:] = [f"--standby-of={backup}", f"--data-dir={first.directory}/standby"]
            first.initial_cluster = f"{first.name}={first.old_peer_url}"
            cluster.run("martlet", [first], wait=False)
            eventually("the promotion", lambda: cluster.shell(first, "martletctl standby promote --yes"))
        else:
            for member in cluster.old:
                member.kill()
            members = cluster.old if procedure == "restore" else [first]
            for member in members:
                cluster.shell(member, "martletutl recover --data-dir data --yes" if procedure == "recover" else (
                    'mv data old; martletutl snapshot restore "$SHARED/old.db" --data-dir data --name $NAME --initial-cluster $MEMBERS '
                    "--initial-advertise-peer-urls $PEER_URL --bump-revision 1000000000 --mark-compacted"))
            cluster.run("martlet", members)
        response = post("kv/range", {"key": "bG9hZA=="}, before["token"])
        assert "header" in response or "invalid auth token" in response["message"]
        after = post("auth/authenticate", {"name": "app", "password": "secret"})
        # Patroni forgets the term when the cluster's ID changes.
        old, new = before["header"], after["header"]
        assert int(new["raft_term"]) > int(old["raft_term"]) or (procedure == "promote" and new["cluster_id"] != old["cluster_id"])
