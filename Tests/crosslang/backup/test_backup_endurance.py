"""A managed cluster of the last release backs up Kubernetes' objects to S3 while it is upgraded, encrypted and disturbed.

It is not part of the gate. Tests/README.md has the command."""

import base64
import hashlib
import itertools
import json
import os
import pathlib
import shutil
import subprocess
import threading
import time

import backups
import grpc
import pytest
from cluster_load import eventually
from managed import ManagedCluster, ManagedMember, program
from s3_servers import BUCKET, Relay, S3Server, s3_server
from support import kubernetes_objects
from support.fixtures import api  # noqa: F401
from support.releases import released_program
from support.status import Operator, remedy

SECONDS = 60 * float(os.environ.get("MARTLET_MINUTES", "30"))
OUTAGE_SECONDS = SECONDS / 6
WRITES_PER_SECOND = 10

pytestmark = [pytest.mark.long("endurance"), pytest.mark.release]


def digest(value: bytes) -> bytes:
    return hashlib.sha256(value).digest()


class UpgradedMember(ManagedMember):
    is_upgraded = False

    def command(self) -> list[str]:
        words = super().command()
        return words if self.is_upgraded else [released_program(), *words[1:]]

    def restart(self, *flags: str) -> None:
        assert self.stop() == 0, self.log()
        self.is_upgraded = True
        self.flags += flags
        self.start()


class Job:
    """Writes and reads the status in the background. Keeps the acknowledged writes and the verified points."""

    def __init__(self, api, cluster: ManagedCluster):  # noqa: F811
        self.api, self.operator = api, Operator(cluster)
        cluster.ctl("user", "certificate", "root")
        files = [(cluster.home / name).read_bytes() for name in ("ca.pem", "root-key.pem", "root.pem")]
        self.channels = [
            grpc.secure_channel(member.endpoint.removeprefix("https://"), grpc.ssl_channel_credentials(*files),
                                [("grpc.max_receive_message_length", -1), ("grpc.max_reconnect_backoff_ms", 1000)])
            for member in cluster.members]
        # By revision: the key, and the digest of its value.
        self.acknowledged: dict[int, tuple[bytes, bytes]] = {}
        self.verified: set[int] = set()
        self.errors: list[BaseException] = []
        self.is_done = threading.Event()
        self.threads = [threading.Thread(target=self._guarded, args=[body], daemon=True)
                        for body in (self._write, self._poll)]
        for thread in self.threads:
            thread.start()

    def _guarded(self, body) -> None:
        try:
            body()
        except Exception as error:  # noqa: BLE001
            self.errors.append(error)

    def _write(self) -> None:
        stubs = itertools.cycle([self.api.grpc.KVStub(channel) for channel in self.channels])
        for number, (name, content) in enumerate(itertools.cycle(kubernetes_objects.objects().items())):
            if self.is_done.wait(1 / WRITES_PER_SECOND):
                return
            key, value = name.encode(), content + b"%d" % number
            try:
                response = next(stubs).Put(self.api.pb.PutRequest(key=key, value=value), timeout=10)
            except grpc.RpcError:
                continue
            assert response.header.revision not in self.acknowledged
            self.acknowledged[response.header.revision] = (key, digest(value))

    def _poll(self) -> None:
        while not self.is_done.wait(3):
            if point := self.operator.status().get("backup", {}).get("verified"):
                self.verified.add(point["revision"])

    def wait_for_a_verification(self) -> None:
        """Of a point after this moment."""
        now = max(self.acknowledged.copy())
        eventually("a verification", lambda: max(self.verified.copy(), default=0) > now, 600, pause=1)

    def history(self) -> dict[int, tuple[bytes, bytes]]:
        """All writes in the cluster so far, including those whose response was lost."""
        pb, last, found = self.api.pb, max(self.acknowledged.copy()), {}
        request = pb.WatchCreateRequest(key=b"\0", range_end=b"\0", start_revision=1)
        stream = self.api.grpc.WatchStub(self.channels[0]).Watch(
            iter([pb.WatchRequest(create_request=request)]), timeout=600, wait_for_ready=True)
        for response in stream:
            assert not response.canceled, response
            found |= {e.kv.mod_revision: (e.kv.key, digest(e.kv.value)) for e in response.events}
            if last in found:
                break
        stream.cancel()
        return found

    def stop(self) -> None:
        self.is_done.set()
        for thread in self.threads:
            thread.join()
        assert not self.errors


def check_restores(job: Job, revisions: set[int], url: str, keys: list[pathlib.Path]) -> None:
    history = job.history()
    for revision in sorted(revisions):
        done = backups.backup("get", "", f"--from={url}", f"--rev={revision}", "-w", "json",
                              "--backup-key-file=" + ",".join(map(str, keys)))
        restored = {base64.b64decode(pair["key"]): (pair["mod_revision"], digest(base64.b64decode(pair["value"])))
                    for pair in json.loads(done.stdout).get("kvs", [])}
        expected = {key: (at, value) for at, (key, value) in sorted(history.items()) if at <= revision}
        assert restored == expected, f"revision {revision}"


def damage_the_latest_chain(s3: S3Server) -> dict[str, bytes]:
    """Flips a bit in the newest base snapshot, and truncates the newest segment. Returns their intact content."""
    names, intact = sorted(s3.objects()), {}
    for folder, change in (("/base/", lambda data: data[:-30] + bytes([data[-30] ^ 1]) + data[-29:]),
                           ("/log/", lambda data: data[:len(data) // 2])):
        name = [name for name in names if folder in name][-1]
        intact[name] = s3.client.get_object(Bucket=BUCKET, Key=name)["Body"].read()
        s3.client.put_object(Bucket=BUCKET, Key=name, Body=change(intact[name]))
    return intact


def utl(*words: object) -> None:
    subprocess.run([program("martletutl"), *map(str, words)], check=True, timeout=120)


def test_no_write_is_lost_and_verified_points_restore(api, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setattr("managed.ManagedMember", UpgradedMember)
    keys = [tmp_path / "new.key", tmp_path / "old.key"]
    for key in keys:
        utl("key", "generate", key)
    with s3_server() as s3, Relay(s3) as relay:
        for name, value in relay.environment().items():
            monkeypatch.setenv(name, value)
            if not value:
                # boto3 rejects empty values.
                monkeypatch.delenv(name)
        url = s3.url("cluster")
        with ManagedCluster(flags=[f"--backup-url={url}"]) as cluster:
            job, began = Job(api, cluster), time.monotonic()

            def phase(name: str, share: float) -> None:
                """Begins a phase when that share of the time has passed, at a Healthy cluster."""
                time.sleep(max(0, began + share * SECONDS - time.monotonic()))
                job.operator.wait_until_healthy()
                assert not job.errors
                print(f"{time.monotonic() - began:5.0f} s: {name}", flush=True)

            def leader() -> UpgradedMember:
                name = next(row["name"] for row in job.operator.wait_until_healthy()["members"]
                            if row["role"] == "leader")
                return next(member for member in cluster.members if member.name == name)

            for number, member in enumerate(cluster.members):
                phase(f"upgrade {member.name}", 0.05 + 0.04 * number)
                member.restart(f"--backup-verify-interval={max(10, round(SECONDS / 40))}s")
            job.wait_for_a_verification()

            phase("turn on encryption", 0.2)
            for member in sorted(cluster.members, key=lambda m, last=leader(): m is last):  # noqa: B008
                shutil.copy(keys[1], tmp_path / f"{member.name}.key")
                member.restart(f"--encryption-key-file={tmp_path}/{member.name}.key")
            job.wait_for_a_verification()

            phase("rotate the key", 0.3)
            for member in cluster.members:
                own, new = tmp_path / f"{member.name}.key", shutil.copy(keys[0], tmp_path / "next.key")
                utl("key", "rotate", f"--data-dir={member.data}", f"--encryption-key-file={own}",
                    f"--new-key-file={new}")
                os.replace(new, own)
            job.wait_for_a_verification()

            for number in range(4):
                phase("kill the leader", 0.38 + 0.03 * number)
                (victim := leader()).kill()
                remedy(job.operator, f"{victim.name} has been down", {"Start it": lambda _, m=victim: m.start()})

            phase("stop S3", 0.52)
            victim = leader()
            with relay.cut_off():
                job.operator.wait_for_problem("the backup fails")
                time.sleep(OUTAGE_SECONDS / 2)
                victim.kill()
                victim.start()
                time.sleep(OUTAGE_SECONDS / 2)
            job.wait_for_a_verification()
            assert "gap" not in backups.backup("list", f"--from={url}").stdout

            phase("restore the verified points", 0.72)
            checked = job.verified.copy()
            check_restores(job, checked, url, keys)

            phase("damage objects", 0.85)
            job.wait_for_a_verification()
            intact = damage_the_latest_chain(s3)
            damaged = max(job.acknowledged.copy())
            job.operator.wait_for_problem("verif")
            job.wait_for_a_verification()

            phase("stop", 1)
            job.stop()
            later = {revision for revision in job.verified if revision > damaged}
            # The old key is no longer needed.
            check_restores(job, later, url, keys[:1])
            # The remaining points were verified before the damage, and depend on the damaged objects.
            for name, content in intact.items():
                s3.client.put_object(Bucket=BUCKET, Key=name, Body=content)
            check_restores(job, job.verified - checked - later, url, keys)
            history = job.history()
            assert job.acknowledged.items() <= history.items()
            print(f"{len(job.acknowledged)} acknowledged writes of {len(history)};",
                  f"{len(job.verified)} verified points restored, {len(later)} of them after the damage")
