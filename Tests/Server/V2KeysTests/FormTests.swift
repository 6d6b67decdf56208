import MartletRPCServer
import Testing

@testable import MartletV2Keys

@Suite struct FormTests {
  private func request(
    _ method: KeysRequest.Method = .put,
    _ body: String = "",
    query: String = ""
  ) throws -> KeysRequest {
    let form = FormValues(body: Array(body.utf8), query: query)
    return try KeysRequest(method, path: .root, form: form)
  }

  @Test func theBodyComesFirst() {
    let form = FormValues(body: Array("value=a%20b+c&x".utf8), query: "value=2&y=%ff")
    #expect(form["value"] == Array("a b c".utf8))
    #expect(form["x"] == [])
    #expect(form["y"] == [0xFF])
    #expect(form["z"] == nil)
  }

  @Test(arguments: [
    ("a=%", #"invalid URL escape "%""#), ("a%4=1", #"invalid URL escape "%4""#),
    ("a=%41%zzz&b=%", #"invalid URL escape "%zz""#),
    ("a=1;b=2", "invalid semicolon separator in query"),
  ])
  func malformedFormsAreRefused(text: String, reason: String) {
    let error = #expect(throws: KeysError.self) { try request(query: text) }
    #expect(error?.code == .invalidForm)
    #expect(error?.cause == Array(reason.utf8))
  }

  /// CVE-2025-61726 of Go.
  @Test func theNumberOfParametersIsBounded() throws {
    let many = String(repeating: "a&", count: 9999)
    #expect(try request(.put, many + "value=1").value == [0x31])
    let error = #expect(throws: KeysError.self) { try request(.put, many + "a&value=1") }
    #expect(error?.code == .invalidForm)
  }

  @Test func onlyTheMalformedParameterIsSkipped() {
    #expect(FormValues(query: "a=1&a=%&a=2;3&&%61=4").texts("a") == ["1", "4"])
  }

  @Test func fieldsAreUnderstood() throws {
    let wanted = try request(
      .put,
      "ttl=5&prevExist=T&prevIndex=7&dir=0",
      query: "noValueOnSuccess=1"
    )
    #expect(wanted.timeToLive == 5)
    #expect(wanted.previousExists == true)
    #expect(wanted.previousIndex == 7)
    #expect(!wanted.isDirectory && wanted.leavesOutNodes && wanted.compares)
  }

  @Test(arguments: [
    ("ttl=-1", KeysError.Code.ttlNotNumber), ("ttl=1e3", .ttlNotNumber),
    ("prevIndex=+1", .indexNotNumber), ("waitIndex=99999999999999999999", .indexNotNumber),
    ("dir=yes", .invalidField), ("prevValue=", .previousValueRequired),
    ("wait=true", .invalidField),
    ("refresh=true&value=1&ttl=1", .refreshValue), ("refresh=true", .refreshTTLRequired),
  ])
  func whatMakesNoSenseIsNamed(body: String, code: KeysError.Code) {
    let error = #expect(throws: KeysError.self) { try request(.put, body) }
    #expect(error?.code == code)
  }
}
