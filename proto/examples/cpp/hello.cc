// Lists the members, puts, gets, watches and holds a lease.

#include <grpcpp/grpcpp.h>

#include <chrono>
#include <fstream>
#include <iostream>
#include <iterator>
#include <stdexcept>
#include <thread>

#include "martlet/etcd/rpc.grpc.pb.h"

using namespace etcdserverpb;
using namespace std::chrono_literals;

std::string ReadFile(const std::string& name) {
  std::ifstream file(name);
  if (!file) throw std::runtime_error("cannot read " + name);
  return {std::istreambuf_iterator<char>(file), {}};
}

// Makes a unary call with a deadline, and throws if it fails.
template <class Stub, class Request, class Response>
Response Call(Stub& stub, grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&, Response*),
              const Request& request) {
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + 30s);
  Response response;
  grpc::Status status = (stub.*method)(&context, request, &response);
  if (!status.ok()) throw std::runtime_error(status.error_message());
  return response;
}

int main(int argc, char** argv) try {
  if (argc != 2 && argc != 5) throw std::runtime_error("usage: hello HOST:PORT [CA CERTIFICATE KEY]");
  auto credentials = argc == 2 ? grpc::InsecureChannelCredentials()
                               : grpc::SslCredentials({ReadFile(argv[2]), ReadFile(argv[4]), ReadFile(argv[3])});
  auto channel = grpc::CreateChannel(argv[1], credentials);

  auto list = Call(*Cluster::NewStub(channel), &Cluster::Stub::MemberList, MemberListRequest());
  for (const auto& member : list.members()) {
    std::cout << "member " << member.name();
    for (const auto& url : member.clienturls()) std::cout << " " << url;
    std::cout << "\n";
  }

  auto kv = KV::NewStub(channel);
  PutRequest put;
  put.set_key("app/greeting");
  put.set_value("hello");
  Call(*kv, &KV::Stub::Put, put);
  RangeRequest range;
  range.set_key("app/greeting");
  auto got = Call(*kv, &KV::Stub::Range, range);
  std::cout << "app/greeting = " << got.kvs().at(0).value() << "\n";

  // Watch the prefix app/ for every change after the read.
  auto watches = Watch::NewStub(channel);
  grpc::ClientContext watch_context;
  auto watch = watches->Watch(&watch_context);
  WatchRequest request;
  request.mutable_create_request()->set_key("app/");
  request.mutable_create_request()->set_range_end("app0");
  request.mutable_create_request()->set_start_revision(got.header().revision() + 1);
  watch->Write(request);

  // The key exists until its lease expires or is revoked.
  auto leases = Lease::NewStub(channel);
  LeaseGrantRequest grant;
  grant.set_ttl(30);
  auto lease = Call(*leases, &Lease::Stub::LeaseGrant, grant).id();
  put.set_key("app/web");
  put.set_value("10.0.0.7:80");
  put.set_lease(lease);
  Call(*kv, &KV::Stub::Put, put);
  grpc::ClientContext lease_context;
  auto renewals = leases->LeaseKeepAlive(&lease_context);
  LeaseKeepAliveRequest renew;
  renew.set_id(lease);
  for (int i = 0; i < 2; ++i) {
    std::this_thread::sleep_for(100ms);  // A service waits for a third of the TTL, and never stops.
    renewals->Write(renew);
    LeaseKeepAliveResponse renewed;
    if (!renewals->Read(&renewed)) throw std::runtime_error(renewals->Finish().error_message());
    if (renewed.ttl() <= 0) throw std::runtime_error("the lease has expired");
    std::cout << "lease renewed for " << renewed.ttl() << " s\n";
  }
  lease_context.TryCancel();
  LeaseRevokeRequest revoke;
  revoke.set_id(lease);
  Call(*leases, &Lease::Stub::LeaseRevoke, revoke);

  WatchResponse response;
  for (int seen = 0; seen < 2; seen += response.events_size()) {
    if (!watch->Read(&response)) throw std::runtime_error(watch->Finish().error_message());
    if (response.canceled()) throw std::runtime_error("watch canceled: " + response.cancel_reason());
    for (const auto& event : response.events()) {
      std::cout << mvccpb::Event::EventType_Name(event.type()) << " " << event.kv().key() << "\n";
    }
  }
  watch_context.TryCancel();
} catch (const std::exception& error) {
  std::cerr << error.what() << "\n";
  return 1;
}
