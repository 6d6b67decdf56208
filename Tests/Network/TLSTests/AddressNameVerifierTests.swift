import Dispatch
import MartletTLS
import MartletTestSupport
import NIOCore
import NIOPosix
import Testing

/// The names in members' certificates are compared with the addresses from which the members
/// connect.
@Suite(.realTime, .tags(.timers))
struct AddressNameVerifierTests {
  /// A resolver with fixed answers, which it may hold back.
  private struct Table: HostResolver {
    var reverse: [String: [String]] = [:]
    var forward: [String: [[UInt8]]] = [:]
    /// If set, the resolver waits for it before it returns names.
    var gate: DispatchSemaphore?

    func names(of address: String) -> [String] {
      gate?.wait()
      return reverse[address] ?? []
    }

    func addresses(of name: String) -> [[UInt8]] { forward[name] ?? [] }
  }

  private static let table = Table(
    reverse: ["10.0.0.1": ["m1.Example.com."], "fe80::1": ["six.example.com"]],
    forward: [
      "m2.example.com": [[10, 0, 0, 2], [10, 0, 0, 3]],
      "six.example.org": [[0xfe, 0x80] + Array(repeating: 0, count: 13) + [2]],
    ]
  )

  @Test(arguments: [
    (["m1.example.com"], "10.0.0.1", true),
    (["M1.EXAMPLE.COM"], "10.0.0.1", true),
    (["*.example.com"], "10.0.0.1", true),
    (["*.ample.com"], "10.0.0.1", false),
    (["example.com"], "10.0.0.1", false),
    (["*.example.com"], "10.0.0.2", false),
    (["m2.example.com"], "10.0.0.2", true),
    (["m2.example.com."], "10.0.0.3", true),
    (["a.test", "m2.example.com"], "10.0.0.3", true),
    (["m2.example.com"], "::ffff:10.0.0.3", true),
    (["m2.example.com"], "10.0.0.4", false),
    (["*.example.com"], "fe80::1", true),
    (["six.example.org"], "fe80:0::2", true),
    ([], "10.0.0.1", false),
  ])
  func names(names: [String], address: String, isMatch: Bool) {
    let answer = AddressNameVerifier(Self.table).match(names, address, until: .distantFuture)
    #expect(answer == isMatch)
  }

  /// A name that contains a zero byte is not cut off there.
  @Test func aNameWithAZeroInItIsNotThatBeforeTheZero() {
    let resolver = SystemResolver()
    #expect(resolver.addresses(of: "127.0.0.1") == [[127, 0, 0, 1]])
    #expect(resolver.addresses(of: "127.0.0.1\0.example.com").isEmpty)
  }

  @Test func noMoreThanSoManyAreLookedUpAtATime() async throws {
    let gate = DispatchSemaphore(value: 0)
    let names = AddressNameVerifier(Table(reverse: ["10.0.0.1": ["a"]], gate: gate))
    let loop = MultiThreadedEventLoopGroup.singleton.next()
    func ask() -> EventLoopFuture<AddressNameVerifier.Answer> {
      names.ask(["a"], "10.0.0.1", patience: .minutes(10), on: loop)
    }
    let waiting = (0..<AddressNameVerifier.underWayMax).map { _ in ask() }
    #expect(try await ask().get() == .busy)
    for _ in waiting { gate.signal() }
    for answer in waiting { #expect(try await answer.get() == .match) }
    gate.signal()
    #expect(try await ask().get() == .match)
  }

  @Test func aConnectionWaitsForItsNames() async throws {
    var setup = try ServerTLSTests.Setup()
    try setup.askClients()
    setup.settings.checksAddresses = true
    let gate = DispatchSemaphore(value: 0)
    let table = Table(reverse: ["127.0.0.1": ["m1.example.com"]], gate: gate)
    let tls = try ServerTLS(
      setup.settings,
      logger: setup.log.logger,
      addressNames: AddressNameVerifier(table)
    )
    let listener = try await TLSListener(tls)
    let member = try setup.authority.issue("m1", names: ["m1.example.com"], addresses: [])
    let client = try setup.client(member)
    let greeting = Task { try await listener.greet(client) }
    // Other connections are served meanwhile.
    let other = try setup.authority.issue("m2", names: ["m2.example.com"])
    try await listener.expectGreeting("m2", for: try setup.client(other))
    gate.signal()
    #expect(try await greeting.value.text == "m1")

    gate.signal()
    let stranger = try setup.authority.issue("m3", names: ["m3.example.com"], addresses: [])
    await #expect(throws: (any Error).self) {
      try await listener.greet(try setup.client(stranger))
    }
    #expect(setup.log.count(#""127.0.0.1" does not match any of DNSNames ["m3.example.com"]"#) == 1)
    let elsewhere = try setup.authority.issue("m4", names: [], addresses: [[10, 9, 8, 7]])
    await #expect(throws: (any Error).self) {
      try await listener.greet(try setup.client(elsewhere))
    }
    #expect(setup.log.count("certificate is valid for 10.9.8.7, not 127.0.0.1") == 1)
    await listener.close()
  }
}
