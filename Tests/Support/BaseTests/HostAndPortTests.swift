import MartletBase
import Testing

@Suite struct HostAndPortTests {
  @Test(
    arguments: [
      ("example.com:2379", "example.com", "2379"), ("[::1]:2379", "::1", "2379"),
      ("[::1]", "::1", nil),
      ("example.com", "example.com", nil), (":2379", "", "2379"), ("a:", "a", ""), ("", "", nil),
    ] as [(String, String, String?)]
  )
  func parts(text: String, host: String, port: String?) throws {
    let address = try #require(HostAndPort(text[...]))
    #expect(address.host == host)
    #expect(address.port.map(String.init) == port)
  }

  @Test(arguments: ["::1", "a:b:1", "[::1", "[::1]2379"])
  func unclear(text: String) {
    #expect(HostAndPort(text[...]) == nil)
  }

  @Test func portNumbers() {
    #expect(HostAndPort("a:65535")?.portNumber == 65_535)
    #expect(HostAndPort("a:65536")?.portNumber == nil)
    #expect(HostAndPort("a")?.portNumber == nil)
  }
}
