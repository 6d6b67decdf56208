import MartletMembership
import MartletProto
import MartletRPC
import MartletServer
import MartletStartup
import MartletTestSupport
import NIOCore
import NIOPosix
import Synchronization
import Testing

@Suite("Discovery by DNS", .timeLimit(.minutes(10)), .realTime, .tags(.timers))
struct ServiceDiscoveryTests {
  private func withNameServer(
    _ records: [String: [(host: String, port: UInt16)]],
    _ body: (_ address: String, TestNameServer) async throws -> Void
  ) async throws {
    let server = TestNameServer(records)
    let channel = try await DatagramBootstrap(group: TestMember.group)
      .channelInitializer { channel in
        channel.pipeline.addHandler(server)
      }
      .bind(host: "127.0.0.1", port: 0).get()
    let port = try #require(channel.localAddress?.port)
    do {
      try await body("127.0.0.1:\(port)", server)
    } catch {
      try await channel.close()
      throw error
    }
    try await channel.close()
  }

  @Test("a member founds the cluster that the records name", arguments: [false, true])
  func founds(hasBothKinds: Bool) async throws {
    let own = [(host: "127.0.0.1", port: UInt16(2380))]
    let records = [
      "_etcd-server-blue._tcp.example.test": own,
      "_etcd-server-ssl-blue._tcp.example.test": hasBothKinds ? own : [],
    ]
    .filter { !$0.value.isEmpty }
    try await withNameServer(records) { address, server in
      try await withMember { configuration in
        configuration.discoverySRV = "example.test"
        configuration.discoverySRVName = "blue"
        configuration.discoveryResolver = address
        configuration.initialCluster = "other=http://127.0.0.1:1"
      } _: { member in
        let list = try await member.cluster.memberList(.init(linearizable: true))
        #expect(list.members.map(\.name) == ["default"])
        #expect(list.members.first?.peerURLs == ["http://127.0.0.1:2380"])
      }
      #expect(
        server.asked.withLock { $0 } == [
          "_etcd-server-ssl-blue._tcp.example.test", "_etcd-server-blue._tcp.example.test",
        ]
      )
    }
  }

  @Test("the others are told apart from a member whose name is a number")
  func numbers() async throws {
    let hosts = [(host: "127.0.0.1", port: UInt16(1)), (host: "127.0.0.1", port: UInt16(2380))]
    try await withNameServer(["_etcd-server._tcp.example.test": hosts]) { address, _ in
      var configuration = ServerConfiguration()
      configuration.name = "0"
      configuration.discoverySRV = "example.test"
      configuration.discoveryResolver = address
      let own = try ServerURL("http://127.0.0.1:2380")
      let discovery = ServiceDiscovery(source: configuration, advertisePeerURLs: [own])
      #expect(
        try await discovery.initialCluster()
          == "0-other=http://127.0.0.1:1,0=http://127.0.0.1:2380"
      )
    }
  }

  @Test("records that do not name the member, and none at all, are said")
  func refused() async throws {
    let records = ["_etcd-server._tcp.other.test": [(host: "192.0.2.1", port: UInt16(2380))]]
    try await withNameServer(records) { address, _ in
      for (domain, text) in [("other.test", "do not name this member"), ("no.test", "no SRV")] {
        let folder = try TemporaryFolder()
        do {
          let member = try await TestMember.start(in: folder) { configuration in
            configuration.discoverySRV = domain
            configuration.discoveryResolver = address
          }
          await member.stop()
          Issue.record("\(domain): the member has started")
        } catch let error as StartError {
          #expect("\(error)".contains(text), "\(error)")
        }
      }
    }
  }
}
