import Glibc
import MartletFiles
import MartletObjectStore

/// Writes a new object to a local file, and sends it to the destination when it is finished. One object at a time.
struct SpoolingStore: ObjectStore {
  let destination: any ObjectStore
  /// The file is unlinked at once, so that a crash leaves nothing behind.
  let path: String

  private final class Upload: ObjectUpload {
    private let file: OpenFile
    private let begin: () throws -> any ObjectUpload

    private static let pieceBytes = 1 << 20

    init(path: String, begin: @escaping () throws -> any ObjectUpload) throws {
      file = try OpenFile(path, flags: O_RDWR | O_CREAT | O_TRUNC)
      self.begin = begin
      try Files.remove(path)
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws { try file.write(bytes) }

    func finish() throws {
      let upload = try begin()
      for offset in stride(from: 0, to: try file.size(), by: Self.pieceBytes) {
        try file.read(bytesMax: Self.pieceBytes, at: offset).withUnsafeBytes {
          try upload.write($0)
        }
      }
      try upload.finish()
    }
  }

  func create(_ name: String) throws -> any ObjectUpload {
    try Upload(path: path) { try destination.create(name) }
  }

  var url: String { destination.url }
  func folders() throws -> [String] { try destination.folders() }
  func delete(_ names: [String]) throws { try destination.delete(names) }
  func cancel() { destination.cancel() }

  func list(_ folder: String, after start: String?, _ visit: (StoredObject) throws -> Bool) throws {
    try destination.list(folder, after: start, visit)
  }

  func read(_ name: String, _ consume: (UnsafeRawBufferPointer) throws -> Void) throws {
    try destination.read(name, consume)
  }

  func removeAbandonedUploads(_ folder: String, olderThan age: Duration) throws {
    try destination.removeAbandonedUploads(folder, olderThan: age)
  }
}
