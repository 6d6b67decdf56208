"""What stands between an application and the members. Each proxy listens on the loopback of the thread that starts it."""

import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import tempfile

from certificates import Authority
from cluster_load import eventually
from guide_blocks import blocks
from harness import ROOT, etcd_program, free_port, martlet_binary

PROXIES = ("nginx", "haproxy-tcp", "haproxy-h2", "gateway", "grpc-proxy", "etcd-proxy")
# With the configurations of networks.md.
FROM_GUIDE = ("nginx-guide", "haproxy-guide")
# `name` has a record for each member.
KINDS = ("direct", "name", *PROXIES)
NAME = "members.test"
IDLE_SECONDS = 5
PROGRAMS = ROOT / ".build/balancers/usr"


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def with_hosts(file: pathlib.Path, addresses: list[str]) -> list[str]:
    """The start of a command for which NAME has these addresses."""
    file.write_text("127.0.0.1 localhost\n" + "".join(f"{address} {NAME}\n" for address in addresses))
    return ["unshare", "--mount", "sh", "-c", f'mount --bind {file} /etc/hosts && RESOLV_MULTI=on exec "$@"', "sh"]


class Proxy:
    """`files` has ca.pem, and server.pem and proxy.pem with their keys. nginx and HAProxy's HTTP/2 mode always accept TLS.

    Unless they are from the guide, they balance each call and have no health checks, which is the hardest case for a client."""

    def __init__(self, kind: str, members: list[str], files: pathlib.Path, members_use_tls: bool):
        self.kind, self.members, self.files, self.members_use_tls = kind, members, files, members_use_tls
        self.port, self.folder = free_port(), pathlib.Path(tempfile.mkdtemp(prefix=kind, dir=files))
        self.uses_tls = kind in ("nginx", "haproxy-h2") or (members_use_tls and not kind.endswith("-proxy"))
        self.url = f"{'https' if self.uses_tls else 'http'}://127.0.0.1:{self.port}"
        self.start()

    def start(self) -> None:
        libraries = ":".join(map(str, PROGRAMS.glob("lib/*-linux-*")))
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(self.command(), cwd=self.folder, stdout=log, stderr=log, process_group=0,
                                            env={"LD_LIBRARY_PATH": libraries})
        eventually(f"the port of {self.folder}", lambda: listens(self.port), pause=0.01)

    def command(self) -> list:
        if self.kind.startswith("nginx"):
            (self.folder / "conf").write_text(self.nginx())
            return [PROGRAMS / "sbin/nginx", "-p", self.folder, "-c", "conf", "-e", "stderr"]
        if self.kind.startswith("haproxy"):
            (self.folder / "conf").write_text(self.haproxy())
            return [PROGRAMS / "sbin/haproxy", "-W", "-f", self.folder / "conf"]
        listen = f"--listen-addr=127.0.0.1:{self.port}"
        if self.kind == "gateway":
            return [martlet_binary(), "gateway", "start", listen, f"--endpoints={','.join(self.members)}"]
        urls = ",".join("https://" * self.members_use_tls + member for member in self.members)
        tls = [f"--cacert={self.files}/ca.pem", f"--cert={self.files}/proxy.pem", f"--key={self.files}/proxy.key"]
        return [martlet_binary() if self.kind == "grpc-proxy" else etcd_program("etcd", "3.5"), "grpc-proxy", "start",
                listen, f"--advertise-client-url=127.0.0.1:{self.port}", f"--endpoints={urls}", *tls * self.members_use_tls]

    def nginx(self) -> str:
        paths = "".join(f"{name}_temp_path .;" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        site = self.from_guide("nginx") if self.kind in FROM_GUIDE else f"""
            upstream members {{ {"".join(f"server {member} fail_timeout=3s;" for member in self.members)} keepalive 16; }}
            server {{
              listen 127.0.0.1:{self.port} ssl http2; client_max_body_size 0;
              ssl_certificate {self.files}/server.pem; ssl_certificate_key {self.files}/server.key;
              grpc_ssl_certificate {self.files}/proxy.pem; grpc_ssl_certificate_key {self.files}/proxy.key;
              grpc_connect_timeout 1s; grpc_read_timeout {IDLE_SECONDS}s;
              client_body_timeout {IDLE_SECONDS}s; keepalive_timeout {IDLE_SECONDS}s;
              location / {{ grpc_pass {"grpcs" if self.members_use_tls else "grpc"}://members; }}
            }}"""
        return f"daemon off; user root; pid pid; worker_shutdown_timeout 1s; events {{}} http {{ {paths} access_log off; {site} }}"

    def from_guide(self, language: str) -> str:
        [text] = [block.text for block in blocks(ROOT / "Sources/Guides/networks.md") if block.language == language]
        own = {f"10.0.0.{number}:2379": member for number, member in enumerate(self.members, 1)}
        own |= {"203.0.113.9:2379": f"127.0.0.1:{self.port}", "/etc/martlet": str(self.files), "members.example.com": NAME}
        for example, actual in own.items():
            assert example in text or ":" not in example, "the proxy must use no address of the guide"
            text = text.replace(example, actual)
        return text + "\n"

    def haproxy(self) -> str:
        if self.kind in FROM_GUIDE:
            return "global\nmaxconn 2000\n" + self.from_guide("haproxy")
        mode, front, back = "tcp", "", ""
        if self.kind == "haproxy-h2":
            for name in ("server", "proxy"):
                texts = [(self.files / f"{name}.{suffix}").read_text() for suffix in ("pem", "key")]
                (self.folder / f"{name}.pem").write_text("".join(texts))
            mode, front, back = "http", f"ssl crt {self.folder}/server.pem alpn h2", "proto h2"
            if self.members_use_tls:
                back = f"ssl crt {self.folder}/proxy.pem ca-file {self.files}/ca.pem alpn h2"
        return "\n".join([
            "global", "hard-stop-after 1s", "maxconn 2000", "nbthread 1",
            "listen members", f"mode {mode}", f"bind 127.0.0.1:{self.port} {front}", "balance roundrobin",
            "option redispatch 1", "timeout connect 1s", f"timeout client {IDLE_SECONDS}s", f"timeout server {IDLE_SECONDS}s",
            *(f"server m{number} {member} {back}" for number, member in enumerate(self.members)), ""])

    def reload(self) -> None:
        """A proxy that cannot reload is restarted."""
        if self.kind.startswith(("nginx", "haproxy")):
            self.process.send_signal(signal.SIGHUP if self.kind.startswith("nginx") else signal.SIGUSR2)
        else:
            self.close()
            self.start()

    def close(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def issue_certificates(folder: pathlib.Path, addresses: list[str]) -> Authority:
    """The files of `Proxy`. etcd's proxy refuses a certificate with a common name."""
    authority = Authority(folder)
    authority.issue("server", san=",".join([f"DNS:{NAME}", *(f"IP:{address}" for address in ["127.0.0.1", *addresses])]))
    authority.issue("proxy", common_name="/O=proxies")
    return authority
