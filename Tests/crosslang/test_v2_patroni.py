"""Patroni with its `etcd:` section, which speaks the v2 API: PostgreSQL fails over on three members.

Only with MARTLET_LONG=1, as root or as a user who may run PostgreSQL. `Tests/install --all` installs both;
MARTLET_PATRONI names another Patroni."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

import pytest

import harness

PATRONI = os.environ.get("MARTLET_PATRONI", "patroni")
FAILOVER_SECONDS = 180

pytestmark = pytest.mark.skipif(
    not os.environ.get("MARTLET_LONG") or shutil.which(PATRONI) is None,
    reason="a long form, with Patroni installed")


class Database:
    """A PostgreSQL under Patroni."""

    def __init__(self, name: str, directory: pathlib.Path, endpoints: list[str]):
        self.port, self.api_port = harness.free_port(), harness.free_port()
        self.directory = directory / name
        self.directory.mkdir()
        programs = max(pathlib.Path("/usr/lib/postgresql").iterdir()) / "bin"
        address = f"127.0.0.1:{self.port}"
        settings = {
            "scope": "shop", "name": name,
            "restapi": {"listen": f"127.0.0.1:{self.api_port}",
                        "connect_address": f"127.0.0.1:{self.api_port}"},
            "etcd": {"hosts": endpoints},
            "bootstrap": {
                "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 4},
                "initdb": [{"encoding": "UTF8"}, {"auth": "trust"}]},
            "postgresql": {
                "listen": address, "connect_address": address, "bin_dir": str(programs),
                "data_dir": str(self.directory / "data"), "pgpass": str(self.directory / "pgpass"),
                "pg_hba": ["local all all trust", "host all all 127.0.0.1/32 trust",
                           "host replication all 127.0.0.1/32 trust"],
                "authentication": {"superuser": {"username": "postgres", "password": "x"},
                                   "replication": {"username": "copy", "password": "x"}},
                "parameters": {"unix_socket_directories": str(self.directory)}},
        }
        # JSON is YAML.
        (self.directory / "patroni.yml").write_text(json.dumps(settings))
        self.user = "postgres" if os.getuid() == 0 else None
        if self.user:
            shutil.chown(self.directory, self.user)
        self.process = None

    def start(self) -> "Database":
        with open(self.directory / "patroni.log", "ab") as log:
            self.process = subprocess.Popen(
                [PATRONI, str(self.directory / "patroni.yml")], stdout=log, stderr=log,
                user=self.user, group=self.user, extra_groups=[] if self.user else None,
                start_new_session=True, cwd=self.directory)
        return self

    def kill(self) -> None:
        """Ends Patroni and its PostgreSQL at once, as a machine that loses its power."""
        processes = [self.process.pid]
        postmaster = self.directory / "data/postmaster.pid"
        if postmaster.exists():
            processes.append(int(postmaster.read_text().split()[0]))
        for process in processes:
            try:
                os.kill(process, signal.SIGKILL)
            except ProcessLookupError:
                pass
        self.process.wait()

    @property
    def is_leader(self) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.api_port}/leader", timeout=5):
                return True
        except (urllib.error.URLError, OSError):
            return False

    def query(self, text: str) -> str:
        done = subprocess.run(
            ["psql", "-h", "127.0.0.1", "-p", str(self.port), "-U", "postgres", "-Atc", text],
            capture_output=True, text=True, timeout=30)
        return done.stdout.strip() if done.returncode == 0 else f"failed: {done.stderr}"


def leader_of(databases: list[Database]) -> Database:
    deadline = time.monotonic() + FAILOVER_SECONDS
    while time.monotonic() < deadline:
        for database in databases:
            if database.is_leader:
                return database
        time.sleep(0.5)
    logs = "".join((d.directory / "patroni.log").read_text()[-3000:] for d in databases)
    raise AssertionError(f"no leader in {FAILOVER_SECONDS} s:\n{logs}")


def eventually(database: Database, query: str, answer: str) -> None:
    deadline = time.monotonic() + FAILOVER_SECONDS
    while (now := database.query(query)) != answer:
        assert time.monotonic() < deadline, now
        time.sleep(0.5)


@pytest.fixture
def directory():
    """One that PostgreSQL's user may enter; pytest's own are root's."""
    with tempfile.TemporaryDirectory(prefix="martlet-test-patroni-") as name:
        path = pathlib.Path(name)
        path.chmod(0o755)
        yield path


def test_failover(directory):
    with harness.Cluster("martlet") as cluster:
        endpoints = [member.endpoint for member in cluster.members]
        databases = [Database(f"p{number}", directory, endpoints).start() for number in (1, 2, 3)]
        try:
            leader = leader_of(databases)
            eventually(leader, "create table sales (id int); insert into sales values (1); "
                               "select count(*) from sales", "CREATE TABLE\nINSERT 0 1\n1")
            others = [database for database in databases if database is not leader]
            for database in others:
                eventually(database, "select count(*) from sales", "1")

            # A member of the cluster goes first: nothing may change for PostgreSQL.
            cluster.leader().kill()
            time.sleep(10)
            assert leader.is_leader
            leader.kill()
            successor = leader_of(others)
            eventually(successor, "insert into sales values (2); select count(*) from sales",
                       "INSERT 0 1\n2")
            # The old one comes back and follows.
            leader.start()
            eventually(leader, "select count(*), pg_is_in_recovery() from sales", "2|t")
        finally:
            for database in databases:
                if database.process.poll() is None:
                    database.kill()
