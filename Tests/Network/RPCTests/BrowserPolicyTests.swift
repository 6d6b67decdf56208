import MartletRPCServer
import Testing

@Suite struct BrowserPolicyTests {
  private typealias Fields = [String: String]

  private static let app = "https://app.example"
  /// What a browser sends without TLS to a name that is not a loopback name.
  private static let browser: Fields = [
    "user-agent": "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
    "accept-language": "en-US", "accept-encoding": "gzip, deflate",
  ]
  private static let navigation: Fields = ["upgrade-insecure-requests": "1"]
  private static let handshake: Fields = ["sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA=="]

  /// Later `fields` replace earlier ones.
  private func verdict(
    method: String = "GET",
    host: String = "other.example:2379",
    origins: [String] = [app],
    _ fields: Fields...
  ) -> BrowserPolicy.Verdict {
    let all: Fields = fields.reduce(["host": host]) { $0.merging($1) { _, later in later } }
    return BrowserPolicy(origins: origins, ownHosts: ["Member.example"])
      .verdict(method: method) { all[$0] }
  }

  @Test(arguments: [
    [:],
    ["user-agent": "curl/8.5.0"],
    ["user-agent": "Mozilla/5.0 (Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1"],
    ["user-agent": "python-requests/2.32", "accept-encoding": "gzip, deflate"],
    ["user-agent": "Deno/2.1.4", "accept-language": "*", "accept-encoding": "gzip,br"],
    [
      "user-agent": "node", "accept-language": "*", "accept-encoding": "gzip, deflate",
      "sec-fetch-mode": "cors",
    ],
  ])
  func programsAreServedUnderAnyName(fields: [String: String]) {
    for method in ["GET", "POST", "PUT", "OPTIONS"] {
      #expect(verdict(method: method, fields) == .serve(reader: nil))
    }
  }

  @Test func programsThatSendALanguageWriteUnderAnyNameAndReadUnderOwnNames() {
    let qt: Fields = ["user-agent": "Mozilla/5.0"]
    #expect(verdict(method: "POST", Self.browser, qt) == .serve(reader: nil))
    #expect(verdict(host: "member.example", Self.browser, qt) == .serve(reader: nil))
  }

  @Test(arguments: [
    "https://evil.example", "null", "", "https://app.example.evil.example", "http://app.example",
    "http://other.example:2379",
  ])
  func otherOriginsAreRefused(origin: String) {
    for method in ["GET", "POST", "OPTIONS"] {
      #expect(verdict(method: method, ["origin": origin]) == .refuse)
    }
    #expect(verdict(Self.browser, Self.handshake, ["origin": origin]) == .refuse)
  }

  @Test func onlyNamedOriginsMayRead() {
    #expect(verdict(method: "POST", Self.browser, ["origin": Self.app]) == .serve(reader: Self.app))
    #expect(verdict(method: "POST", origins: [], ["origin": Self.app]) == .refuse)
    #expect(verdict(method: "POST", origins: ["*"], ["origin": Self.app]) == .serve(reader: "*"))
  }

  @Test(arguments: [
    [:], ["user-agent": "curl/8.5.0"], ["user-agent": "node", "accept-language": "*"],
    ["user-agent": "", "accept-language": "", "accept-encoding": "identity"],
    ["upgrade-insecure-requests": "1"], ["referer": "https://app.example.evil.example/"],
  ])
  func aPageCannotReadUnderItsOwnName(disguise: [String: String]) {
    #expect(verdict(Self.browser, disguise) == .refuse)
    #expect(verdict(method: "HEAD", Self.browser, disguise) == .refuse)
  }

  @Test(arguments: ["10.0.0.1:2379", "[fd00::1]:2379", "localhost:2379", "member.EXAMPLE"])
  func usersMayNavigateToOwnHostsButPagesMayNotEmbedThem(host: String) {
    #expect(verdict(host: host, Self.browser, Self.navigation) == .serve(reader: nil))
    #expect(verdict(method: "POST", host: host, Self.browser, Self.navigation) == .refuse)
    #expect(verdict(host: host, Self.browser) == .refuse)
  }

  @Test(arguments: ["document", "iframe", "object", "script", "empty"])
  func fetchMetadataDecidesWherePresent(destination: String) {
    let fields: Fields = ["sec-fetch-site": "cross-site", "sec-fetch-dest": destination]
    let isServed: Bool = verdict(host: "localhost", Self.navigation, fields) != .refuse
    #expect(isServed == (destination == "document"))
  }

  @Test func anAllowedPageReadsThroughAReverseProxy() {
    let referred: Fields = ["referer": "\(Self.app)/keys"]
    #expect(verdict(Self.browser, referred) == .serve(reader: nil))
    #expect(verdict(Self.browser, referred, Self.navigation) == .refuse)
  }

  @Test func aWebSocketLibraryMayNameTheServerAsItsOrigin() {
    let own: Fields = ["origin": "http://other.example:2379"]
    #expect(verdict(Self.handshake, own) == .serve(reader: nil))
    #expect(verdict(Self.handshake, ["origin": "http://evil.example"]) == .refuse)
  }
}
