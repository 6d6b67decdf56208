"""Maintenance of EKS's store under load: its duration, the longest pause in writes, and its memory."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator

import harness

from conditions.case import Case, Setup
from conditions.deployment import Deployment, Figures, Member
from conditions.eks_cases import fill, writes
from conditions.errors import Failure
from conditions.sampler import sampling

# On two busy cores, a snapshot for a client and the verification of a backup can take over an hour.
OPERATION_SECONDS_MAX = 4 * 3600
SMOKE_SECONDS_MAX = 300


def seconds_max(servers: Deployment) -> int:
    return SMOKE_SECONDS_MAX if servers.size.is_smoke else OPERATION_SECONDS_MAX


def control(servers: Deployment, *arguments: object) -> str:
    return servers.run("martletctl", *arguments, *servers.client_flags(servers.members[0]),
                       f"--command-timeout={seconds_max(servers)}s", seconds=seconds_max(servers))


def wait_until(servers: Deployment, what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + seconds_max(servers)
    while not condition():
        servers.require_running()
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(0.1)


def wait_for_log(servers: Deployment, message: str, members: list[Member]) -> None:
    wait_until(servers, message, lambda: any(f'"{message}"' in m.whole_log() for m in members))


@contextlib.contextmanager
def measured(servers: Deployment, clients_use: list[Member]) -> Iterator[Figures]:
    """Measures the block while clients write. The figures are filled in afterwards."""
    figures: Figures = {"idle_memory_mb": max(m.anonymous_bytes() for m in clients_use) / 1e6}
    with writes(servers, clients_use) as written, sampling(servers) as samples:
        yield figures
    figures |= {"seconds": samples[-1].seconds - samples[0].seconds,
                "memory_mb": max(sample.memory_mb for sample in samples),
                "pause_ms": written["request_max_ms"], "p99_ms": written["request_p99_ms"],
                "elections": written["elections"]}


def cluster_flags(servers: Deployment) -> list[str]:
    # A smoke run shares a busy machine, where elections say nothing about the operation.
    return ["--strict-reconfig-check=false", f"--setting-dirs={servers.members[0].directory}",
            *([harness.STEADY] if servers.size.is_smoke else [])]


def add_member(servers: Deployment) -> None:
    member = servers.new_member(f"m{len(servers.members) + 1}")
    control(servers, "member", "add", member.name, "--learner", f"--peer-urls={member.peer_url}")
    member.initial_cluster = ",".join(f"{m.name}={m.peer_url}" for m in [*servers.members, member])
    member.flags += ["--initial-cluster-state=existing", *cluster_flags(servers)]
    servers.members.append(member.start(wait=False))

    def is_promoted() -> bool:
        with contextlib.suppress(Failure):
            control(servers, "member", "promote", member.name)
            return True
        time.sleep(servers.size.time)
        return False

    wait_until(servers, "the learner", is_promoted)
    wait_until(servers, "the new member", member.is_healthy)


def prepare(servers: Deployment) -> None:
    """Writing the store once and copying it twice takes less time than writing it to three members."""
    servers.stop()
    servers.members[0].flags += cluster_flags(servers)
    servers.start()
    fill(servers)
    add_member(servers)


def grow(servers: Deployment) -> Figures:
    if len(servers.members) == 3:
        control(servers, "member", "remove", servers.members[-1].name)
        servers.members.pop().close()
    with measured(servers, servers.members[:2]) as figures:
        add_member(servers)
    return figures


def on_three_members(operation: Callable[[Deployment], object]) -> Callable[[Deployment], Figures]:
    def measure(servers: Deployment) -> Figures:
        if len(servers.members) < 3:
            add_member(servers)
        with measured(servers, servers.members[:2]) as figures:
            operation(servers)
        return figures

    return measure


def damage_and_restart(servers: Deployment) -> None:
    member = servers.members[2]
    member.kill()
    with (member.data / "member/db/store.mdb").open("r+b") as store:
        store.write(os.urandom(8192))
    member.start(wait=False)
    wait_until(servers, "the repair", member.is_healthy)


def repair(servers: Deployment) -> Figures:
    figures = on_three_members(damage_and_restart)(servers)
    # Not measured: the members share one disk here, so this deletion delays the syncs of all.
    shutil.rmtree(servers.members[2].data / "member/db/damaged")
    return figures


def compact(servers: Deployment) -> Figures:
    """Removes the history that the earlier operations' clients have written."""
    revision = json.loads(control(servers, "get", "absent", "-w", "json"))["header"]["revision"]
    return on_three_members(lambda _: control(servers, "compaction", revision, "--physical"))(servers)


def backup_folder(servers: Deployment) -> pathlib.Path:
    return pathlib.Path(servers.members[0].directory, "backup")


def back_up(servers: Deployment) -> None:
    if not backup_folder(servers).exists():
        control(servers, "setting", "set", "backup-url", f"file://{backup_folder(servers)}")
    wait_for_log(servers, "verified the backup", servers.members)


def restore(servers: Deployment) -> Figures:
    back_up(servers)
    target = pathlib.Path(servers.members[0].directory, "restored")
    start = time.monotonic()
    memory_mb = 0.0
    with subprocess.Popen([pathlib.Path(harness.martlet_binary()).with_name("martletutl"), "backup",
                           "restore", "--from", f"file://{backup_folder(servers)}", "--data-dir", target],
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
        while process.poll() is None:
            status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
            if found := re.search(r"RssAnon:\s*(\d+) kB", status):
                memory_mb = max(memory_mb, int(found[1]) * 1024 / 1e6)
            time.sleep(0.1)
        if process.returncode != 0:
            raise Failure(f"martletutl backup restore: {process.communicate()[1]}")
    seconds = time.monotonic() - start
    shutil.rmtree(target)
    return {"seconds": seconds, "memory_mb": memory_mb}


CLUSTER = Setup(prepare, 1000, members=1, grows=True, is_without_etcd=True)
ROWS = {"seconds": "duration, s", "pause_ms": "slowest write, ms", "p99_ms": "p99 latency of writes, ms",
        "elections": "elections", "idle_memory_mb": "anonymous memory before, MB"}


def operation(name: str, title: str, measure: Callable[[Deployment], Figures], seconds: float) -> Case:
    return Case(f"eks-{name}", f"EKS's store, growing to three members: {title}", CLUSTER, measure, ROWS,
                seconds=seconds, is_check=True)


CASES = [
    operation("add-member", "adding the third member", grow, 500),
    operation("repair", "repair of a follower", repair, 500),
    operation("snapshot", "snapshot for a client",
              on_three_members(lambda servers: servers.drive("snapshot", seconds=seconds_max(servers))), 3600),
    operation("compaction", "physical compaction", compact, 250),
    operation("defragmentation", "defragmentation of one member",
              on_three_members(lambda servers: control(servers, "defrag")), 1300),
    operation("scrub", "scrub of one member", on_three_members(lambda servers: control(servers, "scrub")), 300),
    operation("backup", "base snapshot and its verification", on_three_members(back_up), 6000),
    Case("eks-restore", "EKS's store: restore from the backup", CLUSTER, restore,
         {"seconds": "duration, s"}, seconds=300, is_check=True),
]
