"""The archive's programs in root file systems without libraries, /proc, /dev or /tmp, and with only
the system calls of Linux 4.18."""

import ctypes
import datetime
import errno
import json
import pathlib
import shutil
import zoneinfo

import pytest
import unit_filter
from certificates import Authority
from cluster_load import eventually
from support import artifacts, mock_bucket, named_hosts
from support.artifacts import output
from support.named_hosts import Host, Server, succeeded

release, unpacked, lan = artifacts.release, artifacts.unpacked, named_hosts.lan
pytestmark = [pytest.mark.root, pytest.mark.packaging]
# On every architecture, the system calls that were added after 4.18 have numbers from 424.
NEWER_CALLS = range(424, 512)
BUNDLES = ["etc/ssl/certs/ca-certificates.crt", "etc/pki/tls/certs/ca-bundle.crt", "etc/ssl/cert.pem"]


def hide_newer_calls() -> None:
    """For this thread and its child processes."""
    name_of = ctypes.CDLL("libseccomp.so.2").seccomp_syscall_resolve_num_arch
    name_of.restype = ctypes.c_char_p
    names = [name.decode() for number in NEWER_CALLS if (name := name_of(0, number))]
    assert "clone3" in names
    unit_filter.load(unit_filter.ALLOW, [(name, unit_filter.FAIL | errno.ENOSYS, None) for name in names])


class Root:
    def __init__(self, host: Host, unpacked: pathlib.Path, system: pathlib.Path | None = None):
        self.host, self.path = host, host.folder / "root"
        self.env = {"PATH": "/programs", "HOME": "/"}
        self.path.mkdir()
        if system:
            output("cp", "-alT", system, self.path)
        output("cp", "-al", unpacked / "bin", self.path / "programs")

    def write(self, name: str, content: bytes) -> None:
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).unlink(missing_ok=True)
        (self.path / name).write_bytes(content)

    def _inside(self, command: str, launch):
        def body():
            hide_newer_calls()
            return launch([shutil.which("chroot"), self.path, *command.split()])
        return self.host.run(body)

    def start(self, command: str) -> Server:
        server = self._inside(command, lambda words: Server(words, self.host.folder / "log", env=self.env))
        self.host.cleanup.callback(server.kill)
        return server

    def run(self, command: str) -> str:
        return succeeded(lambda: self._inside(command, lambda words: output(*words, env=self.env)))


@pytest.mark.exhaustive
@pytest.mark.parametrize("debian", [None, pytest.param("bullseye", marks=pytest.mark.long)])
def test_the_secure_cluster_with_a_backup_to_s3(unpacked, lan, tmp_path, debian):
    """The commands of the README. Each member finds the authority of S3 at another distribution's path."""
    if debian:
        artifacts.install_debian(debian, tmp_path / debian)
    authority, bucket = Authority(tmp_path), mock_bucket.MockBucket()
    certificate = authority.issue("s3", san="DNS:s3.example.test")
    a, b, c = roots = [Root(lan.host(name), unpacked, debian and tmp_path / debian) for name in "abc"]
    for root, bundle in zip(roots, BUNDLES, strict=True):
        relay = root.host.run(lambda: lan.cleanup.enter_context(bucket.serve(certificate)))
        root.env |= mock_bucket.ACCOUNT.environment(f"https://s3.example.test:{relay.server_port}")
        root.write(bundle, pathlib.Path(authority.certificate).read_bytes())
        root.write("etc/resolv.conf", root.host.resolver.read_bytes())
    servers = []
    for name, root in zip("abc", roots, strict=True):
        command = "init" if root is a else f"join {a.run('martletctl member invite')}"
        servers.append(root.start(f"martlet {command} --name {name} --address {root.host.address} "
                                  f"--backup-url {mock_bucket.URL}"))
        servers[-1].wait_for("serves at")
    eventually("three members", lambda: "3 of 3 members" in a.run("martletctl status"), pause=0.5)
    a.run("martletctl user certificate root")
    succeeded(lambda: b.host.output(
        "env", "-i", f"--chdir={a.path}", shutil.which("etcdctl"), "--endpoints=https://10.0.0.1:2379",
        "--cacert=ca.pem", "--cert=root.pem", "--key=root-key.pem", "put", "greeting", "hello"))
    source = f"--from {mock_bucket.URL} --temp-dir /"
    eventually("the backup", lambda: b.run(f"martletutl backup get greeting {source}") == "greeting\nhello\n", pause=0.5)
    c.run(f"martletutl backup verify {source}")
    for server in servers:
        server.stop()


def test_only_the_programs(unpacked, lan):
    """With encryption and passwords, which use OpenSSL and libxcrypt."""
    root = Root(lan.host("a"), unpacked)
    lan.addresses["localhost"] = "10.0.0.99"
    root.run("martletutl key generate key")
    server = root.start("martlet --encryption-key-file key")
    server.wait_for()
    ctl = "martletctl --endpoints localhost:2379 --command-timeout 60s"
    for command in ("put greeting hello", "user add root:secret", "defrag", "snapshot save db"):
        root.run(f"{ctl} {command}")
    assert "etcd_server_has_leader 1" in root.host.get("http://127.0.0.1:2379/metrics")
    server.kill()
    root.start("martlet --encryption-key-file key").wait_for()
    assert root.run(f"{ctl} get greeting") == "greeting\nhello\n"


def test_srv_discovery(unpacked, lan):
    roots = {name: Root(lan.host(f"{name}.example.test"), unpacked) for name in "ab"}
    for service, port in (("server", 2380), ("client", 2379)):
        lan.services[f"_etcd-{service}._tcp.example.test"] = [(0, 0, port, name) for name in lan.addresses]
    servers = [root.start(f"""martlet --name {name} --discovery-srv example.test
        --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://{name}.example.test:2380
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://{name}.example.test:2379""")
               for name, root in roots.items()]
    for server in servers:
        server.wait_for()
    members = json.loads(roots["b"].run("martletctl --discovery-srv example.test member list -w json"))["members"]
    assert {member["name"] for member in members} == {"a", "b"}


def test_time_zones(unpacked, lan):
    root = Root(lan.host("a"), unpacked)
    root.start("martlet").wait_for()
    root.run("martletctl put key old")
    moment = datetime.datetime.now(zoneinfo.ZoneInfo("Asia/Kolkata")).strftime("%FT%T.%f")[:-3]
    root.run("martletctl put key new")
    zone = pathlib.Path("/usr/share/zoneinfo/Asia/Kolkata").read_bytes()
    for file, variables in [(None, {"TZ": "IST-5:30"}), ("usr/share/zoneinfo/Asia/Kolkata", {"TZ": "Asia/Kolkata"}),
                            ("etc/localtime", {})]:
        if file:
            root.write(file, zone)
        root.env = {"PATH": "/programs", **variables}
        assert root.run(f"martletctl get key --at {moment}") == "key\nold\n"


def test_the_modules_of_another_distribution_are_not_used(unpacked, lan):
    root = Root(lan.host("a"), unpacked)
    root.write("etc/nsswitch.conf", b"hosts: myhostname resolve sss mdns4\npasswd: sss systemd\n")
    root.write("etc/hosts", b"127.0.0.1 in-file.test\n")
    lan.addresses["in-file.test"] = "10.0.0.99"
    root.write("usr/lib/ssl/openssl.cnf", b"openssl_conf=a\n[a]\nalg_section=b\n[b]\ndefault_properties=fips=yes\n")
    root.run("martletutl key generate key")
    root.start("martlet --encryption-key-file key").wait_for()
    for name in ("in-file.test", "in-dns.test"):
        assert root.run(f"martletctl --endpoints {name}:2379 put greeting hello") == "OK\n"
