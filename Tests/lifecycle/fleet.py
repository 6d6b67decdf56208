"""A cluster on machines, and the procedures that several operations share."""

import contextlib
import os
import pathlib
import random
import re
import signal
from collections.abc import Iterator, Sequence

import harness
from certificates import Authority
from runner import releases

from lifecycle.beliefs import Belief, expect, patiently
from lifecycle.clients import Endpoint
from lifecycle.hosts import ADMIN_FILE, SLOW_LINK, Host, Result, Site
from lifecycle.model import Shape
from lifecycle.world import World

URL_FLAGS = {
    "listen-client-urls": "http://0.0.0.0:2379", "advertise-client-urls": "http://{address}:2379",
    "listen-peer-urls": "http://0.0.0.0:2380",
    "initial-advertise-peer-urls": "http://{address}:2380"}
# Half of the clusters are founded with these flags.
TUNING = {"quota-backend-bytes": str(8 << 30), "auto-compaction-mode": "periodic",
          "auto-compaction-retention": "24"}


def peer_url(host: Host) -> str:
    return f"{host.site.peer_scheme}://{host.address}:2380"


def initial_cluster(hosts: list[Host]) -> str:
    return ",".join(f"{host.member}={peer_url(host)}" for host in hosts)


def printed_flags(text: str) -> dict[str, str]:
    return {name: value.strip("'") for name, value in re.findall(r"--([a-z-]+)=(\S+)", text)}


def start_together(hosts: list[Host]) -> None:
    for host in hosts:
        host.server.launch()
    for host in hosts:
        host.server.wait()


class Fleet(World):
    """Every managed voter keeps an administrator's file. The owner works at the first that runs."""

    def __init__(self, site: Site, shape: Shape):
        super().__init__(site, shape)
        self.voters: list[Host] = []
        self.replicas: list[Host] = []
        self.standby: Host | None = None
        # Whether the owner has done something after which the standby may ask to be rebuilt.
        self.is_standby_outdated = False
        # A machine of the site that was given up at the last promotion.
        self.former_primary: Host | None = None
        # Members that have seen a copy beside its original accept no other one by themselves.
        self.was_cloned = False
        self.recovery_key: pathlib.Path | None = None
        self.tuning: dict[str, str] = {}
        # For members with etcd's flags: a separate log directory, and the owner's certificates.
        self.own_flags: dict[str, str] = {}
        self.has_tls = shape.is_managed
        self._hosts = [self.spare]

    @property
    def members(self) -> list[Host]:
        return self.voters + self.replicas

    @property
    def servers(self) -> list[Host]:
        """The standby comes first, as in an upgrade."""
        return ([self.standby] if self.standby else []) + self.members

    @property
    def running(self) -> list[Host]:
        return [host for host in self.voters if host.server.process]

    @property
    def console(self) -> Host:
        running = self.running
        expect(running, "no voter is running")
        return running[0]

    @property
    def key_flag(self) -> str:
        return " --encryption-key-file member.key" * bool(self.encryption_keys)

    def _uses_tls(self, host: Host) -> bool:
        return self.has_tls if host in self.members else bool(host.server.words)

    def url(self, host: Host) -> str:
        return f"{'https' if self._uses_tls(host) else 'http'}://{host.address}:2379"

    def endpoint(self, host: Host) -> Endpoint:
        identity = self.console.admin_file.identity if self._uses_tls(host) else None
        return Endpoint(host.name, f"{host.address}:2379", identity)

    def endpoints(self) -> list[Endpoint]:
        return [self.endpoint(host) for host in self.members if host.server.process]

    def run(self, command: str, host: Host | None = None, **limit: float) -> Result:
        host = host or self.console
        if host not in self.members:
            return host.run(command, self.url(host), **limit)
        urls = "" if self.shape.is_managed else ",".join(map(self.url, self.running))
        if not self.has_tls and (host.disk / ADMIN_FILE).exists():
            # An adopted member shows its settings only to an administrator's certificate.
            urls = f"https://{host.address}:2379"
        return host.run(command, urls, **limit)

    def record(self, command: str, host: Host | None = None) -> None:
        (host or self.console).record(command)

    def check_running(self) -> None:
        for host in self.servers:
            host.server.check_running()

    @contextlib.contextmanager
    def disturbed(self, accident: str, rng: random.Random) -> Iterator[None]:
        victim = rng.choice(self.voters)
        if accident == "member-down":
            victim.server.stop(rng.choice([signal.SIGTERM, signal.SIGKILL]))
        elif accident == "slow-link":
            victim.shell(f"tc qdisc add dev eth0 {SLOW_LINK}")
        yield
        if accident == "member-down" and victim in self.voters:
            victim.server.start()
        elif accident == "slow-link":
            victim.shell("tc qdisc delete dev eth0 root")

    def close(self) -> None:
        for host in self._hosts:
            host.is_quiet = True
            host.server.kill()

    def new_host(self, prefix: str = "m") -> Host:
        self._hosts.append(Host(self.site, self.new_name(prefix)))
        return self._hosts[-1]

    def install(self, host: Host, *words: str) -> Host:
        """Gives a machine the owner's usual service: `martlet WORDS`, or one with etcd's flags."""
        server = host.server
        server.program, server.words = "martlet", list(words)
        server.flags = {"name": host.name, "data-dir": "data"}
        if not words:
            server.flags |= URL_FLAGS | self.own_flags
        server.flags["setting-dirs"] = f"{self.site.mount},{self.site.home}/local"
        if "join" not in words:
            server.flags |= self.tuning
        if self.shape.is_old:
            server.program = f"{os.environ[releases.VARIABLE]}/martlet"
        if self.encryption_keys:
            self.give_key(host)
        return host

    def give_key(self, host: Host) -> None:
        host.shell(f"cp {self.encryption_keys[0]} member.key")
        host.server.flags["encryption-key-file"] = f"{self.site.home}/member.key"

    def begin(self, name: str, rng: random.Random) -> None:
        if rng.random() < 0.5:
            self.tuning = TUNING.copy()
        if self.shape.is_managed:
            self.voters = [self.install(self.new_host(), "init")]
            self.voters[0].server.start()
            while len(self.voters) < self.shape.voters:
                self.add_member()
            return
        if rng.random() < 0.5:
            self.own_flags["wal-dir"] = f"{self.site.home}/wal"
        if rng.random() < 0.5:
            self._use_own_certificates()
        self.voters = [self.install(self.new_host()) for _ in range(self.shape.voters)]
        for host in self.voters:
            host.server.flags["initial-cluster"] = initial_cluster(self.voters)
        if name == "take-over":
            self._run_etcd(rng)
        start_together(self.voters)

    def _use_own_certificates(self) -> None:
        authority = Authority(self.site.vault, days=365)
        addresses = ",".join(f"IP:10.0.100.{number}" for number in range(1, 251))
        certificate, key = authority.issue("peer", days=365, san=addresses)
        self.site.peer_scheme = "https"
        self.own_flags |= {name: url.replace("http", "https")
                           for name, url in URL_FLAGS.items() if "peer" in name}
        self.own_flags |= {"peer-cert-file": certificate, "peer-key-file": key,
                           "peer-trusted-ca-file": authority.certificate}

    def _run_etcd(self, rng: random.Random) -> None:
        program = harness.etcd_program("etcd", rng.choice(list(harness.ETCD_FOLDERS)))
        for host in self.voters:
            host.server.program, directories = program, host.server.flags.pop("setting-dirs")
        start_together(self.voters)
        for _ in range(10):
            self.ledger.write()
        for host in self.voters:
            host.server.stop(rng.choice([signal.SIGTERM, signal.SIGKILL]))
            host.server.program, host.server.flags["setting-dirs"] = "martlet", directories
        for host in self.voters:
            if rng.random() < 0.5:
                self.do(f"martletutl migrate take-over --data-dir data{host.log_flag}", host)

    def add_member(self, is_replica: bool = False) -> None:
        host, role = self.new_host(), " --read-replica" * is_replica
        if self.shape.is_managed:
            self.enter(host, host.name, self.ctl(f"member invite{role}"), is_replica)
            return
        added = self.ctl(f"member add {host.name}{role or ' --learner'} "
                         f"--peer-urls {peer_url(host)}", done="already exist")
        self.enter(host, host.name, added, is_replica)
        if not is_replica:
            self.ctl(f"member promote {host.name}", done="only promote a learner member(?! which)")

    def enter(self, host: Host, name: str, invitation: Result, is_replica: bool = False) -> None:
        """Starts a new member, with the flags that the inviting command has printed."""
        server = host.server
        if self.shape.is_managed:
            self.install(host, "join", invitation.stdout.strip())
            server.flags |= printed_flags(invitation.stderr) | {"name": name}
            if not is_replica:
                server.flags["admin-config"] = f"{self.site.home}/{ADMIN_FILE}"
        else:
            self.install(host).server.flags["name"] = name
            server.flags |= {"initial-cluster": initial_cluster([*self.members, host]),
                             "initial-cluster-state": "existing"}
        self.first_start(host)
        (self.replicas if is_replica else self.voters).append(host)

    def first_start(self, host: Host) -> None:
        if self.accident == "killed":
            host.server.launch()
            self.linger(self._accident_rng.uniform(1, 5) * self._command_seconds)
            host.server.kill()
        host.server.start()

    def edit_saved_address(self, host: Host, old: str) -> None:
        """An adopted member has saved its address, whereas other managed ones detect it."""
        if self.shape.is_managed and not host.server.words:
            host.shell(rf"sed -i 's/\b{old}\b/{host.address}/' data/settings")

    def drop(self, host: Host) -> None:
        (self.voters if host in self.voters else self.replicas).remove(host)

    def replace(self, lost: Host, spared: Sequence[Host] = ()) -> None:
        is_replica, successor = lost in self.replicas, self.new_host()
        self.drop(lost)
        lost.server.kill()
        if lost not in spared:
            lost.erase()
        urls = "" if self.shape.is_managed else f" --peer-urls {peer_url(successor)}"
        patiently(Belief.REMEDY, lambda: expect(
            any(step.get("command") == f"martletctl member replace {lost.member}"
                for problem in self.status()["problems"] for step in problem["steps"]),
            f"status does not advise replacing {lost.member}"), 1)
        result = self.ctl(f"member replace {lost.member}{urls}", done="removed already")
        if result.code:
            self.add_member(is_replica)
        else:
            self.enter(successor, lost.member, result, is_replica)

    def lose_site(self, spared: Sequence[Host] = ()) -> None:
        """The disks of the `spared` machines stay."""
        lost, self.voters, self.replicas = self.members, [], []
        for host in lost:
            host.server.kill()
        for host in lost:
            if host not in spared:
                host.erase()

    def make_leader(self, host: Host) -> None:
        if len(self.voters) > 1:
            self.ctl(f"move-leader {host.member}")

    def start_standby(self, host: Host) -> None:
        server = self.install(host, *["init"] * self.shape.is_managed).server
        server.flags["standby-of"] = self.report["backup"]["url"]
        # The guide names the history only if the target has several.
        target = self.settings["backup-url"]
        listing = self.spare.run(f"martletutl backup list --from {target}").stdout
        if len(set(re.findall(r"history-\w+", listing))) == 1:
            server.flags["standby-of"] = target
        if self.shape.is_managed:
            server.flags["recovery-key-file"] = str(self.recovery_key)
        self.first_start(host)
        self.standby, self.is_standby_outdated = host, False

    def remove_standby(self) -> None:
        if self.standby:
            self.standby.erase()
        self.standby = None

    def use_recovery_key(self, path: pathlib.Path) -> None:
        """Restarts the standby with the new key, as the commands that set one advise."""
        self.recovery_key = path
        if self.standby and self.standby.server.words:
            self.standby.server.flags["recovery-key-file"] = str(path)
            self.standby.server.restart()
