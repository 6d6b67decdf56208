import CMartletSupport

/// The arguments of the process, without the program's name. This works without /proc, too.
package enum ProcessArguments {
  /// The name by which the program was called, without its directory.
  package static var programName: String {
    let path = martlet_argument(0).map { String(cString: $0) } ?? ""
    return path.split(separator: "/").last.map { String($0) } ?? ""
  }

  /// The arguments as text. Bytes that are not valid UTF-8 are replaced.
  package static var texts: [String] { map { String(cString: $0) } }

  /// Calls `read` with each argument, a null-terminated string, and returns the results.
  package static func map<Value>(_ read: (UnsafePointer<CChar>) -> Value) -> [Value] {
    (1..<max(1, martlet_argument_count())).compactMap { martlet_argument($0).map(read) }
  }
}
