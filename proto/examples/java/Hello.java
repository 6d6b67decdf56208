import static com.google.protobuf.ByteString.copyFromUtf8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.*;
import io.grpc.stub.StreamObserver;
import java.io.File;
import java.util.concurrent.*;
import martlet.etcd.*;

/** Lists the members, puts, gets, watches and holds a lease. */
public class Hello {
  public static void main(String[] args) throws Exception {
    if (args.length != 1 && args.length != 4) {
      System.err.println("usage: java Hello HOST:PORT [CA CERTIFICATE KEY]");
      System.exit(1);
    }
    var credentials = args.length == 1
        ? InsecureChannelCredentials.create()
        : TlsChannelCredentials.newBuilder()
            .trustManager(new File(args[1])).keyManager(new File(args[2]), new File(args[3])).build();
    var channel = Grpc.newChannelBuilder(args[0], credentials).build();
    try {
      run(channel, Deadline.after(60, SECONDS));
    } finally {
      channel.shutdownNow();
    }
  }

  static void run(Channel channel, Deadline deadline) throws Exception {
    var cluster = ClusterGrpc.newBlockingStub(channel).withDeadline(deadline);
    for (var member : cluster.memberList(MemberListRequest.getDefaultInstance()).getMembersList()) {
      System.out.println("member " + member.getName() + " " + String.join(" ", member.getClientURLsList()));
    }

    var kv = KVGrpc.newBlockingStub(channel).withDeadline(deadline);
    kv.put(PutRequest.newBuilder().setKey(copyFromUtf8("app/greeting")).setValue(copyFromUtf8("hello")).build());
    var got = kv.range(RangeRequest.newBuilder().setKey(copyFromUtf8("app/greeting")).build());
    System.out.println("app/greeting = " + got.getKvs(0).getValue().toStringUtf8());

    // Watch the prefix app/ for every change after the read.
    var changes = new Responses<WatchResponse>();
    var create = WatchCreateRequest.newBuilder().setKey(copyFromUtf8("app/")).setRangeEnd(copyFromUtf8("app0"))
        .setStartRevision(got.getHeader().getRevision() + 1);
    WatchGrpc.newStub(channel).watch(changes).onNext(WatchRequest.newBuilder().setCreateRequest(create).build());

    // The key exists until its lease expires or is revoked.
    var leases = LeaseGrpc.newBlockingStub(channel).withDeadline(deadline);
    long lease = leases.leaseGrant(LeaseGrantRequest.newBuilder().setTTL(30).build()).getID();
    kv.put(PutRequest.newBuilder()
        .setKey(copyFromUtf8("app/web")).setValue(copyFromUtf8("10.0.0.7:80")).setLease(lease).build());
    var renewed = new Responses<LeaseKeepAliveResponse>();
    var renewals = LeaseGrpc.newStub(channel).leaseKeepAlive(renewed);
    for (int i = 0; i < 2; i++) {
      Thread.sleep(100); // A service waits for a third of the TTL, and never stops.
      renewals.onNext(LeaseKeepAliveRequest.newBuilder().setID(lease).build());
      long ttl = renewed.next().getTTL();
      if (ttl <= 0) throw new IllegalStateException("the lease has expired");
      System.out.println("lease renewed for " + ttl + " s");
    }
    leases.leaseRevoke(LeaseRevokeRequest.newBuilder().setID(lease).build());

    for (int seen = 0; seen < 2; ) {
      var response = changes.next();
      if (response.getCanceled()) throw new IllegalStateException("watch canceled: " + response.getCancelReason());
      for (var event : response.getEventsList()) {
        System.out.println(event.getType() + " " + event.getKv().getKey().toStringUtf8());
        seen++;
      }
    }
  }

  /** Hands the responses of a stream, or its error, to a waiting thread. */
  static class Responses<T> implements StreamObserver<T> {
    private final BlockingQueue<Future<T>> queue = new LinkedBlockingQueue<>();

    T next() throws Exception { return queue.take().get(); }
    @Override public void onNext(T response) { queue.add(CompletableFuture.completedFuture(response)); }
    @Override public void onError(Throwable error) { queue.add(CompletableFuture.failedFuture(error)); }
    @Override public void onCompleted() { onError(new IllegalStateException("the stream has ended")); }
  }
}
