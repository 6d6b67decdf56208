import Glibc
import MartletBase
import MartletFiles
import MartletLog
import Testing

/// The log on the operating system's files.
@Suite struct PosixTests {
  /// Runs `body` with a directory of its own, removed afterwards.
  private func withDirectory(_ body: (String) throws -> Void) throws {
    let path = try Files.createTemporaryDirectory(prefix: "/tmp/martlet-log-")
    defer { Files.removeTree(path) }
    try body(path + "/a/log")
  }

  private let configuration = LogConfiguration(
    segmentBytesMax: 256 << 10,
    firstSegmentBytes: 64 << 10,
    readBlockBytes: 8 << 10
  )

  @Test func roundTripWithReleaseAndRecycling() throws {
    try withDirectory { path in
      let files = PosixFileSystem()
      var index: UInt64 = 0
      for round in 1...6 {
        let (log, recovered) = try SegmentedLog.open(
          directory: path,
          files: files,
          configuration: configuration,
          metadata: owner
        )
        #expect(recovered.lastIndex == LogIndex(index) && recovered.isNew == (round == 1))
        for _ in 1...40 {
          let entries = (1...10).map { entry(index + $0, String(repeating: "p", count: 300)) }
          try log.write(entries, hardState(1, 1, index))
          index += 10
          if log.needsPreparation { try log.preparer.prepare() }
        }
        try log.recordSnapshot(
          index: LogIndex(index - 7),
          term: Term(1),
          confState: SharedBytes([9])
        )
        try log.sync()
        log.release(through: LogIndex(index - 7))
        #expect(throws: LogError.locked(file: path + "/LOCK")) {
          _ = try SegmentedLog.open(directory: path, files: files, metadata: nil)
        }
      }
      let (_, recovered) = try SegmentedLog.open(
        directory: path,
        files: files,
        configuration: configuration,
        metadata: nil
      )
      #expect(recovered.entries.count == 7 && recovered.lastIndex == LogIndex(index))
      #expect(recovered.hardState == hardState(1, 1, index - 10))
      #expect(try files.list(path).count < 8)
    }
  }

  @Test(arguments: [true, false])
  func damageOnTheDiskIsFound(isDurable: Bool) throws {
    try withDirectory { path in
      let files = PosixFileSystem(isDurable: isDurable)
      let (log, _) = try SegmentedLog.open(
        directory: path,
        files: files,
        configuration: configuration,
        metadata: owner
      )
      for index in UInt64(1)...3 {
        // The last one gets a segment whose size is not a multiple of the page size.
        try log.write([entry(index, String(repeating: "p", count: 100_001 * Int(index)))])
      }
      #expect(try log.scrubber.scrub { _ in true } > 600_000)
      let last = path + segmentPath(log.segmentCount).dropFirst(directory.count)
      let file = try files.open(last, .readWrite)
      try [UInt8(0)].withUnsafeBytes { try files.write(file, $0, at: 200_000) }
      #expect(
        #expect(throws: LogError.self) { try log.scrubber.scrub { _ in true } }?.isDamage == true
      )
      log.noteShutdown()
      #expect(SegmentedLog.remains(directory: path, files: files).last == position(term: 1, 3))

      let witness = path + witnessPath.dropFirst(directory.count)
      let content = try #require(try Files.read(witness, bytesMax: 1 << 20))
      try OpenFile(creating: path + "/copy").write(content)
      try files.rename(path + "/copy", to: witness)
      #expect(SegmentedLog.remains(directory: path, files: files).last == nil)
    }
  }

  @Test func errorsNameTheFileAndTheReason() throws {
    let files = PosixFileSystem()
    #expect(throws: FileError(operation: .open, path: "/nowhere/x", code: ENOENT)) {
      _ = try files.open("/nowhere/x", .read)
    }
    #expect(throws: LogError.failed(.list, file: "/nowhere", code: ENOENT)) {
      _ = try SegmentedLog.open(directory: "/nowhere", files: files, metadata: nil)
    }
    let error = LogError.failed(.syncData, file: "/x", code: ENOSPC)
    #expect("\(error)" == "log: syncing /x failed: No space left on device (errno 28)")
    #expect(
      "\(LogError.damaged(file: "/x", offset: 4096, .frame))"
        == "log: /x is damaged at offset 4096: "
        + "invalid batch, although later batches show that it was durable"
    )
  }
}
