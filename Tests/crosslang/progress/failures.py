"""One of three members is half broken, while Go and Swift clients know all endpoints. For the tests, and for Tests/compare/partial.py."""

import contextlib
import functools
import os
import pathlib
import signal
import time
import urllib.request

from cluster_load import API, eventually, leader_among
from cluster_network import CLIENT_PORT, Namespace, NetworkMember, Switch
from harness import COMPARED_ETCD, Cluster
from support.load_clients import repeating
from support.slow_sync import DISK_FAULTS, FaultyDisk
from swift_client.administrator import Administrator
from swift_client.worker import Worker

LINK_FAULTS = {"slow": {"delay": 0.4}, "lossy": {"loss": 0.15}}
FAULTS = (*(f"{kind} disk" for kind in DISK_FAULTS), "starved process", *(f"{kind} link" for kind in LINK_FAULTS),
          "one-way link", "long catch-up")
# The reports of a worker that show progress.
ACTIVITIES = {"write": "put", "watch": "event", "lock": "held"}
KEY = "app/probe"
WORKERS_MIN, WORKERS_MAX = 3, 25
# 8 Mbit/s.
CATCH_UP_BYTES_PER_SECOND = 1e6


class Site(Cluster):
    """The members and the clients have namespaces of their own. Only the links between members become faulty."""

    def __init__(self, kind: str, api: API, slow_sync: str, flags: list[str] | None = None):
        super().__init__(kind, release=COMPARED_ETCD, flags=flags)
        self.api = api
        self.disks = {member: FaultyDisk(member, slow_sync) for member in self.members}
        self.outside = Namespace(len(self.members) + 1)
        self.switch = Switch([member.namespace for member in self.members] + [self.outside])
        # On a busy machine, all links would otherwise be slow.
        os.setpriority(os.PRIO_PROCESS, self.switch.process.pid, -10)
        self.workers: dict[str, list[Worker]] = {}

    def _member(self, number: int) -> NetworkMember:
        member = NetworkMember(number, list(self.flags))
        member.kind, member.release = self.kind, self.release
        if self.kind == "etcd":
            # etcd takes the path of a socket from the URL's host.
            member.command = lambda command=member.command: ["env", "-C", member.directory, *(
                word.replace(f"unix://{member.socket_path}", "unix://client.sock:0") for word in command())]
            os.symlink("client.sock:0", member.socket_path)
        return member

    def url(self, member: NetworkMember) -> str:
        return f"http://{member.namespace.address}:{CLIENT_PORT}"

    def others(self, member: NetworkMember) -> list[NetworkMember]:
        return [other for other in self.members if other is not member]

    def with_role(self, role: str) -> NetworkMember:
        leader = leader_among(self.api, self.members)
        return leader if role == "leader" else self.others(leader)[0]

    def watcher_count(self, member: NetworkMember) -> int:
        page = self.outside.run(lambda: urllib.request.urlopen(f"{self.url(member)}/metrics", timeout=30).read().decode())
        return int(page.partition("\netcd_debugging_mvcc_watcher_total ")[2].split()[0])

    def start_workers(self, language: str, program: pathlib.Path | None, victim: NetworkMember) -> None:
        """Adds workers until one watches at the victim. They wait for no lock yet, because that needs watches too."""
        workers, before = self.workers.setdefault(language, []), self.watcher_count(victim)
        urls = [self.url(member) for member in self.members]
        while len(workers) < WORKERS_MIN or self.watcher_count(victim) == before:
            assert len(workers) < WORKERS_MAX, f"no {language} client watches at {victim.name}"
            urls = urls[1:] + urls[:1]
            workers.append(self.outside.run(functools.partial(
                Worker, f"{language}{len(workers)}", urls, pathlib.Path(victim.directory), {"TTL": "10"}, program)))
            workers[-1].send(f"probe {KEY}")
            workers[-1].wait_for("event")

    @contextlib.contextmanager
    def serving(self, go: pathlib.Path, victim: NetworkMember):
        """Within the block, every worker writes, watches a key that keeps changing, and takes turns at its language's lock."""
        with contextlib.closing(Administrator(self.api, self.others(victim))) as administrator:
            request = administrator.pb.PutRequest(key=KEY.encode())
            with repeating(lambda: administrator.call("KV/Put", request), pause=0.2):
                for language, program in (("Go", go), ("Swift", None)):
                    self.start_workers(language, program, victim)
                for language, workers in self.workers.items():
                    for worker in workers:
                        worker.send(f"contend app/{language} 0.4")
                self.wait_for_progress()
                yield
        self.stop_workers()

    def counts(self) -> dict[tuple[str, str, str], int]:
        """The successes by language, activity and worker."""
        return {(language, activity, worker.name): len(worker.reports(kind))
                for language, workers in self.workers.items() for worker in workers for activity, kind in ACTIVITIES.items()}

    def wait_for_progress(self, except_for: tuple[str, str] | None = None) -> None:
        before = self.counts()

        def has_progressed() -> bool:
            stalled = [key for key, count in self.counts().items() if count == before[key] and key[:2] != except_for]
            assert not stalled, stalled
            return True
        eventually("progress of every client", has_progressed, pause=0.2)

    def longest_stalls(self, seconds: float) -> dict[tuple[str, str], float]:
        """By language and activity, the longest time without a success of one worker."""
        start, counts = time.monotonic(), self.counts()
        latest, stalls = dict.fromkeys(counts, start), dict.fromkeys((key[:2] for key in counts), 0.0)
        while (now := time.monotonic()) < start + seconds:
            for key, count in self.counts().items():
                stalls[key[:2]] = max(stalls[key[:2]], now - latest[key])
                if count > counts[key]:
                    counts[key], latest[key] = count, now
            time.sleep(0.1)
        return stalls

    def set_links(self, member: NetworkMember, **faults: float) -> None:
        for other in self.others(member):
            self.switch.link(member.number, other.number, **faults)
            self.switch.link(other.number, member.number, **faults)

    def restart_behind(self, member: NetworkMember, megabytes: int) -> None:
        """Starts a member again, which has to catch up on that much over a slow link."""
        member.stop()
        with contextlib.closing(Administrator(self.api, self.others(member))) as administrator:
            for _ in range(10 * megabytes):
                administrator.call("KV/Put", administrator.pb.PutRequest(key=b"ballast", value=os.urandom(100_000)))
        self.set_links(member, rate=CATCH_UP_BYTES_PER_SECOND)
        member.start(wait=False)

    @contextlib.contextmanager
    def fault(self, name: str, victim: NetworkMember):
        kind, part = name.split()
        with contextlib.ExitStack() as stack:
            stack.callback(self.switch.heal)
            if part == "disk":
                stack.enter_context(self.disks[victim].being(kind))
            elif part == "process":
                stack.enter_context(repeating(lambda: pause(victim, 0.9), pause=0.1))
            elif part == "catch-up":
                self.restart_behind(victim, megabytes=24)
            elif kind == "one-way":
                self.switch.cut([victim.number], [other.number for other in self.others(victim)], both_ways=False)
            else:
                self.set_links(victim, **LINK_FAULTS[kind])
            yield

    def stop_workers(self) -> None:
        for workers in self.workers.values():
            for worker in workers:
                if worker.process.returncode is None:
                    worker.close()

    def close(self) -> None:
        self.stop_workers()
        super().close()
        self.switch.close()
        self.outside.close()


def pause(member: NetworkMember, seconds: float) -> None:
    member.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    member.process.send_signal(signal.SIGCONT)
