import MartletBase
import MartletConfiguration
import MartletEnrollment
import MartletMembership
import Testing

struct AdoptionTests {
  /// The first of `members` is adopted. Each has a name, a peer URL and client URLs.
  func plan(
    _ members: [(String, String, [String])],
    _ given: [String: String] = [:]
  ) throws -> [String: String] {
    var table = MemberTable(clusterID: ClusterID(7))
    for (index, (name, peerURL, clientURLs)) in members.enumerated() {
      let id = MemberID(UInt64(index + 1))
      try table.add(Member(id: id, name: name, peerURLs: [peerURL], clientURLs: clientURLs))
    }
    var settings = SavedSettings(dataDirectory: "/data")
    try AdoptionPlan(table.members[0], in: table).apply(given, to: &settings)
    return settings.values
  }

  func settings(_ stage: Adoption.Stage, _ values: [String: String] = [:]) -> SavedSettings {
    var settings = SavedSettings(dataDirectory: "/data")
    settings.values = ["name": "a", "address": "10.0.0.1", "peer-port": "2380"]
    settings.set(values)
    settings.adoptionStage = stage
    return settings
  }

  let other: (String, String, [String]) = ("b", "http://10.0.0.2:2380", [])

  @Test func addressesAndPortsComeFromTheMemberList() throws {
    let urls = [
      "http://10.1.0.1:4001", "http://localhost:4001", "http://0.0.0.0:1", "http://gate:80",
    ]
    #expect(
      try plan([("a", "http://10.0.0.1:7001", urls), other]) == [
        "name": "a", "address": "10.0.0.1,10.1.0.1,gate:80", "client-port": "4001",
        "peer-port": "7001", "adoption": "prepared",
      ]
    )
  }

  @Test func onlyASingleMemberLeavesItsLoopbackPeerURL() throws {
    let own = ("a", "http://localhost:2380", ["http://10.0.0.1:2379"])
    #expect(try plan([own])["address"] == "10.0.0.1")
    #expect(try plan([own, other])["address"] == "localhost,10.0.0.1")
  }

  @Test func aClientPortWithTLSIsNotShared() throws {
    let own = ("a", "https://10.0.0.1:2380", ["https://10.0.0.1:2379"])
    #expect(throws: SetupError.self) { try plan([own]) }
    #expect(throws: SetupError.self) { try plan([own], ["client-port": "2379"]) }
    #expect(try plan([own], ["client-port": "2479"])["client-port"] == "2479")
  }

  @Test(arguments: ["b", "a b"]) func namesMustFitCertificates(name: String) {
    #expect(throws: SetupError.self) { try plan([(name, "http://10.0.0.1:2380", []), other]) }
  }

  @Test func aCompleteCommandReplacesTheSavedFlags() throws {
    let saved = settings(.started, ["wal-dir": "/log"])
    #expect(try saved.adopting([:]) == saved)
    let next = try saved.adopting(["name": "a", "cert-file": "/a.pem", "discovery-password": "x"])
    #expect(next == settings(.started, ["cert-file": "/a.pem"]))
  }

  @Test func theFirstStartNeedsTheUsualCommand() throws {
    #expect(throws: ConfigurationError.self) { try settings(.prepared).adopting([:]) }
    #expect(throws: ConfigurationError.self) { try settings(.started).adopting(["name": "b"]) }
    #expect(try settings(.prepared).adopting(["name": "a"]).afterStart == settings(.started))
  }

  @Test func finishingDropsOnlyTheOldAccess() throws {
    let old = [
      "listen-client-urls": "http://0.0.0.0:2379", "listen-peer-urls": "http://0.0.0.0:2380",
      "peer-crl-file": "/crl", "trusted-ca-file": "/ca", "wal-dir": "/log",
    ]
    let next = try settings(.finishing, old).adopting([:]).afterStart
    #expect(next == settings(.finished, ["wal-dir": "/log"]))
    #expect(try next.adopting(old) == next)
  }

  /// The member's addresses, its old listeners and advertised client URL, and its new listeners for clients and peers.
  @Test(arguments: [
    ["10.0.0.1", "10.0.0.1", "10.0.0.1", "10.0.0.1", "10.0.0.1", "10.0.0.1"],
    ["10.0.0.1", "10.0.0.1,localhost", "10.0.0.1", "10.0.0.1", "10.0.0.1,127.0.0.1", "10.0.0.1"],
    // Its own address is advertised to clients too.
    ["10.0.0.1,10.1.0.1", "10.1.0.1", "10.0.0.1", "10.1.0.1", "10.0.0.1,10.1.0.1", "10.0.0.1"],
    ["10.0.0.1,gate", "10.0.0.1", "10.0.0.1", "gate", "10.0.0.1", "10.0.0.1"],
    // A single member must be able to get peers.
    ["10.0.0.1", "10.0.0.1", "localhost", "10.0.0.1", "10.0.0.1", "10.0.0.1,127.0.0.1"],
    ["10.0.0.1", "0.0.0.0", "10.0.0.1", "10.0.0.1", "", "10.0.0.1"],
    // The operator has asked for a new address.
    ["10.0.0.1,new", "10.0.0.1", "10.0.0.1", "10.0.0.1", "", "10.0.0.1"],
  ])
  func finishingOpensNoFurtherInterface(hosts: [String]) throws {
    func urls(_ hosts: String, _ scheme: String, _ port: Int) -> [String] {
      hosts.split(separator: ",").map { "\(scheme)://\($0):\(port)" }
    }
    let old: [String: String] = [
      "address": hosts[0],
      "listen-client-urls": urls(hosts[1], "http", 2379).joined(separator: ","),
      "listen-peer-urls": urls(hosts[2], "http", 2380).joined(separator: ","),
      "advertise-client-urls": "http://\(hosts[3]):2379",
    ]
    let next: [String: String] = try settings(.finishing, old).adopting([:]).values
    let found: [[String]] = ["listen-client-urls", "listen-peer-urls"].map {
      next[$0, default: ""].split(separator: ",").map { String($0) }.sorted()
    }
    #expect(found == [urls(hosts[4], "https", 2379), urls(hosts[5], "https", 2380)])
  }

  @Test func aForwardedPeerPortKeepsItsListener() throws {
    let next = try settings(.finishing, ["listen-peer-urls": "http://[::]:7001"]).adopting([:])
    #expect(next.values["listen-peer-urls"] == "https://[::]:7001")
  }
}
