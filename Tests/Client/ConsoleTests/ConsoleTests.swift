import Foundation
import MartletClient
import MartletProto
import MartletRPCServer
import Testing

@testable import MartletConsole

@Suite struct ConsoleTests {
  private func request(
    _ headers: [(name: String, value: String)],
    method: String = "POST"
  ) -> HTTPRequest {
    HTTPRequest(method: method, target: "/api/about", headers: headers, body: [], peer: "")
  }

  // MARK: Who is let in

  @Test(arguments: [
    ("127.0.0.1:7070", nil, true), ("localhost:7070", "http://localhost:7070", true),
    ("127.0.0.1:7070", "http://127.0.0.1:7070", true),
    // Another page of this machine, a site of another name, and a name that somebody has given this address.
    ("127.0.0.1:7070", "http://127.0.0.1:8080", false),
    ("127.0.0.1:7070", "https://127.0.0.1:7070", false),
    ("127.0.0.1:7070", "https://example.com", false), ("127.0.0.1:7070", "null", false),
    ("example.com:7070", nil, false), ("example.com:7070", "http://example.com:7070", false),
    ("127.0.0.1.example.com", nil, false), ("", nil, false),
  ])
  func onlyItsOwnPageIsAnswered(host: String, origin: String?, isAnswered: Bool) {
    let headers = [("host", host)] + (origin.map { [("origin", $0)] } ?? [])
    let objection = ConsoleHandler.objection(toOriginOf: request(headers))
    #expect((objection == nil) == isAnswered)
  }

  @Test func aSecretLetsInOnce() throws {
    let session = ConsoleSession()
    #expect(session.token(for: "") == nil)
    let first = session.renewSecret()
    let second = session.renewSecret()
    #expect(first != second && second.utf8.count == 24)
    #expect(session.token(for: first) == nil, "a new secret replaces the old one")
    let token = try #require(session.token(for: second))
    #expect(session.token(for: second) == nil)
    #expect(session.isToken(token) && !session.isToken(second) && !session.isToken(""))
    for index in token.indices {
      var other = token
      other.replaceSubrange(index...index, with: token[index] == "A" ? "B" : "A")
      #expect(!session.isToken(other), "every character counts")
    }
    for _ in 0..<1000 { #expect(!session.isToken(ConsoleSession().renewSecret())) }
    let third = session.renewSecret()
    #expect(session.token(for: third) == token, "browsers that are in stay in")
  }

  @Test func aTicketAllowsOneDownload() {
    let session = ConsoleSession()
    let tickets = (0..<20).map { _ in session.makeTicket(for: .snapshot) }
    #expect(session.takeTicket(tickets[0]) == nil, "only the latest are kept")
    #expect(session.takeTicket(tickets[19]) == .snapshot)
    #expect(session.takeTicket(tickets[19]) == nil)
    #expect(session.takeTicket("") == nil)
  }

  // MARK: Members

  @Test func metricsAreReadByTheirNames() {
    let page = """
      # HELP etcd_mvcc_put_total Keys put.
      # TYPE etcd_mvcc_put_total counter
      etcd_mvcc_put_total 12
      etcd_mvcc_delete_total 3
      etcd_mvcc_range_total 1.5e+06
      etcd_mvcc_range_total_of_others 7
      etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 5
      etcd_disk_wal_fsync_duration_seconds_sum 0.25
      etcd_disk_wal_fsync_duration_seconds_count 100
      etcd_server_quota_backend_bytes nonsense
      broken
      """
    let metrics = ScrapedMetrics(Array(page.utf8))
    #expect(metrics.writes == 15 && metrics.reads == 1_500_000)
    #expect(metrics.syncs == 100 && metrics.syncSeconds == 0.25)
    #expect(metrics.databaseBytesMax == 0)
    #expect(ScrapedMetrics([]).writes == 0)
  }

  // MARK: Users

  private func role(
    _ kind: Authpb.Permission.Kind,
    _ key: String,
    _ end: String,
    name: String = "r"
  ) -> Role {
    let permission = Authpb.Permission(
      permType: kind,
      key: Array(key.utf8),
      rangeEnd: Array(end.utf8)
    )
    return Role(name: name, permissions: [permission])
  }

  @Test(arguments: [
    ("a", "", "a", true), ("a", "", "ab", false), ("a/", "a0", "a/b", true),
    ("a/", "a0", "a", false),
    ("a/", "a0", "a0", false), ("b", "\0", "zz", true), ("b", "\0", "a", false),
  ])
  func aRolePermitsItsRange(start: String, end: String, key: String, isPermitted: Bool) {
    let key = Array(key.utf8)
    #expect(role(.read, start, end).permits(.read, key) == isPermitted)
    #expect(role(.readwrite, start, end).permits(.write, key) == isPermitted)
    #expect(!role(.read, start, end).permits(.write, key))
    #expect(!role(.write, start, end).permits(.read, key))
    #expect(role(.read, start, end, name: "root").permits(.write, key))
  }
}
