"""Procedures from public runbooks, for etcd and Martlet alike. Each returns the stopped member that must then serve."""

import contextlib
import os
import pathlib
import shutil
import subprocess

import stores
from certificates import Authority
from cluster_load import change_members, eventually
from harness import Member, etcd_program, etcdctl, free_port, paused
from member_tools import tool
from support import starts
from support.relays import RelayedMember
from support.repairs import put, start_all


class Node(RelayedMember):
    """Its listed URL is that of a relay, which follows it like a DNS name."""

    scheme = "http"
    # Whether it advertises the port behind the relay, as a pod does its IP address.
    advertises_pod = False
    omits = "nothing"

    @property
    def peer_url(self) -> str:
        return f"{self.scheme}://127.0.0.1:{self.peer_port}"

    def command(self) -> list[str]:
        own = f"{self.scheme}://127.0.0.1:{self.hidden_port}"
        words = [*Member.command(self), f"--listen-peer-urls={own}",
                 *[f"--initial-advertise-peer-urls={own}"] * self.advertises_pod]
        return [word.replace("{}", self.directory) for word in words if not word.startswith(self.omits)]

    def shell(self, script: str) -> None:
        subprocess.run(["sh", "-ec", script], cwd=self.directory, check=True)

    def copy_volume(self) -> None:
        """The files get other inodes."""
        self.shell("for d in data wal; do test -d $d || continue; cp -a $d new; rm -r $d; mv new $d; done")

    def renumber(self) -> None:
        self.close_port()
        self.peer_port = free_port()
        self.open_port()


class Site:
    def __init__(self, kind: str, variant: str, folder: pathlib.Path, cleanup: contextlib.ExitStack):
        self.kind, self.variant, self.folder, self.cleanup = kind, variant, folder, cleanup
        self.log_flags = ["--wal-dir={}/wal"] * (variant == "wal-dir")
        authority = Authority(folder)
        certificate, key = authority.issue("peer")
        self.tls = [f"--peer-cert-file={certificate}", f"--peer-key-file={key}", "--peer-client-cert-auth",
                    f"--peer-trusted-ca-file={authority.certificate}"]

    def found(self, size: int, *flags: str) -> list[Node]:
        nodes = [Node(self.kind, [*flags, *self.log_flags], name=f"m{n}", release="3.5") for n in range(size)]
        for node in nodes:
            self.cleanup.callback(node.close)
            if self.variant == "certificates":
                node.scheme, node.flags = "https", node.flags + self.tls
        for node in nodes:
            node.initial_cluster = ",".join(f"{each.name}={each.peer_url}" for each in nodes)
        start_all(nodes)
        for node in nodes:
            put(node, "k")
        return nodes

    def restore(self, node: Node, file: str, *flags: str) -> None:
        program = tool("martletutl") if self.kind == "martlet" else etcd_program("etcdutl", "3.5")
        words = " ".join([*stores.founding(node), *self.log_flags, *flags]).replace("{}", node.directory)
        node.shell(f"rm -rf wal; {program} snapshot restore {file} {words} --data-dir restored "
                   f"--initial-cluster {node.name}={node.peer_url} --initial-advertise-peer-urls {node.peer_url}")


def id_of(node: Node) -> str:
    return etcdctl(node, "endpoint", "status").stdout.split(", ")[1]


def karmada_drains_two_nodes(site: Site) -> Node:
    _, first, second = site.found(3)
    for pod in (first, second):
        pod.stop()
        pod.advertises_pod, pod.hidden_port = True, free_port()
        starts.change_machine(pod)
    first.start()
    return second


def a_pod_changes_its_node_during_a_change_to_https(site: Site) -> Node:
    down, _, pod = site.found(3, *site.tls)
    down.stop()
    put(pod, "k")
    pod.scheme = "https"
    change_members(pod, "update", id_of(pod), f"--peer-urls={pod.peer_url}")
    pod.stop()
    starts.change_machine(pod)
    return pod


def a_member_migrates_while_another_is_down(site: Site) -> Node:
    down, other, node = site.found(3)
    down.stop()
    put(node, "k")
    port = free_port()
    change_members(other, "update", id_of(node), f"--peer-urls={node.scheme}://127.0.0.1:{port}")
    node.stop()
    node.copy_volume()
    node.close_port()
    node.peer_port = port
    node.open_port()
    return node


def kubeadm_rolls_back_to_a_copy_of_a_running_member(site: Site, order=sorted, size: int = 1) -> Node:
    node = site.found(size)[0]
    source, copy = pathlib.Path(node.directory), site.folder / "copy"
    for path in order(source.glob("*/**/*")):
        if path.name in ("store.mdb", "db", "spare-witness.tmp") or path.suffix in (".log", ".wal"):
            put(node, "during")
            # Both servers write their store for a snapshot.
            stores.save(node, site.folder / "snapshot")
            put(node, "during")
        target = copy / path.relative_to(source)
        target.parent.mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(IsADirectoryError, FileNotFoundError):
            shutil.copy(path, target)
    node.stop()
    node.shell(f"rm -rf data wal; mv {copy}/* .")
    return node


def kubeadm_replaces_a_member(site: Site) -> Node:
    first, second, node = site.found(3)
    old = id_of(node)
    node.stop()
    change_members(first, "remove", old)
    change_members(first, "add", node.name, f"--peer-urls={node.peer_url}")
    eventually("the new member", lambda: "unstarted" in etcdctl(second, "member", "list").stdout)
    node.shell("rm -rf data wal")
    node.flags.append("--initial-cluster-state=existing")
    if site.variant == "force":
        node.start().stop()
    return node


def k3s_resets_the_cluster(site: Site) -> Node:
    *lost, node = site.found(3)
    for each in (*lost, node):
        each.kill()
    node.flags.append("--force-new-cluster")
    node.start().stop()
    node.flags.pop()
    return node


def openshift_restores_a_snapshot(site: Site, replace: str = "mv data/member old; mv restored/member data") -> Node:
    node, = site.found(1)
    stores.save(node, site.folder / "snapshot")
    put(node, "k", "unrestored")
    node.stop()
    site.restore(node, f"{site.folder}/snapshot")
    node.shell(replace)
    return node


def a_script_moves_a_restore_over_the_old_files(site: Site) -> Node:
    return openshift_restores_a_snapshot(
        site, "rm -rf data/member/snap data/member/wal; mv restored/member/* data/member || true")


def talos_recovers_from_the_database_file(site: Site) -> Node:
    nodes = site.found(3)
    for each in nodes[1:]:
        each.kill()
    nodes[0].stop()
    nodes[0].shell("cp data/member/snap/db .; rm -r data")
    site.restore(nodes[0], "db", "--skip-hash-check")
    nodes[0].shell("mv restored data")
    return nodes[0]


def compose_unpacks_all_volumes_on_another_host(site: Site) -> Node:
    *others, last = nodes = site.found(3)
    for node in nodes:
        node.kill()
        node.copy_volume()
    start_all(others)
    return last


def compose_recreates_a_single_container_with_another_address(site: Site) -> Node:
    node, = site.found(1)
    node.kill()
    node.renumber()
    node.initial_cluster = None
    return node


def a_directory_moves_to_another_disk(site: Site) -> Node:
    node, = site.found(1)
    node.stop()
    node.shell(f"cp -a . {site.folder}/disk; rm -r {node.directory}")
    node.directory = f"{site.folder}/disk"
    return node


def a_member_restarts_without_the_initial_flags(site: Site) -> Node:
    node = site.found(3)[0]
    node.stop()
    node.omits = "--initial-"
    return node


def a_single_member_is_copied_before_and_after_its_stop(site: Site) -> Node:
    [node] = site.found(1)
    copy = "mkdir -p copy; for d in data wal; do test ! -d $d || cp -a --remove-destination $d copy; done"
    with paused(node.process):
        node.shell(copy)
    for _ in range(9):
        etcdctl(node, "put", "large", stdin=os.urandom(500_000).hex())
    etcdctl(node, "del", "large")
    node.stop()
    node.shell(f"{copy}; rm -rf data wal; mv copy/* .")
    return node


def a_member_moves_with_its_log_to_another_path(site: Site) -> Node:
    site.log_flags = ["--wal-dir={}/wal"]
    _, other, node = site.found(3)
    own = id_of(node)
    node.stop()
    node.copy_volume()
    node.renumber()
    change_members(other, "update", own, f"--peer-urls={node.peer_url}")
    node.shell("mv wal moved")
    node.flags.append("--wal-dir={}/moved")
    return node


def a_restored_volume_returns_after_its_pod_had_another_address(site: Site) -> Node:
    first, second, pod = site.found(3)
    pod.stop()
    pod.shell("mkdir saved; for d in data wal; do test ! -d $d || cp -a $d saved; done")
    pod.advertises_pod, pod.hidden_port = True, free_port()
    put(pod.start(), "k")
    pod.stop()
    # A leader of etcd would crash the member, because it remembers its longer log.
    for node in (first, second):
        node.kill()
    start_all([first, second])
    pod.shell("rm -rf data wal; mv saved/* .")
    pod.hidden_port = free_port()
    return pod
