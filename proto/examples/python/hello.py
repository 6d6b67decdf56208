"""Lists the members, puts, gets, watches and holds a lease.

usage: python3 hello.py HOST:PORT [CA CERTIFICATE KEY]
"""

# The stubs exist only after protoc has run.
# mypy: disable-error-code="import-not-found, import-untyped"

import sys
import time
from collections.abc import Iterator
from pathlib import Path

import grpc
from martlet.etcd import kv_pb2, rpc_pb2_grpc
from martlet.etcd import rpc_pb2 as pb

TIMEOUT = 30

if len(sys.argv) == 2:
    channel = grpc.insecure_channel(sys.argv[1])
elif len(sys.argv) == 5:
    ca, certificate, key = (Path(name).read_bytes() for name in sys.argv[2:])
    channel = grpc.secure_channel(sys.argv[1], grpc.ssl_channel_credentials(ca, key, certificate))
else:
    sys.exit(__doc__)

cluster = rpc_pb2_grpc.ClusterStub(channel)
for member in cluster.MemberList(pb.MemberListRequest(), timeout=TIMEOUT).members:
    print("member", member.name, *member.clientURLs)

kv = rpc_pb2_grpc.KVStub(channel)
kv.Put(pb.PutRequest(key=b"app/greeting", value=b"hello"), timeout=TIMEOUT)
got = kv.Range(pb.RangeRequest(key=b"app/greeting"), timeout=TIMEOUT)
print("app/greeting =", got.kvs[0].value.decode())

# Watch the prefix app/ for every change after the read.
create = pb.WatchCreateRequest(key=b"app/", range_end=b"app0", start_revision=got.header.revision + 1)
watch = rpc_pb2_grpc.WatchStub(channel).Watch(iter([pb.WatchRequest(create_request=create)]))

# The key exists until its lease expires or is revoked.
leases = rpc_pb2_grpc.LeaseStub(channel)
lease = leases.LeaseGrant(pb.LeaseGrantRequest(TTL=30), timeout=TIMEOUT).ID
kv.Put(pb.PutRequest(key=b"app/web", value=b"10.0.0.7:80", lease=lease), timeout=TIMEOUT)


def renewals() -> Iterator[pb.LeaseKeepAliveRequest]:
    for _ in range(2):
        time.sleep(0.1)  # A service waits for a third of the TTL, and never stops.
        yield pb.LeaseKeepAliveRequest(ID=lease)


for renewed in leases.LeaseKeepAlive(renewals(), timeout=TIMEOUT):
    if renewed.TTL <= 0:
        sys.exit("the lease has expired")
    print("lease renewed for", renewed.TTL, "s")
leases.LeaseRevoke(pb.LeaseRevokeRequest(ID=lease), timeout=TIMEOUT)

seen = 0
while seen < 2:
    response = next(watch)
    if response.canceled:
        sys.exit(f"watch canceled: {response.cancel_reason}")
    for event in response.events:
        print(kv_pb2.Event.EventType.Name(event.type), event.kv.key.decode())
        seen += 1
channel.close()
