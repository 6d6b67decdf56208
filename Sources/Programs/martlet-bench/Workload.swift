import MartletBase
import MartletProto

/// The calls of a load: their methods and requests. Each event loop has its own workload.
protocol Workload: SendableMetatype {
  /// The paths of the methods that are called.
  var paths: [String] { get }

  /// Writes the request of a client's next call. Returns the index of its method in `paths`.
  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int

  /// Handles the response to a client's call. Returns false when the client's unit of work continues
  /// with another call. Only complete units are counted.
  mutating func received(client: Int, _ message: UnsafeRawBufferPointer) -> Bool
}

extension Workload {
  mutating func received(client: Int, _ message: UnsafeRawBufferPointer) -> Bool { true }
}

enum Path {
  static let put = "/etcdserverpb.KV/Put"
  static let range = "/etcdserverpb.KV/Range"
  static let txn = "/etcdserverpb.KV/Txn"
}

/// Puts with a random value.
struct PutWorkload: Workload {
  let paths = [Path.put]
  var keys: KeyChooser
  var value: [UInt8]

  init(_ options: KeyOptions, keys: KeyChooser) {
    self.keys = keys
    value = Self.value(options)
  }

  /// Random bytes, which cannot be compressed.
  static func value(_ options: KeyOptions) -> [UInt8] {
    var chooser = KeyChooser(options, loop: 0, loopCount: 1)
    return (0..<options.valSize).map { _ in UInt8(truncatingIfNeeded: chooser.generator.next()) }
  }

  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    writePut(into: &message)
    return 0
  }

  mutating func writePut(into message: inout ByteWriter) {
    keys.withNextKey { message.append(field: 1, content: $0) }
    value.withUnsafeBytes { message.append(field: 2, content: $0) }
  }
}

/// Reads of a single key or of all keys from one on.
struct RangeWorkload: Workload {
  let paths = [Path.range]
  var keys: KeyChooser
  let isSerializable: Bool
  /// Whether all keys from the chosen one on are read.
  let isOpen: Bool
  let limit: Int

  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    keys.withNextKey { message.append(field: 1, content: $0) }
    if isOpen {
      message.append(field: 2, lengthOfContent: 1)
      message.append(byte: 0)
    }
    message.append(field: 3, varint: Int64(limit))
    message.append(field: 7, varint: UInt64(isSerializable ? 1 : 0))
    return 0
  }
}

/// Transactions with several puts.
struct TxnPutWorkload: Workload {
  let paths = [Path.txn]
  var puts: PutWorkload
  let operationsPerTxn: Int

  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    for _ in 0..<operationsPerTxn {
      let start = message.count
      puts.writePut(into: &message)
      message.closeField(2, since: start)
      message.closeField(2, since: start)
    }
    return 0
  }
}

/// Transactions that either read or put one key.
struct TxnMixedWorkload: Workload {
  let paths = [Path.txn]
  var puts: PutWorkload
  /// The average number of reads for each put.
  let readsPerWrite: Double

  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    let start = message.count
    let share = readsPerWrite / (readsPerWrite + 1)
    let isRead = Double(puts.keys.generator.next() >> 11) / Double(1 << 53) < share
    if isRead {
      puts.keys.withNextKey { message.append(field: 1, content: $0) }
      message.closeField(1, since: start)
    } else {
      puts.writePut(into: &message)
      message.closeField(2, since: start)
    }
    message.closeField(2, since: start)
    return 0
  }
}

/// Software transactional memory: reads a key and writes it if it has not changed in the meantime. If
/// it has, the unit of work starts again.
struct STMWorkload: Workload {
  let paths = [Path.range, Path.txn]
  var keys: KeyChooser
  let value: [UInt8]
  /// The state of each client's unit of work: the key, and after the read also its mod revision (0 when
  /// the key does not exist).
  private var readings: [Int: (key: [UInt8], modRevision: Int64?)] = [:]

  init(_ options: KeyOptions, keys: KeyChooser) {
    self.keys = keys
    value = PutWorkload.value(options)
  }

  mutating func nextRequest(client: Int, into message: inout ByteWriter) -> Int {
    if let reading = readings[client], let revision = reading.modRevision {
      writeTxn(reading.key, revision, into: &message)
      return 1
    }
    let key = readings[client]?.key ?? keys.nextKey()
    readings[client] = (key, nil)
    key.withUnsafeBytes { message.append(field: 1, content: $0) }
    return 0
  }

  /// Writes a transaction that puts the key if its mod revision is still the one that was read.
  private func writeTxn(_ key: [UInt8], _ revision: Int64, into message: inout ByteWriter) {
    let request = Etcdserverpb.TxnRequest(
      compare: [
        Etcdserverpb.Compare(
          result: .equal,
          target: .mod,
          key: key,
          targetUnion: .modRevision(revision)
        )
      ],
      success: [
        Etcdserverpb.RequestOp(
          request: .requestPut(Etcdserverpb.PutRequest(key: key, value: value))
        )
      ]
    )
    request.encode(into: &message)
  }

  mutating func received(client: Int, _ message: UnsafeRawBufferPointer) -> Bool {
    guard let reading = readings[client] else { return true }
    if reading.modRevision == nil {
      let response = try? Etcdserverpb.RangeResponse(decoding: message)
      readings[client]?.modRevision = response?.kvs.first?.modRevision ?? 0
      return false
    }
    let response = try? Etcdserverpb.TxnResponse(decoding: message)
    if response?.succeeded == true {
      readings[client] = nil
      return true
    }
    readings[client]?.modRevision = nil
    return false
  }
}
