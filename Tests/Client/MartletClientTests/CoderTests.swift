import Foundation
import MartletClient
import Testing

struct CoderTests {
  private func recoded<Value: Codable & Sendable>(
    _ text: String,
    _: Value.Type,
    _ coder: any ValueCoder
  ) throws -> String {
    let key = TypedKey<Value>("k", coder: coder)
    return String(
      decoding: try key.encode(key.decode(KeyValue(key: "k", value: text))),
      as: UTF8.self
    )
  }

  @Test func codersWriteWhatOtherLanguagesRead() async throws {
    let dates =
      #"["2026-12-31T10:00:00Z","2026-12-31T12:00:00.123456789+02:00","1969-12-31T23:59:59.007Z"]"#
    let written =
      #"["2026-12-31T10:00:00Z","2026-12-31T10:00:00.123457Z","1969-12-31T23:59:59.007Z"]"#
    expectEqual(try recoded(dates, [Date].self, .json), written)
    expectEqual(try recoded(written, [Date].self, .json), written)
    // Go's zero time.
    expectEqual(try recoded("0001-01-01T00:00:00Z", Date.self, .text), "0001-01-01T00:00:00Z")
    for text in ["", "7", "null", "\"quoted\"", "a\nb\\"] {
      expectEqual(try recoded(text, String.self, .text), text)
    }
    expectEqual(try recoded("7\n", Int.self, .text), "7")
    await expectFailure(.malformedResponse) { _ = try recoded("seven", Int.self, .text) }
    await expectFailure(.invalidArgument) {
      _ = try TypedKey<Date>("k").encode(Date(timeIntervalSince1970: .nan))
    }
    let instance = #"{"Addr":"a:1","Metadata":null,"Op":0}"#
    expectEqual(
      try recoded(#"{"Op":0,"Addr":"a:1","Metadata":{"x":1}}"#, ServiceInstance.self, .json),
      instance
    )
  }

  private func failure<Value: Codable & Sendable>(
    _ text: String,
    _ type: Value.Type,
    _ coder: any ValueCoder = .json
  ) -> String {
    do {
      return "read as " + (try recoded(text, type, coder))
    } catch {
      return (error as? ClientError)?.message ?? ""
    }
  }

  @Test(
    arguments: [
      ("1798884930", .iso8601, ".unixSeconds"),
      (#""2027-01-02T10:15:30.5""#, .iso8601, ".iso8601WithoutZone"),
      (#""2027-01-02T10:15:30Z""#, .iso8601WithoutZone(in: .gmt), "(dates: .iso8601)"),
      (#""2027-01-02T10:15:30Z""#, .unixSeconds, "(dates: .iso8601)"),
      ("1798884930.5", .unixSeconds, ".fractionalUnixSeconds"),
      ("1798884930000", .unixSeconds, ".unixMilliseconds"),
      ("1e300", .unixMilliseconds, "years"), ("null", .iso8601, "optional"),
      (#""2027-02-30T10:15:30Z""#, .iso8601, "not a date"),
      (#""2027-01-02""#, .iso8601, "not a date"),
      (#""2027-01-02T10:15:30.1.2Z""#, .iso8601, "not a date"), (#""""#, .iso8601, "not a date"),
    ] as [(String, PortableJSONCoder.DateFormat, String)]
  )
  func aDateIsNeverGuessed(text: String, dates: PortableJSONCoder.DateFormat, advice: String) {
    let message = failure(#"{"expires":[\#(text)]}"#, [String: [Date]].self, .json(dates: dates))
    #expect(message.hasPrefix("the value of k ") && message.contains("field expires[0]: "))
    #expect(message.contains(advice))
  }

  @Test(
    arguments: [
      ("1798884930", .unixSeconds), ("1798884930", .fractionalUnixSeconds),
      ("1798884930000", .unixMilliseconds), ("820577730", .secondsSince2001),
      (#""2027-01-02T10:15:30Z""#, .iso8601),
      (#""2027-01-02T11:15:30""#, .iso8601WithoutZone(in: TimeZone(secondsFromGMT: 3600) ?? .gmt)),
    ] as [(String, PortableJSONCoder.DateFormat)]
  )
  func eachFormatHasTheSameInstant(text: String, dates: PortableJSONCoder.DateFormat) throws {
    let date = try PortableJSONCoder(dates: dates).decode(Date.self, from: text.bytes)
    expectEqual(date.timeIntervalSince1970, 1_798_884_930)
    expectEqual(try recoded(text, Date.self, .json(dates: dates)), text)
  }

  @Test func distantDatesAndThoseOfEarlierReleasesAreKept() throws {
    for text in ["9999-12-31T23:59:59.999999Z", "9999-12-31T23:59:59.123Z"] {
      expectEqual(try recoded(text, Date.self, .text), text)
    }
    let mixed: String = #"[5,-0.5,"2001-01-01T00:00:07Z"]"#
    expectEqual(try recoded(mixed, [Date].self, .json(dates: .secondsSince2001)), "[5,-0.5,7]")
  }

  @Test func noCallTakesUnixTimeForSecondsSince2001() throws {
    let pair = KeyValue(key: "k", value: "1800000000")
    let error = #expect(throws: ClientError.self) { try pair.decoded(as: Date.self) }
    #expect(error?.message.contains(".unixSeconds") == true)
    expectEqual(
      try pair.decoded(as: Date.self, coder: .json(dates: .unixSeconds)),
      Date(timeIntervalSince1970: 1_800_000_000)
    )
  }

  private struct Account: Codable {
    enum State: Codable {
      case onHold(sinceDay: Int)
    }

    var retryCount: UInt8
    var userID: Int?
    var groupIDs: [Int?]?
    var homeURLPrefix: URL?
    var byName: [String: State]?
    var price: Decimal?
  }

  @Test func snakeCaseLosesNoField() throws {
    let text: String =
      #"{"by_name":{"aB":{"on_hold":{"since_day":1}},"a_b":{"on_hold":{"since_day":2}}},"#
      + #""group_ids":[1,null],"home_url_prefix":"a:b","price":0.1,"retry_count":1,"user_id":7}"#
    expectEqual(try recoded(text, Account.self, .json(keys: .snakeCase)), text)
  }

  @Test(arguments: [
    (
      #"{"retry_count":1}"#,
      "field retryCount: it is spelled retry_count; use .json(keys: .snakeCase)"
    ),
    (#"{"RetryCount":1}"#, "use CodingKeys"), ("{}", "field retryCount: it is missing"),
    (#"{"retryCount":1,"user_id":3}"#, "field userID: it is spelled user_id"),
    (#"{"retryCount":256}"#, "field retryCount: the number does not fit into UInt8"),
    (#"{"retryCount":1,"userID":1.5}"#, "field userID: the number does not fit"),
    (#"{"retryCount":"1"}"#, "field retryCount: Expected"), ("hello", "use the coder .text"),
  ])
  func anErrorNamesTheFieldAndTheOption(text: String, advice: String) {
    let message = failure(text, Account.self)
    #expect(message.contains(advice))
  }

  private struct Renamed: Codable {
    enum CodingKeys: String, CodingKey {
      case ttl = "TTL"
      case userID, userId, line1
    }

    var ttl, userID, userId, line1: Int?
  }

  @Test func aFieldIsNeitherDroppedNorRenamed() throws {
    let snakeCase = PortableJSONCoder(keys: .snakeCase)
    expectEqual(try recoded(#"{"TTL":2}"#, Renamed.self, snakeCase), #"{"TTL":2}"#)
    #expect(failure(#"{"userID":1}"#, Renamed.self, snakeCase).contains(".unchanged"))
    #expect(failure(#"{"line_1":1}"#, Renamed.self, snakeCase).contains("use CodingKeys"))
    expectEqual(try recoded(#"{"other":0,"userId":1}"#, Renamed.self, .json), #"{"userId":1}"#)
    expectEqual(try recoded(#"{"1":["AA=="]}"#, [Int: Set<Data>].self, .json), #"{"1":["AA=="]}"#)
  }

  @Test func publicTypesPrintTheirBytesAsText() {
    let pair = KeyValue(key: "a\n", value: [0xff, 0] as [UInt8], leaseID: LeaseID(rawValue: 255))
    expectEqual(
      "\(pair)",
      #"KeyValue(key: "a\n", value: 0xff00, createRevision: 1, modRevision: 1, version: 1, leaseID: ff)"#
    )
    expectEqual("\(TypedChange.put(.init(name: "n", value: 7, keyValue: pair)))", #"put "n" = 7"#)
    expectEqual("\([RangeChange.delete("a".bytes)])", #"[delete "a"]"#)
    let text = "\(Transaction().if(.value(of: "a", .equal, "b")).then(.delete(.prefix("c/"))))"
    #expect(text.contains(#"value("b")"#) && text.contains(#"delete(prefix "c/""#))
    #expect("\(KeyValue(key: "k", value: String(repeating: "v", count: 9999)))".count < 400)
  }
}
