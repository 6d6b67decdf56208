import MartletFiles

/// An `AtomicFile` with the temporary name and the error messages of `etcdctl snapshot save`.
struct PartFile {
  private let path: String
  private let file: AtomicFile

  /// Throws `Failure` when the file cannot be created.
  init(_ path: String) throws {
    self.path = path
    file = try Self.translating(path) { try AtomicFile(path, suffix: ".part") }
  }

  func write(_ bytes: [UInt8]) throws {
    try Self.translating(path) { try file.temporary.write(bytes) }
  }

  /// Syncs the file and gives it its final name.
  func finish() throws {
    try Self.translating(path) { try file.commit(.ifPossible) }
  }

  func discard() { file.discard() }

  private static func translating<Value>(_ path: String, _ body: () throws -> Value) throws -> Value
  {
    do {
      return try body()
    } catch let error as FileError {
      let (failed, reason) = (error.path, SystemError.text(error.code))
      let message =
        switch error.operation {
        case .open: "could not open \(failed) (open \(failed): \(reason))"
        case .rename: "could not rename \(failed) to \(path) (\(reason))"
        case .write: "write \(failed): \(reason)"
        default: "fsync \(failed): \(reason)"
        }
      throw Failure(.interrupted, message)
    }
  }
}
