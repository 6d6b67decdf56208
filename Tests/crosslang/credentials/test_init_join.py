"""`martlet init`, `martlet join` and `martletctl member invite`, with bad input and interruptions."""

import base64
import contextlib
import hashlib
import json
import os
import pathlib
import random
import shutil
import socket
import ssl
import stat
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from cluster_load import eventually
from harness import Cluster, Member, etcd_program, etcdctl, free_port, martlet_binary
from hidden_network import Networks
from managed import CTL_SECONDS, ManagedCluster, environment, program
from sidecars import Sidecar
from support.status import remedy
from support.wrong_clock import DAY, ahead_by

pytestmark = pytest.mark.slow

PREFIX = "martlet1."
# The fingerprint, the terms of the invitation and its signature come before the addresses.
KIND_OFFSET, ADDRESSES_OFFSET = 48, 69


def content_of(token: str) -> bytes:
    return base64.urlsafe_b64decode(token.removeprefix(PREFIX) + "==")[:-4]


def token_of(content: bytes) -> str:
    return PREFIX + base64.urlsafe_b64encode(content + hashlib.sha256(content).digest()[:4]).decode().rstrip("=")


def redirected(token: str, address: str) -> str:
    return token_of(content_of(token)[:ADDRESSES_OFFSET] + address.encode())


@pytest.fixture(scope="module")
def founder():
    """A cluster of one, which the tests that use it must leave as it is."""
    with ManagedCluster(1) as cluster:
        yield cluster
        assert cluster.roles() == [("a", "voter")]


def put_with_etcdctl(cluster: ManagedCluster, endpoint: str) -> None:
    home = cluster.home
    subprocess.run(
        [*cluster.prefix, etcd_program("etcdctl", "3.5"), f"--endpoints={endpoint}", f"--cacert={home}/ca.pem",
         f"--cert={home}/root.pem", f"--key={home}/root-key.pem", f"--dial-timeout={CTL_SECONDS}s",
         f"--command-timeout={CTL_SECONDS}s", "put", "greeting", "hello"],
        check=True, env=environment(home), timeout=3 * CTL_SECONDS)


@pytest.mark.etcd
@pytest.mark.root
@pytest.mark.parametrize("way", ["directly", "through a gateway"])
def test_three_commands(way):
    """The administrator and etcdctl are in another network if there is a gateway. `pytest -s` shows the time."""
    with Networks() as networks, ManagedCluster(0) as cluster, contextlib.ExitStack() as stack:
        members = [cluster.member(name, host=f"{networks.MEMBERS}.{11 + number}")
                   for number, name in enumerate("abc")]
        cluster.prefix = networks.inside(networks.members)
        for member in members:
            member.prefix = networks.inside(networks.members)
        endpoint = members[2].endpoint
        if way == "through a gateway":
            endpoints = ",".join(f"{member.host}:{member.port}" for member in members)
            gateway = stack.enter_context(Sidecar(
                "martlet", "gateway", [f"--endpoints={endpoints}", "--retry-delay=1s"], "0.0.0.0",
                networks.inside(networks.middle)))
            public = f"{networks.CLIENTS}.1:{gateway.port}"
            endpoint = f"https://{public}"
            cluster.prefix = networks.inside(networks.clients)
            for member in members:
                member.flags.append(f"--address={public}")
        begin = time.monotonic()
        members[0].start()
        for member in members[1:]:
            member.token = cluster.invite()
            if way == "through a gateway":
                member.token = redirected(member.token, f"{networks.MEMBERS}.1:{gateway.port}")
            member.start()
        cluster.ctl("user", "certificate", "root")
        put_with_etcdctl(cluster, endpoint)
        print(f"init, two joins and a put {way}: {time.monotonic() - begin:.1f} s")
        assert cluster.roles() == [("a", "voter"), ("b", "voter"), ("c", "voter")]
        assert cluster.ctl("get", "greeting", "--print-value-only").stdout == "hello\n"


@pytest.mark.fast
def test_what_init_sets_up(founder):
    member = founder.members[0]
    assert "true" in founder.ctl("auth", "status").stdout
    for secret in [founder.admin_config, member.data / "settings", *member.data.glob("tls/*-key.pem")]:
        assert stat.S_IMODE(secret.stat().st_mode) == 0o600, secret
    assert not (member.data / "first-start").exists()
    tls = member.data / "tls"

    def is_served(port: int, authority: str, pair: str | None) -> bool:
        context = ssl.create_default_context(cafile=tls / f"{authority}.pem")
        if pair:
            context.load_cert_chain(f"{pair}.pem", f"{pair}-key.pem")
        with (contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), CTL_SECONDS) as plain,
              context.wrap_socket(plain, server_hostname="127.0.0.1") as connection):
            connection.sendall(b"GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
            return connection.recv(100).startswith(b"HTTP/1.1 200")
        return False

    founder.ctl("user", "certificate", "root")
    shown = {"nothing": None, "user": f"{founder.home}/root", "peer": f"{tls}/peer", "server": f"{tls}/server"}
    assert [name for name, pair in shown.items() if is_served(member.port, "client-ca", pair)] == ["user"]
    assert [name for name, pair in shown.items() if is_served(member.peer_port, "peer-ca", pair)] == ["peer"]


def test_only_root_invites(founder):
    founder.ctl("user", "add", "app", "--no-password")
    founder.ctl("user", "certificate", "app")
    as_app = ["--cacert=ca.pem", "--cert=app.pem", "--key=app-key.pem"]
    for command in (["member", "invite"], ["user", "certificate", "other"]):
        done = founder.ctl(*as_app, *command, at=founder.members[0], check=False)
        assert "permission denied" in done.stderr and done.stdout == ""
    assert "not found" in founder.ctl("user", "certificate", "other", check=False).stderr


def test_restarts_keep_the_settings():
    with ManagedCluster(2, init_flags=["--max-txn-ops=3"]) as cluster:
        cluster.ctl("put", "k", "v")
        cluster.ctl("auth", "disable")
        for plain in (True, False):
            for member in cluster.members:
                member.kill()
            for member in cluster.members:
                member.start(wait=False, command=member.plain_command() if plain else None)
            assert cluster.eventually("get", "k", "--print-value-only") == "v\n"
            assert "too many operations" in cluster.ctl(
                "txn", stdin="\n" + "get k\n" * 4 + "\n\n", at=cluster.members[0], check=False).stderr
            # Only the first start enables it.
            assert "false" in cluster.ctl("auth", "status").stdout
        assert cluster.roles() == [("a", "voter"), ("b", "voter")]


def test_tokens_that_do_not_work(founder):
    token, short_lived = founder.invite(), founder.invite("--ttl=1s")
    assert token.startswith(PREFIX) and len(token.split()) == 1
    content = content_of(token)
    with ManagedCluster(1) as other:
        foreign = other.invite()
    here = f"127.0.0.1:{founder.members[0].port}"
    for bad, message in [
            ("hello", "not a join token"), (token[:-5], "truncated"), (token[:30], "truncated"),
            (token[:40] + token[41:], "truncated"), (foreign, "cannot reach the cluster"),
            (redirected(foreign, here), "belongs to another cluster"),
            (token_of(content[:32] + content_of(foreign)[32:ADDRESSES_OFFSET] + here.encode()), "not issued by"),
            (token_of(content[:KIND_OFFSET] + b"\1" + content[KIND_OFFSET + 1:]), "not issued by")]:
        member = founder.member("b", bad)
        assert message in member.fails()
        assert not member.data.exists()
    expires = int.from_bytes(content_of(short_lived)[40:48], "big")
    eventually("the expiry", lambda: time.time() > expires + 1)
    assert "the token expired" in founder.member("b", short_lived).fails()
    for ttl, message in [("0s", "bad TTL"), ("1000h", "30 days")]:
        assert message in founder.ctl("member", "invite", f"--ttl={ttl}", check=False).stderr


def test_an_impostor_does_not_get_the_secret(founder, stubs):
    """It returns the cluster's public authority, but has a certificate from another."""
    import enrollment_pb2
    import enrollment_pb2_grpc
    calls = []

    class Impostor(enrollment_pb2_grpc.EnrollmentServicer):
        def Authority(self, request, context):
            calls.append("Authority")
            certificate = (founder.members[0].data / "tls/client-ca.pem").read_text()
            return enrollment_pb2.AuthorityResponse(certificate=certificate, clock=int(time.time()))

        def Join(self, request, context):
            calls.append("Join")
            context.abort(grpc.StatusCode.INTERNAL, "thank you")

    with ManagedCluster(1) as other:
        pair = [(other.members[0].data / f"tls/server{part}.pem").read_bytes() for part in ("-key", "")]
    server = grpc.server(ThreadPoolExecutor(1))
    enrollment_pb2_grpc.add_EnrollmentServicer_to_server(Impostor(), server)
    port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
    server.start()
    try:
        message = founder.member("b", redirected(founder.invite(), f"127.0.0.1:{port}")).fails()
    finally:
        server.stop(None)
    assert "certificate" in message and set(calls) == {"Authority"}


@pytest.mark.exhaustive
def test_a_failed_join_does_not_use_the_token():
    with ManagedCluster(1) as cluster:
        first, token = cluster.members[0], cluster.invite()
        member = cluster.member("b", token)
        assert "the name a is taken" in member.fails("--name=a")
        assert "--name: expected" in member.fails("--name=b,c")
        assert "does not exist" in member.fails("--encryption-key-file=missing.key")
        assert "cannot listen" in member.fails(f"--client-port={first.port}")
        # It listens elsewhere than it advertises.
        assert "cannot reach this machine" in member.fails(f"--listen-peer-urls=https://127.0.0.2:{member.peer_port}")
        for seconds, word in ((600, "ahead of"), (-400 * DAY, "behind")):
            member.prefix = ahead_by(seconds)
            assert f"s {word} that of" in member.fails()
        member.prefix = []
        assert cluster.roles() == [("a", "voter")]
        # As it may arrive in an email.
        member.token = f" '{token[:70]}\r\n{token[70:]}' "
        member.start()
        assert "already been used" in cluster.member("c", token).fails()
        cluster.join("c")
        cluster.remove("b")
        assert "already been used" in cluster.member("d", token).fails()
        assert cluster.roles() == [("a", "voter"), ("c", "voter")]


@pytest.mark.fast
def test_concurrent_joins():
    """Of two machines with one token, and of two with one name, exactly one joins."""
    with ManagedCluster(1) as cluster:
        shared = cluster.invite()
        pairs = [[cluster.member("b", shared), cluster.member("c", shared)],
                 [cluster.member("d", cluster.invite()), cluster.member("d", cluster.invite())]]
        for member in cluster.members[1:]:
            member.start(wait=False)
        for pair, message in zip(pairs, ("already been used", "is taken"), strict=True):
            loser = eventually("a rejection", lambda pair=pair: next(
                (member for member in pair if member.process.poll() is not None), None))
            assert message in loser.log()
            pair.remove(loser)
            pair[0].wait_until_healthy()
        assert cluster.roles() == sorted([("a", "voter"), *((pair[0].name, "voter") for pair in pairs)])


# What exists in the data directory after each step of a setup.
STEPS = ["member/LOCK", "first-start", "tls/peer-ca.pem", "tls/client-ca.pem", "settings", "tls/peer.pem",
         "member/IDENTITY", "member/db/store.mdb", "member/MEMBERS"]


def kill_at(member, step: str, delay: float = 0) -> None:
    member.start(wait=False)
    while not (member.data / step).exists() and not member.is_healthy():
        assert member.process.poll() is None, member.log()
        time.sleep(0.0005)
    time.sleep(delay)
    member.kill()


@pytest.mark.exhaustive
def test_setups_that_are_killed_at_every_step():
    with ManagedCluster(0) as cluster:
        for name in "abc":
            member = cluster.member(name, cluster.invite() if name != "a" else None)
            for step in STEPS:
                kill_at(member, step)
            member.start()
        assert cluster.roles() == [("a", "voter"), ("b", "voter"), ("c", "voter")]
        assert "true" in cluster.ctl("auth", "status").stdout
        chance = random.Random(1)
        for number in range(40 if os.environ.get("MARTLET_LONG") == "1" else 3):
            member = cluster.member(f"m{number}", cluster.invite())
            kill_at(member, chance.choice(STEPS), chance.uniform(0, 0.1))
            # Only a member that has run can have become a voter.
            assert ("", "voter") not in cluster.roles()
            member.start()
            assert (member.name, "voter") in cluster.roles(at=member)
            cluster.remove(member.name)
            member.close()


def test_a_member_with_etcds_flags_that_has_written_only_its_identity():
    with Cluster("martlet", 1) as cluster:
        first = cluster.members[0]
        member = Member("martlet", ["--initial-cluster-state=existing"], name="m2")
        cluster.members.append(member)
        member.initial_cluster = f"{first.initial_cluster},m2={member.peer_url}"
        added = json.loads(etcdctl(first, "member", "add", "m2", "--learner", f"--peer-urls={member.peer_url}",
                                   "-w=json").stdout)
        text = (f"martlet data directory\nformat 1\nmember {added['member']['ID']:x}\n"
                f"cluster {added['header']['cluster_id']:x}\n")
        identity = pathlib.Path(member.directory) / "data/member/IDENTITY"
        identity.parent.mkdir(parents=True)
        identity.write_text(f"{text}check {hashlib.sha256(text.encode()).hexdigest()[:16]}\n")
        member.start(wait=False)
        eventually("its start", lambda: "m2" in [row.get("name") for row in cluster.member_list()])


def test_a_join_whose_response_was_lost():
    """The cluster has added the learner, but the machine has no record of it."""
    with ManagedCluster(1) as cluster:
        member = cluster.member("b", cluster.invite())
        # The member cannot start with this key, which is read after the join.
        (cluster.home / "invalid.key").write_text("invalid")
        for token in (member.token, member.token, cluster.invite()):
            member.token = token
            assert "invalid.key" in member.fails(f"--encryption-key-file={cluster.home}/invalid.key")
            assert cluster.roles() == [("", "learner"), ("a", "voter")]
            shutil.rmtree(member.data)
        # The token is bound to the name and the address of that attempt.
        assert "already been used" in cluster.member("b", member.token).fails()
        member.start()
        assert cluster.roles() == [("a", "voter"), ("b", "voter")]


@pytest.mark.exhaustive
def test_a_join_without_a_quorum():
    with ManagedCluster(2) as cluster:
        member = cluster.member("c", cluster.invite())
        cluster.members[1].kill()
        assert "no quorum" in member.fails()
        remedy(cluster.members[:2], "a cannot reach b", {"Start b": lambda _: cluster.members[1].start()})
        member.start()


@pytest.mark.exhaustive
def test_a_join_catches_up_by_a_snapshot_under_load():
    with ManagedCluster(1, flags=["--snapshot-count=10", "--snapshot-catchup-entries=2"]) as cluster:
        for number in range(25):
            cluster.ctl("put", f"k{number}", "v")
        stop = threading.Event()

        def write() -> None:
            while not stop.is_set():
                cluster.ctl("put", "load", "v", check=False)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            voter, replica = cluster.join("b"), cluster.join("r", "--read-replica")
        finally:
            stop.set()
            writer.join()
        assert cluster.roles() == [("a", "voter"), ("b", "voter"), ("r", "learner")]
        for member in (voter, replica):
            cluster.eventually("put", member.name, "v", at=member)
            assert json.loads(cluster.eventually("get", "k", "--prefix", "-w=json", at=member))["count"] == 25
        # A read replica gets tokens and certificates from the leader, and a joining member passes it over.
        assert "issued" in cluster.ctl("user", "certificate", "root", at=replica).stdout
        token = cluster.ctl("member", "invite", at=replica).stdout.strip()
        cluster.member("c", redirected(token, f"127.0.0.1:{replica.port},127.0.0.1:{voter.port}")).start()


def files_in(directory) -> dict:
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.etcd
def test_directories_with_data_are_left_unchanged(founder):
    token = founder.invite()
    with Member("martlet") as ours, Member("etcd") as etcds:
        for ordinary in (ours, etcds):
            etcdctl(ordinary, "put", "k", "v")
            ordinary.stop()
            for member in (founder.member("b"), founder.member("b", token)):
                member.data = pathlib.Path(ordinary.directory) / "data"
                before = files_in(member.data)
                assert "already contains data" in member.fails()
                assert files_in(member.data) == before
    member = founder.member("b")
    (member.data / "tls").mkdir(parents=True)
    assert "already exists" in member.fails()


def test_a_second_member_on_one_machine_is_told_the_flags_for_its_ports():
    with ManagedCluster(1) as cluster:
        for token in (None, cluster.invite()):
            second = cluster.member("b", token)
            second.port = cluster.members[0].port
            assert "--client-port and --peer-port" in second.fails()


def test_a_peer_port_without_tls_gets_no_advice_to_use_http():
    with ManagedCluster(2) as cluster:
        first, second = cluster.members
        second.kill()
        # As during a join, when the new member proves its address.
        with socket.create_server(("127.0.0.1", second.peer_port)) as listener:
            listener.settimeout(60)
            for _ in range(4):
                listener.accept()[0].close()
        assert "use http://" not in first.whole_log()


def test_the_directory_of_another_member():
    with ManagedCluster(2) as cluster:
        first, second = cluster.members
        token = cluster.invite()
        assert "in use" in first.fails()
        first.stop()
        second.stop()
        before = files_in(first.data), files_in(second.data)
        assert "already holds member a, and a member keeps its name" in first.fails("--name=z")
        for member, words in [(first, ["join", token]), (second, ["join", token]), (second, ["init"])]:
            assert f"already holds member {member.name}" in member.fails(
                command=[martlet_binary(), *words, f"--data-dir={member.data}"])
        for flag in ("--name=z", "--cert-file=x", "--initial-cluster=a=http://localhost:1"):
            assert "cannot be set" in first.fails(flag, command=first.plain_command())
        assert (files_in(first.data), files_in(second.data)) == before
        # A flag with which the member cannot start is not saved.
        assert "--wal-dir" in first.fails(f"--wal-dir={cluster.home}/wal")
        assert "wal-dir" not in (first.data / "settings").read_text()
        # The founder must not create a second cluster with the same identity.
        shutil.rmtree(first.data / "member")
        for command in (first.command(), first.plain_command()):
            assert "member replace a" in first.fails(command=command)


def test_lost_settings_or_authorities_never_disable_tls():
    with ManagedCluster(1) as cluster:
        member = cluster.members[0]
        cluster.ctl("put", "k", "v")
        member.stop()
        for lost, advice in (("settings", "--name=NAME"), ("tls", "from another member")):
            (member.data / lost).rename(cluster.home / "lost")
            for command in (member.command(), member.plain_command()):
                assert advice in member.fails(command=command)
            (cluster.home / "lost").rename(member.data / lost)
        shutil.rmtree(member.data / "tls")
        cluster.admin_config.unlink()
        member.flags.append("--keep-data")
        member.start()
        assert cluster.ctl("get", "k", "--print-value-only").stdout == "v\n"


@pytest.mark.exhaustive
def test_members_move_to_other_addresses():
    with ManagedCluster(1) as cluster:
        first = cluster.members[0]
        first.stop()
        first.peer_port = free_port()
        first.start()
        second = cluster.join("b")
        cluster.join("c")
        second.stop()
        second.host = "127.0.0.2"
        cluster.eventually("member", "update", "b", f"--peer-urls={second.peer_url}")
        second.start()
        eventually("the new settings", lambda: "127.0.0.2" in (second.data / "settings").read_text())
        first.kill()
        cluster.eventually("put", "k", "v", at=second)
        remedy(cluster, "down", {"Start it": lambda _: first.start()})


@pytest.mark.parametrize(("flag", "message"), [
    ("--address=0.0.0.0", "others can connect to"), ("--address=https://a", "a host name or an IP address"),
    ("--client-port=0", "from 1 to 65535"), ("--certificate-validity=1s", "from 10s"),
    ("--auto-tls", "cannot be used"), ("--adress=a", "Did you mean --address"), ("--log-level=loud", "--log-level"),
    ("extra", "no arguments"), ("--keep-data", "no data to keep")])
def test_bad_flags_create_nothing(founder, flag, message):
    member = founder.member("b")
    assert message in member.fails(flag)
    assert not member.data.exists()


def test_a_second_cluster_does_not_overwrite_the_credentials_of_the_first(founder):
    before = founder.admin_config.read_bytes()
    member = founder.member("z")
    assert "--admin-config" in member.fails()
    assert founder.admin_config.read_bytes() == before
    member.flags.append(f"--admin-config={founder.home}/second.yaml")
    member.start()
    assert ", z, " in founder.ctl("--config=second.yaml", "member", "list").stdout
    member.kill()


def test_a_cluster_with_etcds_flags_issues_no_tokens(martlet, etcd, tmp_path):
    for member in (martlet, etcd):
        done = subprocess.run([program("martletctl"), f"--endpoints={member.endpoint}", "member", "invite"],
                              capture_output=True, text=True, env=environment(tmp_path), timeout=CTL_SECONDS,
                              check=False)
        assert done.returncode != 0 and done.stdout == "" and "member add" in done.stderr
