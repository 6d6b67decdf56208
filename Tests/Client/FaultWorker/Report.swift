import Foundation

/// Seconds on the monotonic clock that all processes share.
func now() -> Double { Double(DispatchTime.now().uptimeNanoseconds) / 1e9 }

/// Writes one line with the time and the fields, separated by tabs.
func report(_ fields: any Sendable...) {
  var line: String = now().description
  for field in fields { line += "\t\(field)" }
  FileHandle.standardOutput.write(Data((line + "\n").utf8))
}
