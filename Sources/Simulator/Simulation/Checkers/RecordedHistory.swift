import MartletBase
import MartletProto

/// A history that clients of real members recorded.
///
/// Each line is one operation and has six words, separated by single spaces: the kind (`put`,
/// `delete`, `txn` or `range`), the times at which it was requested and at which its end was seen
/// (nanoseconds of one clock), the store's revision directly after it, the request, and the
/// response (both protobuf in hex). A value that was not observed is `-`. A request without a
/// response has neither end nor response; it has a revision if its effect was seen later, for
/// example by a watch.
///
/// Only requests that the model supports are allowed: no limits, sorting, filters, old revisions,
/// serializable reads, leases or nested txns, and values may be compared only for equality.
package struct RecordedHistory {
  /// An error in a line.
  package struct LineFault: Error, CustomStringConvertible {
    package var line: Int
    package var reason: String

    package var description: String { "line \(line): \(reason)" }
  }

  private struct WordFault: Error {
    var reason: String
  }

  private var operations: [TimedOperation<KeyValueOperation>] = []
  private var lines: [Substring] = []

  package var count: Int { operations.count }

  /// Reads a history. Throws the fault of the first invalid line.
  package init(_ text: String) throws(LineFault) {
    for (number, line) in text.split(separator: "\n", omittingEmptySubsequences: false).enumerated()
    where !line.isEmpty {
      do throws(WordFault) {
        operations.append(try Self.operation(line))
      } catch {
        throw LineFault(line: number + 1, reason: error.reason)
      }
      lines.append(line)
    }
  }

  /// Searches for a linearizable order. `stuckLine` is the line of the operation that could not be placed, if
  /// there is one.
  package func check(stepsMax: Int) -> (outcome: LinearizabilityOutcome, stuckLine: String?) {
    let outcome = LinearizabilityChecker.check(operations, KeyValueModel(), stepsMax: stepsMax)
    guard case .violated(_, let stuck?) = outcome else { return (outcome, nil) }
    return (outcome, String(lines[stuck]))
  }

  // MARK: Lines

  private static let wordCount = 6

  private static func operation(
    _ line: Substring
  ) throws(WordFault) -> TimedOperation<KeyValueOperation> {
    let words = line.split(separator: " ", omittingEmptySubsequences: false)
    guard words.count == wordCount else {
      throw WordFault(reason: "expected \(wordCount) fields, found \(words.count)")
    }
    guard let call = UInt64(words[1]) else { throw WordFault(reason: "invalid time: \(words[1])") }
    let end = try number(words[2]) { UInt64($0) } ?? .max
    guard call <= end else { throw WordFault(reason: "the end time is before the start time") }
    let response = try words[5] == "-" ? nil : bytes(words[5])
    guard (response == nil) == (end == .max) else {
      throw WordFault(reason: "end time and response must be given together")
    }
    var operation = KeyValueOperation(
      request: try request(words[0], try bytes(words[4])),
      revision: try number(words[3]) { Int64($0) }
    )
    if let response {
      let seen = try outcome(words[0], response)
      guard operation.revision == seen.revision else {
        throw WordFault(reason: "the response has another revision: \(seen.revision)")
      }
      operation.outcome = .message(seen.bytes)
    }
    return TimedOperation(operation, call: call, end: end)
  }

  private static func number<Number>(
    _ word: Substring,
    _ read: (Substring) -> Number?
  ) throws(WordFault) -> Number? {
    if word == "-" { return nil }
    guard let number = read(word) else { throw WordFault(reason: "invalid number: \(word)") }
    return number
  }

  private static func bytes(_ word: Substring) throws(WordFault) -> [UInt8] {
    guard let bytes = Hex.decode(word) else {
      throw WordFault(reason: "invalid hexadecimal bytes: \(word.prefix(40))")
    }
    return bytes
  }

  // MARK: Requests

  private static func request(
    _ kind: Substring,
    _ bytes: [UInt8]
  ) throws(WordFault) -> KeyValueOperation.Request {
    do throws(DecodeError) {
      switch kind {
      case "put":
        let request = try Etcdserverpb.PutRequest(decoding: bytes)
        if isKnown(request) { return .put(request) }
      case "delete":
        return .deleteRange(try Etcdserverpb.DeleteRangeRequest(decoding: bytes))
      case "txn":
        let request = try Etcdserverpb.TxnRequest(decoding: bytes)
        if isKnown(request) { return .txn(request) }
      case "range":
        let request = try Etcdserverpb.RangeRequest(decoding: bytes)
        if isKnown(request) { return .range(request) }
      default:
        throw DecodeError.malformed
      }
    } catch {
      throw WordFault(reason: "invalid \(kind) request: \(error)")
    }
    throw WordFault(reason: "the model does not support this \(kind) request")
  }

  private static func isKnown(_ request: Etcdserverpb.PutRequest) -> Bool {
    !request.ignoreValue && !request.ignoreLease && request.lease == 0
  }

  /// The model supports a range only if it has nothing but bounds.
  private static func isKnown(_ request: Etcdserverpb.RangeRequest) -> Bool {
    var plain = Etcdserverpb.RangeRequest(key: request.key)
    plain.rangeEnd = request.rangeEnd
    return plain.encoded() == request.encoded()
  }

  private static func isKnown(_ request: Etcdserverpb.TxnRequest) -> Bool {
    request.compare.allSatisfy(isKnown)
      && (request.success + request.failure).allSatisfy { operation in
        switch operation.request {
        case .requestPut(let put): isKnown(put)
        case .requestRange(let range): isKnown(range)
        case .requestDeleteRange: true
        case .requestTxn, nil: false
        }
      }
  }

  private static func isKnown(_ compare: Etcdserverpb.Compare) -> Bool {
    guard compare.rangeEnd.isEmpty else { return false }
    return switch compare.targetUnion {
    case .version, .createRevision, .modRevision: true
    case .value: compare.result == .equal
    default: false
    }
  }

  // MARK: Responses

  /// A response in the form that the model produces, whose header contains only the revision.
  private static func outcome(
    _ kind: Substring,
    _ bytes: [UInt8]
  ) throws(WordFault) -> (bytes: [UInt8], revision: Int64) {
    do throws(DecodeError) {
      let (message, header) =
        switch kind {
        case "put": try Etcdserverpb.PutResponse.bare(bytes, \.header)
        case "delete": try Etcdserverpb.DeleteRangeResponse.bare(bytes, \.header)
        case "txn": try Etcdserverpb.TxnResponse.bare(bytes, \.header)
        default: try Etcdserverpb.RangeResponse.bare(bytes, \.header)
        }
      return (message, header.revision)
    } catch {
      throw WordFault(reason: "invalid \(kind) response: \(error)")
    }
  }
}
