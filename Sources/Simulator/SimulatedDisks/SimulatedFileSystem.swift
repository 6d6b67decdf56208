import Glibc
import MartletBase
package import MartletFiles
package import MartletLog
import Synchronization

/// A simulated disk in memory that loses what was not synced, tears writes and fails on demand. Its behaviour
/// depends only on the seed and the order of the calls.
///
/// All references to an object share one disk; `copy()` makes another.
package final class SimulatedFileSystem: FileSystem {
  /// An open file. It is invalid after `crash()` or `restart()`: operations on it then throw EBADF.
  package struct File: Sendable {
    let inode: Int
    let path: String
    let generation: Int
    let isLock: Bool
  }

  private let disk: Mutex<SimulatedDisk>

  package convenience init(seed: UInt64) {
    self.init(SimulatedDisk(seed: seed))
  }

  private init(_ disk: SimulatedDisk) {
    self.disk = Mutex(disk)
  }

  // Controls for tests

  /// Another disk with the same content, both synced and unsynced.
  package func copy() -> SimulatedFileSystem {
    SimulatedFileSystem(disk.withLock { $0 })
  }

  /// Simulates a power failure. Synced data remains, and any part of the unsynced data. Open files become
  /// invalid, and locks and configured faults are removed.
  package func crash() {
    disk.withLock { $0.crash() }
  }

  /// Simulates a kill of the process. The system keeps all that was written; otherwise the effects are
  /// those of `crash()`.
  package func restart() {
    disk.withLock { $0.restart() }
  }

  /// Makes `operation` fail once with `code`, after `skip` calls that succeed. Any part of a failed write or
  /// sync may take effect.
  package func fail(_ operation: FileOperation, skip: Int = 0, code: Int32 = EIO) {
    disk.withLock { $0.faults.append(.init(operation: operation, skip: skip, code: code)) }
  }

  /// Makes all operations fail from the one with this number on (see `operationCount`).
  package func stop(atOperation number: Int?) {
    disk.withLock { $0.stopAt = number }
  }

  /// How many operations have been called.
  package var operationCount: Int { disk.withLock { $0.operationCount } }

  /// Makes calls of `operation` hang until `resume()`.
  package func hang(_ operation: FileOperation) {
    disk.withLock { _ = $0.held.insert(operation) }
  }

  /// Lets all hanging calls continue.
  package func resume() {
    disk.withLock { disk in
      disk.held.removeAll()
      disk.hangingCount = 0
      disk.resumeCount += 1
    }
  }

  /// How many calls are hanging.
  package var hangingCount: Int { disk.withLock { $0.hangingCount } }

  /// Limits the total size of all files; nil for no limit.
  package func limit(bytes: Int?) {
    disk.withLock { $0.bytesMax = bytes }
  }

  /// The total size of all files, in bytes.
  package var usedBytes: Int { disk.withLock { $0.usedBytes } }

  /// Flips a bit (0 to 7) of a byte. Like all damage, it takes effect in memory and on the disk.
  package func flip(bit: Int, of path: String, at offset: Int) {
    damage(path) { if offset < $0.count { $0[offset] ^= 1 << UInt8(bit) } }
  }

  /// Replaces bytes of a file, as far as the file extends: with zeros, say, or with another page.
  package func overwrite(_ path: String, at offset: Int, with bytes: [UInt8]) {
    damage(path) { content in
      let count = min(bytes.count, content.count - offset)
      if count > 0 { content.replaceSubrange(offset..<offset + count, with: bytes[..<count]) }
    }
  }

  /// Shortens a file to `count` bytes.
  package func truncate(_ path: String, to count: Int) {
    damage(path) { $0.removeLast(max(0, $0.count - count)) }
  }

  /// Removes a file durably. Unlike `remove`, it is not an operation that counts or can fail.
  package func destroy(_ path: String) {
    disk.withLock { disk in
      if disk.remove(path) { disk.syncNames() }
    }
  }

  private func damage(_ path: String, _ change: (inout [UInt8]) -> Void) {
    disk.withLock { disk in
      guard let number = disk.names[path] else { return }
      _ = disk.withInode(number) { inode, _ in inode.damage(change) }
    }
  }

  /// A file's content as a process sees it; nil if there is none.
  package func content(_ path: String) -> [UInt8]? {
    disk.withLock { disk in disk.names[path].flatMap { disk.inodes[$0]?.current } }
  }

  /// The paths that a process sees, sorted. Unlike `list`, it is not an operation that counts or can fail.
  package func paths(withPrefix prefix: String) -> [String] {
    disk.withLock { $0.names.keys.filter { $0.hasPrefix(prefix) }.sorted() }
  }

  /// Creates or replaces a file, which is durable at once. It has a new `identity`, like a copy.
  package func setContent(_ path: String, _ bytes: [UInt8]) {
    disk.withLock { disk in
      _ = disk.create(path, SimulatedInode(durable: bytes))
      disk.syncNames()
    }
  }

  // FileSystem

  package func createDirectory(_ path: String) throws(FileError) {
    try run(.createDirectory, path) { disk in
      disk.directories.insert(path)
      return .success(())
    }
  }

  package func list(_ directory: String) throws(FileError) -> [String] {
    try run(.list, directory) { disk in
      let prefix = directory + "/"
      let names = disk.names.keys.filter { $0.hasPrefix(prefix) }
      guard disk.directories.contains(directory) || !names.isEmpty else {
        return .failure(ENOENT)
      }
      return .success(names.map { String($0.dropFirst(prefix.count)) }.sorted())
    }
  }

  package func open(_ path: String, _ mode: FileMode) throws(FileError) -> File {
    try run(.open, path) { disk in
      let inode: Int
      if mode == .create {
        inode = disk.create(path)
      } else if let found = disk.names[path] {
        inode = found
      } else {
        return .failure(ENOENT)
      }
      return .success(
        File(inode: inode, path: path, generation: disk.generation, isLock: false)
      )
    }
  }

  package func close(_ file: File) {
    disk.withLock { disk in
      guard file.isLock, file.generation == disk.generation else { return }
      disk.locked.remove(file.path)
    }
  }

  package func size(_ file: File) throws(FileError) -> Int {
    try run(.size, file) { $0.current.count }
  }

  package func read(
    _ file: File,
    into target: UnsafeMutableRawBufferPointer,
    at offset: Int
  ) throws(FileError) -> Int {
    try run(.read, file) { inode in
      let count = max(0, min(target.count, inode.current.count - offset))
      if count > 0 {
        inode.current[offset..<offset + count].withUnsafeBytes { target.copyMemory(from: $0) }
      }
      return count
    }
  }

  package func readFromDisk(
    _ file: File,
    into target: UnsafeMutableRawBufferPointer,
    at offset: Int
  ) throws(FileError) -> Int {
    try read(file, into: target, at: offset)
  }

  package func write(
    _ file: File,
    _ bytes: UnsafeRawBufferPointer,
    at offset: Int
  ) throws(FileError) {
    let bytes = Array(bytes)
    try run(.write, file, growingTo: offset + bytes.count) { inode in
      bytes.withUnsafeBytes { inode.write($0, at: offset) }
    } failing: { inode, random in
      let count = Int.random(in: 0...bytes.count, using: &random)
      bytes[..<count].withUnsafeBytes { inode.write($0, at: offset) }
    }
  }

  package func preallocate(_ file: File, bytes: Int) throws(FileError) {
    try run(.preallocate, file, growingTo: bytes) { $0.grow(to: bytes) }
  }

  package func syncData(_ file: File) throws(FileError) {
    try run(.syncData, file) { inode in
      inode.sync()
    } failing: { inode, random in
      inode.failSync(&random)
    }
  }

  package func syncDirectory(_ path: String) throws(FileError) {
    try run(.syncDirectory, path) { disk in
      disk.syncNames()
      return .success(())
    }
  }

  package func rename(_ source: String, to target: String) throws(FileError) {
    try run(.rename, source) { disk in
      disk.rename(source, to: target) ? .success(()) : .failure(ENOENT)
    }
  }

  package func remove(_ path: String) throws(FileError) {
    try run(.remove, path) { disk in disk.remove(path) ? .success(()) : .failure(ENOENT) }
  }

  package func lock(_ path: String) throws(FileError) -> File {
    try run(.lock, path) { disk in
      guard disk.locked.insert(path).inserted else { return .failure(EWOULDBLOCK) }
      let inode = disk.names[path] ?? disk.create(path)
      return .success(
        File(inode: inode, path: path, generation: disk.generation, isLock: true)
      )
    }
  }

  package func salt() -> UInt64 {
    disk.withLock { $0.random.next() }
  }

  package var isDurable: Bool { true }

  package func bootID() -> UInt64? { disk.withLock { $0.bootID } }

  package func identity(_ file: File) -> UInt64 { UInt64(file.inode) }
}

extension SimulatedFileSystem {
  private enum Outcome<Value: Sendable>: Sendable {
    case success(Value)
    case failure(Int32)
    case hang(resumeCount: Int)
  }

  /// Counts the operation and runs `body` on the disk, unless the operation has been made to hang or fail.
  private func run<Value: Sendable>(
    _ operation: FileOperation,
    _ path: String,
    _ body: (inout SimulatedDisk) -> Outcome<Value>,
    failing: (inout SimulatedDisk) -> Void = { _ in }
  ) throws(FileError) -> Value {
    while true {
      let outcome = disk.withLock { disk -> Outcome<Value> in
        if disk.held.contains(operation) {
          disk.hangingCount += 1
          return .hang(resumeCount: disk.resumeCount)
        }
        disk.operationCount += 1
        var code: Int32?
        if let stopAt = disk.stopAt, disk.operationCount >= stopAt { code = EIO }
        if let at = disk.faults.firstIndex(where: { $0.operation == operation }) {
          if disk.faults[at].skip == 0 {
            code = disk.faults.remove(at: at).code
          } else {
            disk.faults[at].skip -= 1
          }
        }
        guard let code else { return body(&disk) }
        failing(&disk)
        return .failure(code)
      }
      switch outcome {
      case .success(let value): return value
      case .failure(let code):
        throw FileError(operation: operation, path: path, code: code)
      case .hang(let resumeCount):
        while disk.withLock({ $0.resumeCount == resumeCount }) { usleep(1000) }
      }
    }
  }

  /// Runs an operation on an open file. It fails with ENOSPC if growing the file to `size` would exceed the disk's limit.
  private func run<Value: Sendable>(
    _ operation: FileOperation,
    _ file: File,
    growingTo size: Int = 0,
    _ body: (inout SimulatedInode) -> Value,
    failing: (inout SimulatedInode, inout SeededGenerator) -> Void = { _, _ in }
  ) throws(FileError) -> Value {
    try run(operation, file.path) { disk -> Outcome<Value> in
      guard file.generation == disk.generation, let count = disk.inodes[file.inode]?.current.count
      else { return .failure(EBADF) }
      if let bytesMax = disk.bytesMax, size > count, disk.usedBytes + size - count > bytesMax {
        return .failure(ENOSPC)
      }
      return disk.withInode(file.inode) { inode, _ in .success(body(&inode)) } ?? .failure(EBADF)
    } failing: { disk in
      guard file.generation == disk.generation else { return }
      _ = disk.withInode(file.inode) { inode, random in failing(&inode, &random) }
    }
  }
}
