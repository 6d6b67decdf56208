import Glibc
import MartletFiles

/// A file in `TMPDIR` that has no name, so that other users cannot open it and it never outlives the process.
package final class TemporaryFile: Sendable {
  package let descriptor: Int32

  package init() throws(InputError) {
    descriptor = try Self.create()
  }

  /// A file that an earlier run has left.
  init(reading path: String) throws(InputError) {
    let file: Int32 = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw InputError(.inputOutput, failed: "cannot read \(path)") }
    descriptor = file
  }

  deinit {
    close(descriptor)
  }

  /// Returns the descriptor of a new file, which the caller closes.
  static func create() throws(InputError) -> Int32 {
    var template = Array("\(TemporarySpace().path)/martletctl-XXXXXX".utf8CString)
    let file = mkstemp(&template)
    guard file >= 0 else { throw failure(code: errno) }
    unlink(template)
    return file
  }

  static func write(_ bytes: [UInt8], to file: Int32) throws(InputError) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
      if count > 0 {
        rest = rest.dropFirst(count)
      } else if errno != EINTR {
        throw failure(code: errno)
      }
    }
  }

  private static func failure(code: Int32) -> InputError {
    InputError(.inputOutput, TemporarySpace().failure(code: code).description)
  }

  /// Reads `count` bytes, or fewer at the end of the file.
  package func read(_ count: Int, at offset: Int) throws(InputError) -> [UInt8] {
    let size = lseek(descriptor, 0, SEEK_END)
    guard size >= 0 else { throw InputError(.inputOutput, failed: "cannot read a temporary file") }
    var bytes = [UInt8](repeating: 0, count: max(0, min(count, size - offset)))
    var done = 0
    while done < bytes.count {
      let got = bytes[done...].withUnsafeMutableBytes {
        pread(descriptor, $0.baseAddress, $0.count, offset + done)
      }
      if got > 0 {
        done += got
      } else if got == 0 || errno != EINTR {
        throw InputError(.inputOutput, failed: "cannot read a temporary file")
      }
    }
    return bytes
  }
}
