import MartletURLs
import Testing

@Suite struct URLPartsTests {
  @Test(arguments: [
    ("a_b.example:1", "a_b.example"), ("HTTP://A.b:01/", "A.b"), (":1", ""), ("[::1]:1", "::1"),
    ("[fe80::1%eth0]:1", "fe80::1%eth0"), ("[fe80::1%12]:1", "fe80::1%12"),
    ("http://[fe80::1%25eth0]:1", "fe80::1%eth0"),
    ("xn--bcher-kva.example:1", "xn--bcher-kva.example"),
  ])
  func endpoints(text: String, host: String) throws {
    let url = try #require(URLParts(endpoint: text))
    #expect(url.host == host)
    #expect(url.scheme == "http" && url.port == 1 && !url.hasPath)
  }

  @Test(arguments: [
    "a:", "a:65536", "a:99999999999999999999", "a:-1", "a b:1", "::1:1", "[::1", "u@a:1", "a:1?b",
    "a:1#b",
  ])
  func invalidEndpoints(text: String) {
    #expect(URLParts(endpoint: text) == nil)
  }

  @Test func otherPartsStayEncoded() throws {
    let url = try #require(URLParts("https://u%40:%ff@h/a%2Fb?c=%26#d"))
    #expect(
      [url.user, url.password, url.path, url.query, url.fragment] == [
        "u%40", "%ff", "/a%2Fb", "c=%26", "d",
      ]
    )
    #expect(url.port == nil)
  }

  @Test(arguments: ["file:///a%20b c", "file:///100%", "http://h/a\r\nb", "http:/h", "h:1", "//h"])
  func aURLIsNotRepaired(text: String) {
    #expect(URLParts(text) == nil)
  }
}
