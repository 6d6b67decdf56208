"""Requests outside the checked history. They use ever new keys, leases, watches and connections,
but their live data is bounded, so any lasting growth is the server's."""

import base64
import collections
import contextlib
import http.client
import json
import random
import ssl
import threading

import grpc
from cluster_load import UNKNOWN_OUTCOMES, LeaseKeeper
from deployment import PASSWORD

SECONDS = 2


class SlowLeaseKeeper(LeaseKeeper):
    """Each renewal costs a TLS handshake."""

    TTL_SECONDS = 20

    def renew(self, channel):
        self.stopping.wait(1)
        super().renew(channel)


class Background(threading.Thread):
    def __init__(self, cluster, seed: int):
        super().__init__(daemon=True)
        self.api, self.pb, self.members = cluster.root, cluster.root.pb, cluster.members
        self.random = random.Random(seed)
        self.tls = ssl.create_default_context(cafile=self.api.files.authority)
        self.tls.load_cert_chain(self.api.files.certificate, self.api.files.key)
        # They last for the whole run, so that a leak per call of a connection shows too.
        self.channels = {member: self.api.channel(member) for member in self.members}
        self.kinds = [self.large_value, self.expiring_key, self.over_limit, self.v2_key]
        self.counts = collections.Counter({kind.__name__: 0 for kind in self.kinds})
        self.stopping = threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_) -> None:
        self.stopping.set()
        self.join()

    def run(self):
        while not self.stopping.wait(0.2):
            kind = self.random.choices(self.kinds, weights=[10, 6, 3, 1])[0]
            try:
                self.counts[kind.__name__] += kind(self.random.choice(self.members))
            except grpc.RpcError as error:
                # NOT_FOUND: a lease has expired during a fault.
                if error.code() not in (*UNKNOWN_OUTCOMES, grpc.StatusCode.NOT_FOUND):
                    raise
            except (OSError, http.client.HTTPException):
                pass

    def put(self, member, key: bytes, **fields):
        return self.api.grpc.KVStub(self.channels[member]).Put(
            self.pb.PutRequest(key=key, **fields), timeout=SECONDS)

    def large_value(self, member) -> bool:
        """Fills log segments and the backup, so that they are recycled and pruned."""
        value = self.random.randbytes(self.random.randrange(100_000)).hex().encode()
        self.put(member, b"large/%d" % self.random.randrange(10), value=value)
        return True

    def expiring_key(self, member) -> bool:
        channel, key = self.channels[member], b"expiring/%d" % self.random.getrandbits(64)
        lease = self.api.grpc.LeaseStub(channel).LeaseGrant(
            self.pb.LeaseGrantRequest(TTL=3), timeout=SECONDS).ID
        revision = self.put(member, key, lease=lease).header.revision
        request = self.pb.WatchRequest(create_request={"key": key, "start_revision": revision})
        watch = self.api.grpc.WatchStub(channel).Watch(iter([request]), timeout=SECONDS)
        try:
            return any(response.events for response in watch)
        finally:
            watch.cancel()

    def over_limit(self, member) -> bool:
        try:
            self.put(member, b"limited/key", value=bytes(2000))
        except grpc.RpcError as error:
            if "limit exceeded" not in error.details():
                raise
            return True
        raise AssertionError(f"{member.name} accepted a write over the limit")

    def v2_key(self, member) -> bool:
        name = str(self.random.getrandbits(64))
        login = base64.b64encode(f"v2:{PASSWORD}".encode()).decode()
        with contextlib.closing(http.client.HTTPSConnection(
                member.host, member.port, timeout=SECONDS, context=self.tls)) as connection:
            connection.request("PUT", f"/v2/keys/soak/{name}?value={name}&ttl=10",
                               headers={"Authorization": f"Basic {login}"})
            response = connection.getresponse()
            body = response.read()
        if response.status >= 500:
            return False
        assert response.status == 201 and json.loads(body)["node"]["value"] == name, body
        return True
