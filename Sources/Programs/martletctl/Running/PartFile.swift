import MartletFiles

/// An output file that the user has named, with the temporary name and the error messages of `etcdctl snapshot save`.
///
/// A regular file is replaced atomically. A device, a FIFO and the standard output, which `-` names, are written directly.
struct PartFile {
  let path: String
  /// Nil when the path is written directly.
  private let file: AtomicFile?
  /// Nil for the standard output.
  private let output: OpenFile?

  /// Throws `Failure` when the file cannot be created.
  init(_ path: String) throws {
    self.path = path
    if path == "-" || Files.isLink(path, toDescriptor: 1) {
      file = nil
      output = nil
    } else if Files.isSpecial(path) {
      file = nil
      output = try Self.translating(path) { try OpenFile(appending: path) }
    } else {
      let atomic = try Self.translating(path) { try AtomicFile.replacing(path, suffix: ".part") }
      file = atomic
      output = atomic.temporary
    }
  }

  func write(_ bytes: [UInt8]) throws {
    guard let output else { return Streams.write(bytes) }
    try Self.translating(path) { try output.write(bytes) }
  }

  /// Syncs the file and gives it its final name.
  func finish() throws {
    guard let file else { return }
    try Self.translating(path) { try file.commit(.ifPossible) }
  }

  func discard() { file?.discard() }

  /// Leaves a regular file as it is, and returns another one beside it. Anything else is returned unchanged.
  func setAside(suffix: String) throws -> PartFile {
    guard file != nil else { return self }
    discard()
    return try PartFile(path + suffix)
  }

  /// Prints a message where it does not mix with the file's content.
  func confirm(_ message: String) {
    if output == nil { Streams.warn(message) } else { Streams.print(message) }
  }

  private static func translating<Value>(_ path: String, _ body: () throws -> Value) throws -> Value
  {
    do {
      return try body()
    } catch let error as FileError {
      let failed = error.path
      let reason = SystemError.text(error.code)
      let message =
        switch error.operation {
        case .open: "could not open \(failed) (open \(failed): \(reason))"
        case .lock: "another process is writing \(failed)"
        case .rename: "could not rename \(failed) to \(path) (\(reason))"
        case .write: "write \(failed): \(reason)"
        default: "fsync \(failed): \(reason)"
        }
      throw Failure(.interrupted, message)
    }
  }
}
