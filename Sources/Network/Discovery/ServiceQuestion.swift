/// An SRV record: a host and port that provide a service of a domain (RFC 2782).
package struct ServiceRecord: Hashable, Sendable {
  package var priority: UInt16
  package var weight: UInt16
  package var port: UInt16
  /// The name of the host, without the trailing dot.
  package var target: String

  package init(priority: UInt16, weight: UInt16, port: UInt16, target: String) {
    self.priority = priority
    self.weight = weight
    self.port = port
    self.target = target
  }
}

/// Why a look-up failed. `description` is a message for the operator.
package enum ServiceLookupError: Error, Hashable, CustomStringConvertible {
  case badName(String)
  case noSuchName(String)
  case refused(code: UInt8)
  /// The answer does not fit a datagram.
  case truncated
  case malformed
  case noAnswer(server: String)

  package var description: String {
    switch self {
    case .badName(let name): "\(name.debugDescription) is not a valid domain name"
    case .noSuchName(let name): "no SRV records found for \(name)"
    case .refused(let code): "the name server returned error \(code)"
    case .truncated: "the DNS response is too long for a datagram"
    case .malformed: "the DNS response is malformed"
    case .noAnswer(let server): "the name server \(server) does not respond"
    }
  }
}

/// A DNS query for the SRV or PTR records of a name, and the parser of its response (RFC 1035).
package struct ServiceQuestion {
  package enum RecordType: UInt16 {
    /// Its `ServiceRecord` has only a target.
    case pointer = 12
    case service = 33
  }

  private let type: RecordType
  package let name: String
  package let number: UInt16
  private let labels: [[UInt8]]

  private static let headerBytes = 12
  private static let labelBytesMax = 63
  private static let nameBytesMax = 255
  private static let internetClass: UInt16 = 1
  private static let optionsType: UInt16 = 41
  /// The longest answer that is accepted over UDP, in bytes.
  static let answerBytesMax = 4096
  /// The most compression pointers that are followed in one name, so that a loop of them ends.
  private static let jumpsMax = 32

  /// `number` is the ID of the query, which its answer repeats.
  package init(name: String, number: UInt16, type: RecordType = .service) throws(ServiceLookupError)
  {
    let labels = name.split(separator: ".").map { Array($0.utf8) }
    let length = labels.reduce(1) { $0 + $1.count + 1 }
    guard !labels.isEmpty, length <= Self.nameBytesMax,
      labels.allSatisfy({ $0.count <= Self.labelBytesMax })
    else { throw .badName(name) }
    self.type = type
    self.name = name
    self.number = number
    self.labels = labels
  }

  /// The query as it is sent in a datagram.
  package var datagram: [UInt8] {
    // The ID, the flag "recursion desired", and the counts: one question, no answers, one additional
    // record.
    var bytes: [UInt8] = [UInt8(number >> 8), UInt8(number & 0xff), 1, 0, 0, 1, 0, 0, 0, 0, 0, 1]
    for label in labels {
      bytes.append(UInt8(label.count))
      bytes += label
    }
    bytes.append(0)
    for value in [type.rawValue, Self.internetClass] {
      bytes += [UInt8(value >> 8), UInt8(value & 0xff)]
    }
    // The additional record announces how long an answer may be. Without it servers truncate answers at
    // 512 bytes (RFC 6891).
    bytes.append(0)
    for value in [Self.optionsType, UInt16(Self.answerBytesMax), 0, 0, 0] {
      bytes += [UInt8(value >> 8), UInt8(value & 0xff)]
    }
    return bytes
  }

  /// Reads an answer. Returns nil when it belongs to another query.
  package func records(in answer: [UInt8]) throws(ServiceLookupError) -> [ServiceRecord]? {
    var offset = 0
    func number(at offset: Int) throws(ServiceLookupError) -> UInt16 {
      guard offset >= 0, offset + 2 <= answer.count else { throw .malformed }
      return UInt16(answer[offset]) << 8 | UInt16(answer[offset + 1])
    }
    guard answer.count >= Self.headerBytes else { throw .malformed }
    let flags = try number(at: 2)
    guard try number(at: 0) == self.number, flags & 0x8000 != 0 else { return nil }
    if flags & 0x0200 != 0 { throw .truncated }
    switch flags & 0xf {
    case 0: break
    case 3: throw .noSuchName(name)
    default: throw .refused(code: UInt8(flags & 0xf))
    }
    let questions = try number(at: 4)
    let answers = try number(at: 6)
    offset = Self.headerBytes
    for _ in 0..<questions {
      _ = try Self.name(in: answer, at: &offset)
      offset += 4
    }
    var records: [ServiceRecord] = []
    for _ in 0..<answers {
      _ = try Self.name(in: answer, at: &offset)
      let isWanted: Bool = try number(at: offset) == type.rawValue
      let length = Int(try number(at: offset + 8))
      offset += 10
      let end = offset + length
      guard end <= answer.count else { throw .malformed }
      if isWanted, type == .pointer {
        let target: String = try Self.name(in: answer, at: &offset)
        records.append(ServiceRecord(priority: 0, weight: 0, port: 0, target: target))
      } else if isWanted {
        guard length > 6 else { throw .malformed }
        var target = offset + 6
        records.append(
          ServiceRecord(
            priority: try number(at: offset),
            weight: try number(at: offset + 2),
            port: try number(at: offset + 4),
            target: try Self.name(in: answer, at: &target)
          )
        )
      }
      offset = end
    }
    guard !records.isEmpty else { throw .noSuchName(name) }
    return records
  }

  /// Reads the name at `offset`, and moves `offset` to the first byte after it.
  private static func name(
    in bytes: [UInt8],
    at offset: inout Int
  ) throws(ServiceLookupError) -> String {
    var labels: [String] = []
    var position = offset
    var end: Int?
    var jumps = 0
    var length = 0
    while true {
      guard position < bytes.count else { throw .malformed }
      let count = Int(bytes[position])
      position += 1
      if count == 0 { break }
      if count & 0xc0 == 0xc0 {
        guard position < bytes.count, jumps < jumpsMax else { throw .malformed }
        if end == nil { end = position + 1 }
        position = (count & 0x3f) << 8 | Int(bytes[position])
        jumps += 1
        continue
      }
      length += count + 1
      guard count <= labelBytesMax, position + count <= bytes.count, length <= nameBytesMax
      else { throw .malformed }
      labels.append(String(decoding: bytes[position..<position + count], as: UTF8.self))
      position += count
    }
    offset = end ?? position
    return labels.joined(separator: ".")
  }
}
