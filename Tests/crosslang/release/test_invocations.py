"""The commands with which other projects start etcd's image. containers.md lists them."""

import json
import pathlib
import re
import shutil

import pytest
from certificates import Authority
from cluster_load import eventually
from harness import ROOT, Member, etcdctl
from support import artifacts, named_hosts
from support.artifacts import only, output
from support.containers import Container, Image

release, lan = artifacts.release, named_hosts.lan
pytestmark = [pytest.mark.root, pytest.mark.packaging]
LISTEN = "--listen-client-urls http://0.0.0.0:2379 --listen-peer-urls http://0.0.0.0:2380"


@pytest.fixture(scope="module")
def image(release, tmp_path_factory):
    return Image(f"oci-archive:{only(release, '*-etcd-image-*.tar')}", tmp_path_factory.mktemp("image"))


@pytest.fixture
def host(lan):
    return lan.host("etcd")


def volume(host, owner=0):
    folder = host.folder / "volume"
    folder.mkdir(0o700)
    shutil.chown(folder, owner, owner)
    return folder


def assert_keeps_data(create, client="etcdctl"):
    """A second container finds what the first one wrote. Returns the second."""
    first = create().start()
    assert first.exec(f"{client} put greeting hello") == "OK\n"
    first.server.stop()
    second = create().start()
    assert second.exec(f"{client} get greeting") == "greeting\nhello\n"
    return second


def mutual_tls(host, place, owner):
    """The volume with the certificates, the flags of a single member, and the client's command."""
    folder = host.folder / "pki"
    folder.mkdir()
    Authority(folder).issue("node", san=f"DNS:localhost,IP:127.0.0.1,IP:{host.address}")
    output("chown", "-R", str(owner), folder)
    flags = " ".join(f"--{kind}cert-file={place}/node.pem --{kind}key-file={place}/node.key "
                     f"--{kind}trusted-ca-file={place}/ca.pem --{kind}client-cert-auth=true"
                     for kind in ("", "peer-"))
    url = f"https://{host.address}"
    return ({f"{place}:ro": folder},
            (f"{flags} --name=node --data-dir=/var/lib/etcd --advertise-client-urls={url}:2379 "
             f"--initial-advertise-peer-urls={url}:2380 --initial-cluster=node={url}:2380"),
            (f"etcdctl --endpoints=https://localhost:2379 --cacert={place}/ca.pem "
             f"--cert={place}/node.pem --key={place}/node.key"))


def test_default_command(image, host):
    container = Container(image, host).start()
    assert container.exec("etcdctl put greeting hello") == "OK\n"
    assert (container.bundle / "rootfs/var/lib/etcd/default.etcd").is_dir()


def test_docker_run(image, host, lan):
    Container(image, host, f"""/usr/local/bin/etcd --name s1 --data-dir /etcd-data {LISTEN}
        --advertise-client-urls http://0.0.0.0:2379 --initial-advertise-peer-urls http://0.0.0.0:2380
        --initial-cluster s1=http://0.0.0.0:2380 --initial-cluster-token token --initial-cluster-state new
        --log-level info --logger zap --log-outputs stderr""", volumes={"/etcd-data": volume(host)}).start()
    client = lan.host("client")
    files = {"/backup": volume(client)}
    assert Container(image, client, "etcdctl --endpoints etcd:2379 put greeting hello").run() == "OK\n"
    Container(image, client, "/usr/local/bin/etcdctl --endpoints etcd:2379 snapshot save /backup/db", volumes=files).run()
    for tool in ("etcdutl", "etcdctl"):
        status = Container(image, client, f"{tool} snapshot status /backup/db -w json", volumes=files).run()
        assert json.loads(status)["revision"] >= 2


@pytest.mark.etcd
@pytest.mark.exhaustive
def test_milvus(image, host):
    """On the volume that etcd has left."""
    with Member("etcd", data_dir=str(volume(host)), release="3.5") as etcd:
        etcdctl(etcd, "put", "by-dev/meta", "kept")
        etcd.stop()
    container = Container(
        image, host,
        "etcd -advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 --data-dir /etcd",
        env={"ETCD_AUTO_COMPACTION_MODE": "revision", "ETCD_AUTO_COMPACTION_RETENTION": "1000",
             "ETCD_QUOTA_BACKEND_BYTES": "4294967296", "ETCD_SNAPSHOT_COUNT": "50000"},
        volumes={"/etcd": host.folder / "volume/data"}).start()
    container.exec("etcdctl endpoint health")
    assert container.exec("etcdctl --endpoints etcd:2379 get by-dev/meta") == "by-dev/meta\nkept\n"


@pytest.mark.exhaustive
def test_testcontainers_go(image, lan):
    hosts = {name: lan.host(name) for name in ("etcd-1", "etcd-2", "etcd-3")}
    cluster = ",".join(f"{name}=http://{name}:2380" for name in hosts)
    nodes = [Container(image, host, f"""etcd --name={name} {LISTEN} --data-dir=/data.etcd
        --initial-advertise-peer-urls=http://{name}:2380 --advertise-client-urls=http://{name}:2379
        --initial-cluster-state=new --initial-cluster={cluster} --initial-cluster-token=token""").start(wait=False)
             for name, host in hosts.items()]
    for node in nodes:
        node.server.wait_for()
    nodes[0].exec("etcdctl put greeting hello")
    assert nodes[2].exec("etcdctl get greeting") == "greeting\nhello\n"


@pytest.mark.exhaustive
def test_testcontainers_java(image, host):
    Container(image, host, """etcd --name etcd0 --advertise-client-urls http://0.0.0.0:2379
        --listen-client-urls http://0.0.0.0:2379 --data-dir /tmp/etcd-data""",
              user=1000, env={"ETCD_LOG_LEVEL": "info", "ETCD_LOGGER": "zap"}).start()
    assert json.loads(host.get(f"http://{host.address}:2379/health"))["health"] == "true"


@pytest.mark.exhaustive
def test_testcontainers_node(image, host):
    container = Container(image, host, f"""etcd --name etcd-test {LISTEN}
        --initial-advertise-peer-urls http://0.0.0.0:2380 --advertise-client-urls http://0.0.0.0:2379""").start()
    container.server.wait_for('"status":"SERVING"')


@pytest.mark.parametrize("flags", [
    "--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s",
    "--feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s"], ids=["3.5", "3.6"])
def test_kubeadm(image, host, flags):
    volumes, member, client = mutual_tls(host, "/etc/kubernetes/pki/etcd", 0)
    volumes["/var/lib/etcd"] = volume(host)
    assert_keeps_data(lambda: Container(image, host, f"""etcd {member} {flags} --snapshot-count=10000
        --listen-client-urls=https://127.0.0.1:2379,https://{host.address}:2379
        --listen-peer-urls=https://{host.address}:2380 --listen-metrics-urls=http://127.0.0.1:2381""",
                                        volumes=volumes), client)
    for probe in ("livez", "readyz", "health?exclude=NOSPACE&serializable=true"):
        host.get(f"http://127.0.0.1:2381/{probe}")


TALOS_CIPHERS = ",".join(f"TLS_ECDHE_{key}_WITH_{cipher}" for key in ("ECDSA", "RSA")
                         for cipher in ("AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305"))


@pytest.mark.parametrize("flags, env", [
    ("--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s",
     {"ETCD_CIPHER_SUITES": TALOS_CIPHERS, "ETCD_UNSUPPORTED_ARCH": "arm64"}),
    ("""--feature-gates=InitialCorruptCheck=true --feature-gates=CompactHashCheck=true --tls-min-version=TLS1.3
        --watch-progress-notify-interval=5s --listen-client-http-urls=https://[::]:2383""", {})], ids=["3.5", "3.6"])
@pytest.mark.exhaustive
def test_talos(image, host, flags, env):
    volumes, member, client = mutual_tls(host, "/system/secrets/etcd", 60)
    volumes["/var/lib/etcd"] = volume(host, 60)
    # With data in the directory, Talos omits the initial cluster.
    starts = iter([f"{member} --initial-cluster-state=new",
                   re.sub(r"--initial-cluster=\S+", "--initial-cluster-state=existing", member)])
    assert_keeps_data(lambda: Container(image, host, f"""/usr/local/bin/etcd {next(starts)} {flags} --auto-tls=false
        --peer-auto-tls=false --listen-client-urls=https://[::]:2379 --listen-peer-urls=https://[::]:2380""",
                                        user=60, env=env, volumes=volumes, read_only=True), client)


@pytest.mark.exhaustive
def test_etcd_operator(image, lan):
    """It grows a cluster by one learner at a time."""
    pods, cluster = [], []

    def members():
        return json.loads(pods[0].exec("etcdctl member list -w json"))["members"]

    def attempt(command):
        """A request that timed out may have taken effect, so the member list decides what follows."""
        pods[0].host.output(*pods[0].runc, "exec", pods[0].name, "etcdctl", "member", *command.split())

    def add(name, url):
        return len(members()) == len(cluster) or attempt(f"add {name} --learner --peer-urls={url}")

    def promote():
        learners = [member["ID"] for member in members() if member.get("isLearner")]
        return not learners or attempt(f"promote {learners[0]:x}")

    for name in ("db-0", "db-1", "db-2"):
        domain = f"{name}.db.default.svc.cluster.local"
        host, url = lan.host(domain), f"http://{domain}:2380"
        cluster.append(f"{name}={url}")
        if pods:
            eventually("the learner", lambda name=name, url=url: add(name, url), pause=0.5)
        pods.append(Container(
            image, host, f"""/usr/local/bin/etcd --name={name} {LISTEN} --initial-advertise-peer-urls={url}
                --advertise-client-urls=http://{domain}:2379""", volumes={"/var/lib/etcd": volume(host)},
            env={"ETCD_DATA_DIR": "/var/lib/etcd", "ETCD_INITIAL_CLUSTER": ",".join(cluster),
                 "ETCD_INITIAL_CLUSTER_STATE": "existing" if pods else "new"}).start())
        eventually("the promotion", promote, pause=0.5)
    pods[2].exec("etcdctl endpoint health --cluster")


@pytest.mark.parametrize("user", [0, 1000650000])
def test_read_only_root(image, host, user):
    volumes = {"/data": volume(host, user)}
    container = assert_keeps_data(
        lambda: Container(image, host, "etcd --data-dir /data", user=user, volumes=volumes, read_only=True))
    container.exec("etcdctl defrag")
    container.exec("etcdctl snapshot save /data/snapshot.db")
    container.exec("etcdutl snapshot status /data/snapshot.db")
    container.exec("etcdutl snapshot restore /data/snapshot.db --data-dir /data/restored")


def test_any_user(image, host):
    assert Container(image, host, user=12345).start().exec("etcdctl put greeting hello") == "OK\n"


def test_the_martlet_image(release, host, tmp_path):
    """It is read through Docker's manifest.json, and has the settings of the Containerfile."""
    image = Image(f"docker-archive:{only(release, '*[0-9]-image-*.tar')}", tmp_path)
    stage = (ROOT / "Sources/Packaging/Containerfile").read_text().partition("AS martlet\n")[2]
    assert image.settings["Env"][1:] == re.findall(r"\nENV (.*)", stage)
    place, = image.settings["Volumes"]
    output("cp", "--archive", f"{image.files}{place}", tmp_path / "volume")
    refused = Container(image, host).start(wait=False).server
    refused.wait_for("ALLOW_NONE_AUTHENTICATION=yes")
    assert refused.process.wait(60) == 1
    consent = {"ALLOW_NONE_AUTHENTICATION": "yes"}
    assert_keeps_data(lambda: Container(image, host, env=consent, volumes={place: tmp_path / "volume"}),
                      f"martletctl --endpoints {host.address}:2379")
    assert "martlet Version" in Container(image, host, "--version").run()


def test_init_in_the_martlet_image(release, host, tmp_path):
    image = Image(f"docker-archive:{only(release, '*[0-9]-image-*.tar')}", tmp_path)
    container = Container(image, host, f"init --name a --address {host.address}").start()
    assert f"https://{host.address}:2379" in container.exec("martletctl member list")
    assert "insecurely" not in container.server.log.read_text()


def test_time_zones_and_only_public_authorities(image):
    assert (image.files / "usr/share/zoneinfo/Europe/Berlin").is_file()
    public = list(pathlib.Path("/usr/share/ca-certificates/mozilla").iterdir())
    assert (image.files / "etc/ssl/certs/ca-certificates.crt").read_text().count("-BEGIN") == len(public)
