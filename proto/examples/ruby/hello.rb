# Lists the members, puts, gets, watches and holds a lease.

require "martlet/etcd/rpc_services_pb"

PB = Etcdserverpb

abort "usage: ruby -I . hello.rb HOST:PORT [CA CERTIFICATE KEY]" unless [1, 4].include?(ARGV.size)
endpoint, *files = ARGV
ca, certificate, key = files.map { |name| File.read(name) }
credentials = ca ? GRPC::Core::ChannelCredentials.new(ca, key, certificate) : :this_channel_is_insecure
cluster, kv, watches, leases = [PB::Cluster, PB::KV, PB::Watch, PB::Lease].map do |service|
  service::Stub.new(endpoint, credentials, timeout: 30)
end

cluster.member_list(PB::MemberListRequest.new).members.each do |member|
  puts "member #{member.name} #{member.clientURLs.join(" ")}"
end

kv.put(PB::PutRequest.new(key: "app/greeting", value: "hello"))
got = kv.range(PB::RangeRequest.new(key: "app/greeting"))
puts "app/greeting = #{got.kvs[0].value}"

# Watch the prefix app/ for every change after the read.
create = PB::WatchCreateRequest.new(key: "app/", range_end: "app0", start_revision: got.header.revision + 1)
watch = watches.watch([PB::WatchRequest.new(create_request: create)], return_op: true)
responses = watch.execute

# The key exists until its lease expires or is revoked.
lease = leases.lease_grant(PB::LeaseGrantRequest.new(TTL: 30)).ID
kv.put(PB::PutRequest.new(key: "app/web", value: "10.0.0.7:80", lease: lease))
renewals = Enumerator.new do |requests|
  2.times do
    sleep 0.1 # A service waits for a third of the TTL, and never stops.
    requests << PB::LeaseKeepAliveRequest.new(ID: lease)
  end
end
leases.lease_keep_alive(renewals).each do |renewed|
  abort "the lease has expired" if renewed.TTL <= 0
  puts "lease renewed for #{renewed.TTL} s"
end
leases.lease_revoke(PB::LeaseRevokeRequest.new(ID: lease))

seen = 0
while seen < 2
  response = responses.next
  abort "watch canceled: #{response.cancel_reason}" if response.canceled
  response.events.each { |event| puts "#{event.type} #{event.kv.key}" }
  seen += response.events.size
end
watch.cancel
