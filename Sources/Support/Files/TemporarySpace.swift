#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The directory in which a tool keeps temporary files. Its errors say how to select another one.
package struct TemporarySpace: Sendable {
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  package let path: String
  private let setting: String

  /// Uses `chosen`, or else `TMPDIR`, or else `fallback`. `setting` is the flag or variable that errors name.
  package init(_ chosen: String? = nil, fallback: String = "/tmp", setting: String = "TMPDIR") {
    let variable: String = getenv("TMPDIR").map { String(cString: $0) } ?? ""
    path = chosen ?? (variable.isEmpty ? fallback : variable)
    self.setting = setting
  }

  /// Creates a private directory whose name begins with `prefix`, and returns its path.
  package func createDirectory(prefix: String) throws(Failure) -> String {
    do {
      return try Files.createTemporaryDirectory(prefix: "\(path)/\(prefix)")
    } catch {
      throw failure(code: error.code)
    }
  }

  /// `code` is the errno of a failed creation or write.
  package func failure(code: Int32) -> Failure {
    let reason = String(cString: strerror(code))
    return Failure(
      description:
        "cannot write temporary files in \(path): \(reason); select another directory with \(setting)"
    )
  }
}
