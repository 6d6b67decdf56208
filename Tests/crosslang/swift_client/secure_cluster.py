"""Three members with TLS and a namespace for each client, joined by a switch that can cut any link."""

import functools
import pathlib
import shutil
import subprocess
import time

from certificates import openssl, put_in_place
from cluster_network import CLIENT_PORT, SUBNET, Namespace, NetworkMember, Switch
from harness import Cluster, etcd_program
from member_tools import tool
from swift_client.administrator import PASSWORD
from swift_client.surroundings import NAME, Proxy, issue_certificates, with_hosts
from swift_client.worker import Worker

MEMBERS = (1, 2, 3)
CLIENTS = (4, 5, 6)
ADDRESSES = [f"{SUBNET}.{number}" for number in MEMBERS]


class SecureMember(NetworkMember):
    """The test itself uses the unix socket, which has no TLS and is never cut off."""

    @property
    def client_url(self) -> str:
        return f"https://{self.namespace.address}:{CLIENT_PORT}"

    def command(self) -> list[str]:
        plain = self.client_url.replace("https", "http")
        return [word.replace(plain, self.client_url) for word in super().command()]

    def restore(self, snapshot: pathlib.Path) -> None:
        shutil.rmtree(f"{self.directory}/data")
        program = tool("martletutl") if self.kind == "martlet" else etcd_program("etcdutl", self.release)
        flags = [word for word in self.command() if word.startswith(("--name", "--data-dir", "--initial-"))]
        done = subprocess.run([program, "snapshot", "restore", snapshot, *flags],
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


class SecureCluster(Cluster):
    def __init__(self, kind: str, folder: pathlib.Path, uses_jwt: bool, surroundings: str = "direct"):
        self.folder, self.surroundings = folder, surroundings
        # etcd's proxy renews leases without its clients' tokens.
        self.allows_authentication = surroundings != "etcd-proxy"
        self.authority = issue_certificates(folder, ADDRESSES)
        self.workers: list[Worker] = []
        self.proxies: list[tuple[Namespace, Proxy]] = []
        (folder / "jwt.key").write_text("0123456789abcdef" * 4)
        tokens = f"jwt,priv-key={folder}/jwt.key,sign-method=HS256,ttl=6s" if uses_jwt else "simple"
        super().__init__(kind, release="3.5", flags=[
            f"--cert-file={folder}/server.pem", f"--key-file={folder}/server.key", "--client-cert-auth",
            f"--trusted-ca-file={self.authority.certificate}", f"--auth-token={tokens}", "--bcrypt-cost=4",
            "--grpc-keepalive-min-time=100ms", "--heartbeat-interval=200", "--unsafe-no-fsync",
            "--listen-metrics-urls=http://0.0.0.0:2381"])
        self.client_namespaces = [Namespace(number) for number in CLIENTS]
        self.switch = Switch([member.namespace for member in self.members] + self.client_namespaces)

    def _member(self, number: int) -> SecureMember:
        member = SecureMember(number, list(self.flags))
        member.kind, member.release = self.kind, self.release
        return member

    def issue_client_certificate(self, seconds: float) -> None:
        """Replaces client.pem and client.key. The certificate expires after `seconds`."""
        (self.folder / "client.conf").write_text(
            "[ca]\ndefault_ca=d\n[d]\ndatabase=ca.index\nnew_certs_dir=.\nrand_serial=yes\nunique_subject=no\n"
            "default_md=sha256\npolicy=p\nx509_extensions=e\n[p]\norganizationName=supplied\n"
            "[e]\nextendedKeyUsage=clientAuth\n")
        self.authority.key("next")
        openssl("req", "-new", "-key", "next.key", "-subj", "/O=workers", "-out", "next.csr", cwd=self.folder)
        end = time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + seconds))
        openssl("ca", "-batch", "-notext", "-config", "client.conf", "-cert", "ca.pem", "-keyfile", "ca.key",
                "-in", "next.csr", "-enddate", end, "-out", "next.pem", cwd=self.folder)
        for suffix in ("key", "pem"):
            put_in_place(f"{self.folder}/next.{suffix}", f"{self.folder}/client.{suffix}")

    def start_worker(self, index: int, variables: dict[str, str], program: pathlib.Path | None = None) -> Worker:
        """In a client's namespace, with a proxy of its own if the surroundings have one."""
        namespace, prefix = self.client_namespaces[index], []
        endpoints = [member.client_url for member in self.members]
        if self.surroundings == "name":
            endpoints, prefix = [f"https://{NAME}:{CLIENT_PORT}"], with_hosts(self.folder / f"hosts{index}", ADDRESSES)
        elif self.surroundings != "direct":
            members = [url.removeprefix("https://") for url in endpoints]
            for kind in reversed(self.surroundings.split(" to ")):
                proxy = namespace.run(functools.partial(Proxy, kind, members, self.folder, True))
                self.proxies.append((namespace, proxy))
                endpoints, members = [proxy.url], [f"127.0.0.1:{proxy.port}"]
        variables = {"TLS_DIRECTORY": str(self.folder), "PASSWORD": PASSWORD, **variables}
        self.workers.append(namespace.run(lambda: Worker(f"w{index + 1}", endpoints, self.folder, variables, program, prefix)))
        return self.workers[-1]

    def reload_proxies(self) -> None:
        for namespace, proxy in self.proxies:
            namespace.run(proxy.reload)

    def close(self) -> None:
        for each in [*self.workers, *(proxy for _, proxy in self.proxies)]:
            each.close()
        super().close()
        self.switch.close()
        for namespace in self.client_namespaces:
            namespace.close()
