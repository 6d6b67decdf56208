"""Members of a managed cluster renew their certificates while they serve.

The short form repeats failed requests, because a starved machine can outlast a validity of seconds. The long form
tolerates no failure.
"""

import collections
import json
import os
import pathlib
import socket
import ssl
import threading
import time

import grpc
import pytest
from certificates import openssl
from managed import CTL_SECONDS, ManagedCluster, ManagedMember
from semantics import wait_until
from support.hung_disk import HungDisk, build_library

pytestmark = pytest.mark.exhaustive

IS_LONG = bool(os.environ.get("MARTLET_LONG"))
VALIDITY_SECONDS = 60 if IS_LONG else 10
LOAD_SECONDS = 600 if IS_LONG else 0
PATIENCE_SECONDS = 2 * VALIDITY_SECONDS + 120
# A PutRequest for the key "k", and a linearizable RangeRequest.
REQUESTS = {"/etcdserverpb.KV/Put": b"\x0a\x01k\x12\x01v", "/etcdserverpb.KV/Range": b"\x0a\x01k"}


def root_files(cluster: ManagedCluster) -> list[str]:
    """The paths of the authority, and of a key and a certificate for root."""
    files = json.loads(cluster.eventually("user", "certificate", "root", f"--output-dir={cluster.home}", "-w=json"))
    return [files["cacert"], files["key"], files["cert"]]


def presented_expiry(member: ManagedMember, files: list[str]) -> int:
    """Raises `OSError` unless a new connection gets a valid certificate."""
    context = ssl.create_default_context(cafile=files[0])
    context.load_cert_chain(files[2], files[1])
    with (socket.create_connection((member.host, member.port), timeout=CTL_SECONDS) as plain,
          context.wrap_socket(plain, server_hostname=member.host) as connection):
        return ssl.cert_time_to_seconds(connection.getpeercert()["notAfter"])


def stored_expiry(member: ManagedMember, name: str) -> int:
    text = openssl("x509", "-in", f"tls/{name}.pem", "-noout", "-enddate", cwd=member.data)
    return ssl.cert_time_to_seconds(text.strip().split("=")[1])


class Load(threading.Thread):
    """Writes and reads at one member: on a new connection each time, and on one that stays open."""

    def __init__(self, member: ManagedMember, files: list[str]):
        super().__init__(daemon=True)
        self.member, self.files = member, files
        self.credentials = grpc.ssl_channel_credentials(*(pathlib.Path(name).read_bytes() for name in files))
        self.is_stopping = threading.Event()
        self.failures: list[str] = []
        # The number of successful rounds, by the expiry of the certificate that the member presented.
        self.rounds: collections.Counter[int] = collections.Counter()
        self.states: list[grpc.ChannelConnectivity] = []
        self.start()

    def connect(self) -> grpc.Channel:
        return grpc.secure_channel(f"{self.member.host}:{self.member.port}", self.credentials,
                                   [("grpc.use_local_subchannel_pool", 1)])

    def run(self) -> None:
        with self.connect() as lasting:
            lasting.subscribe(self.states.append)
            while not self.is_stopping.wait(0 if IS_LONG else 0.2):
                try:
                    expiry = presented_expiry(self.member, self.files)
                    with self.connect() as new:
                        for channel in (new, lasting):
                            for path, request in REQUESTS.items():
                                channel.unary_unary(path)(request, timeout=CTL_SECONDS)
                    self.rounds[expiry] += 1
                except (OSError, grpc.RpcError) as error:
                    self.failures.append(f"{time.strftime('%X')} {self.member.name}: {error}")
            lasting.unsubscribe(self.states.append)

    def wait_for_renewals(self, count: int) -> None:
        wait_until(lambda: len(self.rounds) > count, f"{count} renewals at {self.member.name}", PATIENCE_SECONDS)

    def stop(self) -> None:
        self.is_stopping.set()
        self.join()


def test_renewal_under_load():
    with ManagedCluster(3, init_flags=[f"--certificate-validity={VALIDITY_SECONDS}s"]) as cluster:
        files = root_files(cluster)
        wait_until(lambda: cluster.members[2].endpoint in cluster.admin_config.read_text(), "the new endpoint")
        end = time.monotonic() + LOAD_SECONDS
        loads = [Load(member, files) for member in cluster.members]
        try:
            loads[2].wait_for_renewals(1 if IS_LONG else 0)
            loads[2].stop()
            absent = cluster.members[2]
            assert absent.stop() == 0
            expiry = max(stored_expiry(absent, name) for name in ("peer", "server"))
            wait_until(lambda: time.time() > expiry + 1, "the expiry", PATIENCE_SECONDS)
            # It needs new connections to and from peers, whose first certificates have expired too.
            absent.start(command=absent.plain_command())
            loads.append(Load(absent, files))
            loads[3].wait_for_renewals(0)
            for load in loads[:2]:
                load.wait_for_renewals(2)
            time.sleep(max(0, end - time.monotonic()))
        finally:
            for load in loads:
                load.stop()
        failures = [failure for load in loads for failure in load.failures]
        print(f"{sum(len(REQUESTS) * 2 * load.rounds.total() for load in loads)} requests, {len(failures)} failed, "
              f"{sum(len(load.rounds) for load in loads)} server certificates")
        assert not (IS_LONG and failures), failures[:10]
        for load in loads:
            assert load.states.count(grpc.ChannelConnectivity.READY) <= 1, "an established connection was closed"
            assert "does not match" not in pathlib.Path(load.member.log_path).read_text()


@pytest.mark.long
def test_renewal_while_the_disk_hangs(tmp_path):
    with ManagedCluster(0) as cluster:
        member = cluster.member("a", flags=["--certificate-validity=20s"])
        with HungDisk(member, build_library(tmp_path)) as disk:
            member.start()
            files = root_files(cluster)
            disk.wanted = lambda site: site.thread == "martlet-certs"
            _, link = disk.hanging.get(timeout=PATIENCE_SECONDS)
            disk.wanted = lambda site: False
            stored = stored_expiry(member, "server")
            while time.time() < stored + 12:
                presented_expiry(member, files)
                time.sleep(0.1)
            assert stored_expiry(member, "server") == stored
            link.close()
            wait_until(lambda: stored_expiry(member, "server") > time.time(), "the renewed file")
