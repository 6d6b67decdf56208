import Foundation
import MartletBase
import MartletLog
import MartletMVCC
import MartletProto
import Testing

@testable import MartletEtcdFiles

/// Writes logs as etcd does.
struct LogFixture: ~Copyable {
  private(set) var directory: String
  private var segment: [UInt8] = []
  private var name = "0000000000000000-0000000000000000.wal"
  private var checksum: UInt32 = 0

  static let owner = LogMetadata(clusterID: ClusterID(7), memberID: MemberID(5))

  init() throws {
    directory = NSTemporaryDirectory() + "etcd-log-\(UInt64.random(in: 0 ... .max))"
    try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
    begin()
  }

  deinit {
    try? FileManager.default.removeItem(atPath: directory)
  }

  var path: String { "\(directory)/\(name)" }
  /// The length of the present segment.
  var count: Int { segment.count }

  private mutating func begin() {
    append(EtcdLogRecord.Kind.checksum, [])
    append(
      EtcdLogRecord.Kind.metadata,
      Self.message {
        $0.append(field: 1, varint: UInt64(5))
        $0.append(field: 2, varint: UInt64(7))
      }
    )
  }

  static func message(_ fill: (inout ByteWriter) -> Void) -> [UInt8] {
    var writer = ByteWriter()
    fill(&writer)
    return Array(writer.bytes)
  }

  mutating func append(_ kind: UInt64, _ data: [UInt8]) {
    if kind != EtcdLogRecord.Kind.checksum {
      checksum = data.withUnsafeBytes { Checksum.add($0, to: checksum) }
    }
    let sum = checksum
    let record = Self.message { writer in
      writer.append(field: 1, varint: kind)
      writer.append(field: 2, varint: UInt64(sum))
      if !data.isEmpty { data.withUnsafeBytes { writer.append(field: 3, content: $0) } }
    }
    let padding = (8 - record.count % 8) % 8
    var field = UInt64(record.count)
    if padding > 0 { field |= UInt64(0x80 | padding) << 56 }
    segment += withUnsafeBytes(of: field.littleEndian) { Array($0) }
    segment += record + [UInt8](repeating: 0, count: padding)
  }

  mutating func entry(
    _ index: UInt64,
    term: UInt64 = 1,
    type: UInt64 = 0,
    _ data: [UInt8] = [1]
  ) {
    append(
      EtcdLogRecord.Kind.entry,
      Self.message { writer in
        writer.append(field: 1, varint: type)
        writer.append(field: 2, varint: term)
        writer.append(field: 3, varint: index)
        data.withUnsafeBytes { writer.append(field: 4, content: $0) }
      }
    )
  }

  mutating func snapshot(_ index: UInt64, term: UInt64) {
    append(
      EtcdLogRecord.Kind.snapshot,
      Self.message {
        $0.append(field: 1, varint: index)
        $0.append(field: 2, varint: term)
      }
    )
  }

  /// Writes the segment, with space that was allocated ahead.
  func write(spaceBytes: Int = 4096) throws {
    let bytes = segment + [UInt8](repeating: 0, count: spaceBytes)
    try Data(bytes).write(to: URL(filePath: path))
  }

  /// Ends the segment and begins the next one.
  mutating func cut(_ number: UInt64, next index: UInt64) throws {
    try write(spaceBytes: 0)
    func digits(_ number: UInt64) -> String {
      let text = String(number, radix: 16)
      return String(repeating: "0", count: 16 - text.count) + text
    }
    name = "\(digits(number))-\(digits(index)).wal"
    segment = []
    begin()
  }

  /// Changes the bytes of the present segment on the disk.
  func change(_ body: (inout Data) -> Void) throws {
    var data = try Data(contentsOf: URL(filePath: path))
    body(&data)
    try data.write(to: URL(filePath: path))
  }

  /// What the log comes to, and the index of each entry in the order of the file.
  func read(from index: UInt64 = 0) throws -> (fold: EtcdLogFold, indexes: [UInt64]) {
    var fold = EtcdLogFold()
    var indexes: [UInt64] = []
    try EtcdLog(directory: directory)
      .forEachRecord(from: LogIndex(index), phase: "", quiet) { record in
        try fold.take(record)
        if case .entry(let entry) = record { indexes.append(entry.index.rawValue) }
      }
    return (fold, indexes)
  }
}

private func quiet(_ step: ProgressStep) {}
