import Testing

@testable import MartletHTTPClient
@testable import MartletObjectStore

/// The choice of a proxy, which makes no connection. `test_s3_transport.py` sends requests through proxies.
@Suite struct HTTPProxyTests {
  func proxy(
    _ variables: [String: String],
    host: String = "s3.example.com",
    isSecure: Bool = true
  ) throws -> HTTPProxy? {
    try HTTPProxy.forAWS(HTTPOrigin(isSecure: isSecure, host: host)) { variables[$0] }
  }

  @Test func theSchemeSelectsTheVariable() throws {
    let variables = ["HTTPS_PROXY": "https://a", "HTTP_PROXY": "b:1", "all_proxy": "socks5h://c/"]
    #expect(try proxy(variables)?.origin == HTTPOrigin(isSecure: true, host: "a", port: 443))
    #expect(try proxy(variables, isSecure: false)?.origin.hostAndPort == "c:1080")
    #expect(try proxy(variables, isSecure: false)?.kind == .socks5)
    #expect(try proxy(["http_proxy": "b:1"]) == nil)
    #expect(
      try proxy(["https_proxy": "me:p%40ss@[::1]:3128"])?.authorization == "Basic bWU6cEBzcw=="
    )
  }

  @Test func aPasswordNeedsNoEncoding() throws {
    let selected = try proxy(["https_proxy": #"http://corp\me:p@^#?[:%40%ff@p"#])
    #expect(selected?.user == Array(#"corp\me"#.utf8))
    #expect(selected?.password == Array("p@^#?[:@".utf8) + [0xFF])
  }

  @Test(
    arguments: [
      ("*", "a", true), ("x, .Example.com", "s3.example.com", true),
      ("example.com", "example.com", true),
      ("ample.com", "s3.example.com", false), ("s3.example.com", "example.com", false),
      (".", "a", false),
      ("10.0.0.0/9", "10.127.0.1", true), ("10.0.0.0/9", "10.128.0.1", false),
      ("0.1", "10.0.0.1", false),
      ("10.0.0.0/33", "10.0.0.0", false), ("/", "10.0.0.0", false), ("::1", "::1", true),
      ("a:443", "a", true), ("a:80", "a", false),
    ] as [(String, String, Bool)]
  )
  func exceptions(list: String, host: String, isDirect: Bool) throws {
    let selected = try proxy(["https_proxy": "p:1", "NO_PROXY": list], host: host)
    #expect((selected == nil) == isDirect)
  }

  @Test(arguments: ["socks4://me:hunter2@p", "me:hunter2@", "me:hunter2%@p", "p:0", "p:x"])
  func anInvalidURLIsNotRepeated(url: String) throws {
    let error = try #require(throws: ObjectStoreError.self) { try proxy(["https_proxy": url]) }
    #expect(error.description.hasPrefix("https_proxy") && !error.description.contains("hunter2"))
  }
}
