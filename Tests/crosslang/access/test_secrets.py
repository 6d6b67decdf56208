"""Puts a marked secret into the flags, variables and files that take one, and searches everything that the programs show."""

import base64
import contextlib
import pathlib
import re
import subprocess
import tarfile
import urllib.error
import urllib.request
from collections.abc import Iterator

import pytest
import sidecars
from certificates import Authority
from cluster_load import eventually
from harness import Member, free_port
from managed import ManagedCluster, environment, program
from member_tools import succeed
from s3_servers import S3Member
from support import mock_bucket

pytestmark = pytest.mark.slow

MARK = "hunter2Marked"
ROUTES = ("/debug/vars", "/debug/pprof/cmdline", "/metrics", "/proxy/metrics", "/health", "/readyz?verbose", "/version", "/members",
          "/config/local/log", "/v2/members", "/v2/stats/self", "/v2/auth/users")
REPORTS = ("status", "status -w=json", "member list -w=json", "endpoint status -w=json", "setting list", "user get root", "user list",
           "slow", "token list")


class Search:
    """Collects output by its source. `check` searches all of it for all secrets."""

    def __init__(self, home: pathlib.Path):
        self.home = home
        self.secrets = {MARK, base64.b64encode(f"root:{MARK}".encode()).decode(), mock_bucket.ACCOUNT.secret}
        self.texts: list[tuple[str, str]] = []

    def add_secrets(self, path: str | pathlib.Path) -> str:
        """Marks the keys in a file, and returns its path."""
        text = re.sub(r"(?s)-----BEGIN CERTIFICATE.*?END CERTIFICATE-----", "", pathlib.Path(path).read_text())
        found = re.findall(r"[A-Za-z0-9+/_-]{32,}", re.sub(r"(?m)^#.*", "", text))
        assert found, path
        self.secrets.update(found)
        return str(path)

    def file(self, name: str, text: str) -> str:
        (self.home / name).write_text(text)
        (self.home / name).chmod(0o600)
        return str(self.home / name)

    def run(self, name: str, *words: str, stdin: str = "", **variables: str) -> subprocess.CompletedProcess:
        done = subprocess.run([program(name), *words], input=stdin, capture_output=True, text=True, errors="replace", cwd=self.home,
                              env=environment(self.home) | variables, timeout=120, check=False)
        self.texts.append((f"{name} {' '.join(words)[:200]} {' '.join(variables)}", done.stdout + done.stderr))
        return done

    def fail(self, name: str, *words: str, **variables: str) -> None:
        assert self.run(name, *words, **variables).returncode > 0, self.texts[-1]

    def read_routes(self, *ports: int) -> None:
        for url in (f"http://127.0.0.1:{port}{route}" for port in ports for route in ROUTES):
            try:
                response = urllib.request.urlopen(url, timeout=60)
            except urllib.error.HTTPError as error:
                response = error
            with response:
                self.texts.append((url, f"{response.headers}{response.read()!r}"))

    def read_reports(self, *flags: str) -> None:
        flags = ("--debug", "--dial-timeout=60s", "--command-timeout=60s", *flags)
        for report in REPORTS:
            self.run("martletctl", *flags, *report.split())
        assert self.run("martletctl", *flags, "debug", "bundle", "bundle.tar.gz", "--key-names").returncode == 0, self.texts[-1]
        with tarfile.open(self.home / "bundle.tar.gz") as bundle:
            self.texts += [(entry.name, file.read().decode()) for entry in bundle if (file := bundle.extractfile(entry))]

    def check(self) -> None:
        leaks = [f"{source}\n    {line[:300]}" for source, text in self.texts for line in text.splitlines()
                 if any(secret in line for secret in self.secrets)]
        assert not leaks, "\n".join(leaks)


@pytest.fixture
def search(tmp_path: pathlib.Path) -> Search:
    return Search(tmp_path)


@pytest.fixture
def service() -> Iterator[Member]:
    """A member whose root has the marked password."""
    with S3Member({"ETCD_ROOT_PASSWORD": MARK}, "--bcrypt-cost=4") as member:
        yield member


def test_a_member_with_etcds_flags(search, service):
    authority = Authority(search.home)
    certificate, key = authority.issue("server")
    search.add_secrets(key)
    search.run("martletutl", "key", "generate", "data.key")
    data_key = search.add_secrets(search.home / "data.key")
    root = f"--user=root:{MARK}"
    succeed(service, root, "put", "/_etcd/registry/new/_config/size", "1")
    metrics_port, audit_log = free_port(), search.home / "audit.log"
    with contextlib.ExitStack() as stack:
        relay = stack.enter_context(mock_bucket.MockBucket().serve())
        variables = relay.environment() | {
            "AWS_SESSION_TOKEN": MARK, "https_proxy": f"http://ann:{MARK}@127.0.0.1:{relay.server_port}",
            "ETCD_ROOT_PASSWORD_FILE": search.file("password", f"{MARK}\n"), "ETCD_DISCOVERY_PASSWORD": MARK, "ETCD_UNKNOWN": MARK}
        member = S3Member(
            variables, "--log-level=debug", "--bcrypt-cost=4", f"--audit-log={audit_log}", "--audit-reads=*",
            "--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns", f"--backup-url={mock_bucket.URL}",
            f"--encryption-key-file={data_key}", f"--backup-key-file={data_key}", f"--cert-file={certificate}", f"--key-file={key}",
            f"--auth-token=jwt,sign-method=HS256,priv-key={search.file('signing.key', MARK * 4)}",
            f"--listen-metrics-urls=http://127.0.0.1:{metrics_port}", f"--discovery-endpoints={service.endpoint}",
            "--discovery-token=new", "--discovery-user=root", "--discovery-password", MARK, "--discovery-dial-timeout=60s",
            "--discovery-request-timeout=60s", f"--discovery-proxy=http://ann:{MARK}@127.0.0.1:{relay.server_port}")
        command = [word for word in member.command() if not word.startswith("--initial-cluster=")]
        member.command = lambda: command
        search.run("martlet", *command[len(variables) + 2:], "--check", **variables)
        stack.enter_context(member)
        proxy = stack.enter_context(sidecars.proxy(member.endpoint, flags=["--debug"]))
        eventually("an upload", lambda: any(method == "PUT" for method, _, _ in relay.requests))

        for place in (member, proxy):
            ctl = ("martletctl", f"--endpoints={place.endpoint}", "--debug", "--dial-timeout=60s", "--command-timeout=60s")
            search.run(*ctl, root, "user", "add", f"ann:{MARK}")
            search.run(*ctl, "--user=root", f"--password={MARK}", "user", "add", "bob", f"--new-user-password={MARK}")
            search.run(*ctl, "user", "passwd", "ann", "--interactive=false", stdin=f"{MARK}2\n", ETCDCTL_USER=f"root:{MARK}")
            search.fail(*ctl, f"--user=ann:{MARK}-wrong", "get", "key")
            search.fail(*ctl, f"--auth-jwt-token={MARK}", "get", "key")
        ctl = ("martletctl", f"--endpoints={member.endpoint}", root)
        search.fail(*ctl, "setting", "set", "backup-url", f"s3://ann:{MARK}@bucket")
        for user in (f"root:{MARK}", f"root:{MARK}-wrong"):
            subprocess.run(["curl", "-sS", "-o", "/dev/null", "-u", user, "-XPUT", "-d", f'{{"user":"eve","password":"{MARK}"}}',
                            f"http://{member.endpoint}/v2/auth/users/eve"], check=True, timeout=60)
        search.read_routes(member.port, member.peer_port, metrics_port, proxy.port)
        search.read_reports(*ctl[1:])
        search.run("martletutl", "backup", "verify", f"--from={mock_bucket.URL}", f"--backup-key-file={data_key}", **variables)
        member.stop()
        search.run("martletutl", "log", f"--data-dir={member.directory}/data", f"--encryption-key-file={data_key}")
        search.texts += [("log", member.whole_log()), ("audit log", audit_log.read_text()), ("proxy", proxy.log()),
                         ("discovery service", service.whole_log())]
    search.check()


def test_a_managed_cluster(search):
    with ManagedCluster(1, flags=["--log-level=debug", f"--audit-log={search.home}/audit.log"]) as cluster:
        token = cluster.invite()
        # A token begins with the authority's fingerprint, and ends with addresses.
        search.secrets.add(token[56:88])
        joiner = cluster.member("b", token, flags=[f"--audit-log={search.home}/b.log"])
        search.run("martlet", *joiner.command()[1:], "--check")
        joiner.start()
        search.texts.append(("used token", cluster.member("c", token).fails()))
        search.texts.append(("damaged token", cluster.member("d", token[:-2]).fails()))
        config = f"--config={search.add_secrets(cluster.admin_config)}"
        assert search.run("martletctl", config, "--command-timeout=60s", "authority", "recovery-key", "recovery.key").returncode == 0
        search.add_secrets(search.home / "recovery.key")
        search.read_reports(config)
        files = [f"--{flag}={path}" for flag, path in issued(cluster, search).items()]
        curl = ["curl", "-sS", *(word for file in files for word in file.split("="))]
        search.texts.append(("/debug/vars", subprocess.check_output([*curl, f"{joiner.endpoint}/debug/vars"], text=True, timeout=60)))
        search.texts += [(member.name, member.whole_log()) for member in cluster.members[:2]]
        search.texts.append(("audit log", (search.home / "audit.log").read_text()))
    search.check()


def issued(cluster: ManagedCluster, search: Search) -> dict[str, str]:
    """The files of a new certificate for root, by their flags."""
    cluster.ctl("user", "certificate", "root", f"--output-dir={search.home}")
    return {"cacert": f"{search.home}/ca.pem", "cert": f"{search.home}/root.pem", "key": search.add_secrets(search.home / "root-key.pem")}


def test_credentials_in_urls(search, service):
    url = f"http://ann:{MARK}@{service.endpoint}"
    usual = Member("martlet", data_dir=str(search.home)).command()[1:]
    for flag in ("listen-client-urls", "listen-client-http-urls", "listen-peer-urls", "listen-metrics-urls", "advertise-client-urls",
                 "initial-advertise-peer-urls", "initial-cluster", "discovery", "backup-url", "standby-of"):
        search.fail("martlet", *usual, f"--{flag}={url}")
    search.fail("martlet", *usual, f"--initial-cluster=m1={url}", "--check")
    search.fail("martlet", *usual, "--initial-cluster=", "--discovery-token=new", f"--discovery-endpoints={url}")
    search.fail("martlet", *usual, "--enable-distributed-tracing", f"--distributed-tracing-address={url}")
    search.fail("martlet", *usual, f"--backup-url=s3://ann:{MARK}@bucket/prefix")
    search.fail("martlet", *usual, f"--advertise-client-urls=“{url}”")
    search.fail("martlet", "init", "--data-dir=managed", f"--address={url}")
    for role in ("gateway", "grpc-proxy"):
        search.fail("martlet", role, "start", f"--listen-addr=127.0.0.1:{free_port()}", f"--endpoints={url}")
    search.fail("martlet", "grpc-proxy", "start", f"--listen-addr=127.0.0.1:{free_port()}", f"--endpoints={service.endpoint}",
                f"--metrics-addr={url}")
    for endpoint in (url, url.removeprefix("http://")):
        for command in ("get key", "endpoint health", "endpoint status", "status", "defrag", "snapshot save file.db"):
            search.fail("martletctl", f"--endpoints={endpoint}", *command.split())
    ctl = ("martletctl", f"--endpoints={service.endpoint}", f"--user=root:{MARK}")
    search.fail(*ctl, "make-mirror", url)
    search.fail(*ctl, "member", "add", "other", f"--peer-urls={url}")
    search.fail(*ctl, "member", "add", "other", f"--peer-urls={url.removeprefix('http://')}")
    search.fail(*ctl, "member", "update", service.name, f"--peer-urls={url}")
    search.fail(*ctl, "undo", "key", "--rev=1", f"--from=s3://ann:{MARK}@bucket")
    search.fail("martletutl", "backup", "list", f"--from=s3://ann:{MARK}@bucket")
    succeed(service, ctl[-1], "snapshot", "save", f"{search.home}/saved.db")
    for flag in (f"--initial-cluster=default={url}", f"--initial-advertise-peer-urls={url}"):
        search.fail("martletutl", "snapshot", "restore", "saved.db", "--data-dir=restored", flag)
    search.texts.append(("log", service.whole_log()))
    search.check()


def test_errors_about_the_object_store(search):
    """The providers of roles have their own cases, in the folder `backup`."""
    with mock_bucket.MockBucket().serve() as relay:
        address = f"127.0.0.1:{relay.server_port}"
        without_keys = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
        for variables in (
                {"AWS_SECRET_ACCESS_KEY": MARK, "AWS_SESSION_TOKEN": MARK}, {"AWS_SESSION_TOKEN": f"{MARK}\n{MARK}"},
                {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": MARK}, {"AWS_ENDPOINT_URL": f"http://ann:{MARK}@{address}"},
                {"no_proxy": "none", "http_proxy": f"ftp://ann:{MARK}@{address}"},
                {"no_proxy": "none", "http_proxy": f"http://ann:{MARK}@127.0.0.1:{free_port()}"},
                without_keys | {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"http://ann:{MARK}@{address}/"},
                without_keys | {"AWS_SHARED_CREDENTIALS_FILE": search.file("aws", f"[default]\naws_secret_access_key {MARK}\n{MARK}")}):
            search.fail("martletutl", "backup", "list", f"--from={mock_bucket.URL}",
                        **relay.environment() | {"AWS_MAX_ATTEMPTS": "1"} | variables)
    search.check()


def test_errors_about_variables_and_files(search, service):
    usual = Member("martlet", data_dir=str(search.home)).command()[1:]
    certificate, key = Authority(search.home).issue("server")
    pem = pathlib.Path(search.add_secrets(key)).read_text()
    secure = f"--listen-client-urls=https://127.0.0.1:{free_port()}"
    damaged = search.file("damaged", f"{MARK} {MARK}\n")
    search.fail("martlet", *usual, f"--discovery-pasword={MARK}")
    search.fail("martlet", *usual, f"--encryption-key-file={damaged}")
    search.fail("martlet", *usual, f"--auth-token=jwt,sign-method=RS256,priv-key={damaged}")
    search.fail("martlet", *usual, secure, f"--cert-file={certificate}", f"--key-file={damaged}")
    search.fail("martlet", *usual, secure, f"--cert-file={key}", f"--key-file={key}")
    search.fail("martlet", *usual, secure, f"--cert-file={certificate}", ETCD_KEY_FILE=pem)
    search.fail("martlet", "grpc-proxy", "start", f"--listen-addr=127.0.0.1:{free_port()}", f"--endpoints={service.endpoint}",
                f"--cert-file={certificate}", f"--key-file={pem}")
    search.run("martletutl", "key", "generate", "data.key")
    data_key = pathlib.Path(search.add_secrets(search.home / "data.key")).read_text().strip()
    search.fail("martlet", *usual, ETCD_ENCRYPTION_KEY_FILE=data_key)
    search.run("martlet", *usual, "--check", ETCD_ROOT_PASSWORD=f"{MARK}\n{MARK}" * 9, ETCD_ROOT_PASWORD=MARK)
    search.fail("martletutl", "snapshot", "status", damaged)
    search.fail("martletutl", "log", f"--data-dir={service.directory}/data", f"--encryption-key-file={damaged}")

    ctl = ("martletctl", f"--endpoints={service.endpoint}")
    search.fail(*ctl, "get", "key", ETCDCTL_ROOT_PASSWORD=MARK)
    search.fail(*ctl, "get", "key", f"--password={MARK}", ETCDCTL_PASSWORD=MARK)
    search.fail(*ctl, "get", "key", f"--pasword={MARK}")
    for wrong in (damaged, pem):
        search.fail("martletctl", f"--endpoints=https://{service.endpoint}", "get", "key", f"--cert={certificate}", ETCDCTL_KEY=wrong)
    search.fail(*ctl, "get", "key", ETCDCTL_KEY=pem)
    search.fail(*ctl, f"--user=root:{MARK}", "make-mirror", service.endpoint, "--dest-prefix=copy/", "--prefix=original/",
                "--dest-user=root", f"--dest-password={MARK}-wrong")
    for line in (f"password:{MARK}", f"password: '{MARK}", f"password: *{MARK}", f"password: [{MARK}, {{a: b}}]",
                 f"password: {MARK}: x", f"pasword: {MARK}", f"password: {MARK}\npassword: {MARK}"):
        config = search.file("client.yaml", f"user: ann\n{line}\n")
        search.fail(*ctl, f"--config={config}", "get", "key")
        config = search.file("server.yaml", f"name: m1\nlisten-client-urls: none\ndiscovery-{line}\n")
        search.fail("martlet", f"--config-file={config}", "--check")
    search.check()
