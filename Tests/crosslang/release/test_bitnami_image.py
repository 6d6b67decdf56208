"""Deployments of Bitnami's etcd image in which only the image's name is changed."""

import json

import pytest
from certificates import Authority
from harness import Member, etcdctl
from support import artifacts, named_hosts
from support.artifacts import only, output
from support.containers import Container, Image

release, lan = artifacts.release, named_hosts.lan
pytestmark = [pytest.mark.root, pytest.mark.packaging]
OPEN = {"ALLOW_NONE_AUTHENTICATION": "yes"}
HEALTH_CHECK = "/opt/bitnami/scripts/etcd/healthcheck.sh"


@pytest.fixture(scope="module")
def image(release, tmp_path_factory):
    return Image(f"oci-archive:{only(release, '*-bitnami-image-*.tar')}", tmp_path_factory.mktemp("image"))


@pytest.fixture
def host(lan):
    return lan.host("etcd")


def volume(host, name="volume", owner=1001):
    folder = host.folder / name
    folder.mkdir(exist_ok=True)
    output("chown", "-R", str(owner), folder)
    return folder


def assert_refuses(container, message):
    container.start(wait=False).server.wait_for(message)
    assert container.server.process.wait(60) == 1


def assert_requires_login(client, url):
    response = client.get(f"{url}/v3/kv/put", "--no-fail", "-d", '{"key": "YQ=="}')
    assert "user name is empty" in response


@pytest.mark.etcd
@pytest.mark.exhaustive
def test_apisix_keeps_its_volume(image, host, lan):
    with Member("etcd", data_dir=str(volume(host)), name="default", release="3.5") as etcd:
        etcdctl(etcd, "put", "/apisix/route", "kept")
        etcd.stop()
    container = Container(image, host, volumes={"/bitnami/etcd": volume(host)}, env=OPEN | {
        "ETCD_ENABLE_V2": "true", "ETCD_DATA_DIR": "/etcd_data", "ETCD_ADVERTISE_CLIENT_URLS": "http://etcd:2379"})
    container.start().exec(HEALTH_CHECK)
    host.output(*container.runc, "exec", container.name, "/bin/sh", "-c", "etcdctl endpoint health || exit 1")
    assert "kept" in Container(image, lan.host("client"), "etcdctl --endpoints etcd:2379 get /apisix/route").run()


@pytest.mark.exhaustive
def test_three_members_with_a_password(image, lan):
    hosts = {name: lan.host(name) for name in ("etcd1", "etcd2", "etcd3")}
    (lan.folder / "password").write_bytes(b"\xef\xbb\xbfsword:fish\r\n")
    nodes = [Container(image, host, volumes={"/run/password:ro": lan.folder / "password"}, env={
        "ETCD_ROOT_PASSWORD_FILE": "/run/password", "ETCD_NAME": name, "ETCD_INITIAL_CLUSTER": ",".join(hosts),
        "ETCD_LISTEN_PEER_URLS": "http://0.0.0.0:2380", "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://{name}:2380",
    }).start(wait=False) for name, host in hosts.items()]
    for name, node in zip(hosts, nodes, strict=True):
        assert_requires_login(hosts["etcd1"], f"http://{name}:2379")
        node.exec(HEALTH_CHECK)
    assert nodes[0].exec("etcdctl --user root:sword:fish member list").count("started") == 3


def test_the_configuration_file(image, host):
    (volume(host, "conf") / "etcd.yaml").write_text("name: filed\nadvertise-client-urls: http://filed:2379\n")
    container = Container(image, host, env=OPEN | {"ETCD_CFG_NAME": "changed"}, volumes={
        "/opt/bitnami/etcd/conf:ro": volume(host, "conf"), "/bitnami/etcd/data": volume(host)}).start()
    member, = json.loads(container.exec("etcdctl member list -w json"))["members"]
    assert (member["name"], member["clientURLs"]) == ("changed", ["http://filed:2379"])
    assert (volume(host) / "member").is_dir()


def test_tls(image, host):
    Authority(volume(host)).issue("node", san="DNS:etcd")
    files = {"/certs:ro": volume(host)}
    tls = OPEN | {"ETCD_CERT_FILE": "/certs/node.pem", "ETCD_KEY_FILE": "/certs/node.key",
                  "ETCD_TRUSTED_CA_FILE": "/certs/ca.pem"}
    assert_refuses(Container(image, host, env=tls, volumes=files), "to https URLs")
    urls = {"ETCD_LISTEN_CLIENT_URLS": "https://0.0.0.0:2379", "ETCD_ADVERTISE_CLIENT_URLS": "https://etcd:2379"}
    Container(image, host, env=tls | urls, volumes=files).start().exec(HEALTH_CHECK)


def test_the_data_is_on_the_volume_that_is_mounted(image, host):
    env = OPEN | {"ETCD_DATA_DIR": "/var/lib/etcd"}
    volumes = {"/var/lib/etcd": volume(host, "own"), "/bitnami/etcd": volume(host)}
    for place, folder in volumes.items():
        Container(image, host, env=env, volumes={place: folder}).start().server.stop()
    assert_refuses(Container(image, host, env=env, volumes=volumes), "Select one with")


def test_mistakes_name_the_change(image, host):
    assert_refuses(Container(image, host), "ALLOW_NONE_AUTHENTICATION=yes")
    assert_refuses(Container(image, host, env=OPEN | {"ETCD_ON_K8S": "yes"}), "Helm chart")
    assert_refuses(Container(image, host, env=OPEN, volumes={"/bitnami/etcd": volume(host, owner=0)}), "chown -R 1001")


def test_a_command_of_its_own(image, host, lan):
    Container(image, host, "/opt/bitnami/etcd/bin/etcd --name own", user=1000).start()
    assert "true" in lan.host("client").get("http://etcd:2379/health")


@pytest.mark.exhaustive
@pytest.mark.parametrize("pattern", ["*-etcd-image-*.tar", "*[0-9]-image-*.tar"], ids=["martlet/etcd", "martlet"])
def test_the_other_images(release, host, lan, tmp_path, pattern):
    other = Image(f"oci-archive:{only(release, pattern)}", tmp_path)
    data = volume(host, owner=other.settings["User"])
    Container(other, host, env={"ETCD_ROOT_PASSWORD": "swordfish"}, volumes={"/bitnami/etcd": data}).start()
    assert (data / "data/member").is_dir()
    assert_requires_login(lan.host("client"), "http://etcd:2379")
