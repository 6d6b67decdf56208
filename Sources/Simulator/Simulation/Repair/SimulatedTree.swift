import MartletFiles
import MartletLog
import MartletMemberFiles
import MartletSimulatedDisks

/// The directories of a `SimulatedFileSystem`, which itself knows only paths. A directory exists while it has a file.
struct SimulatedTree: DirectoryTree {
  let files: SimulatedFileSystem

  /// The file that keeps an empty directory in existence.
  private static let placeholder: String = "."

  private func paths(below directory: String) -> [String] {
    files.paths(withPrefix: directory + "/")
  }

  func exists(_ path: String) -> Bool { files.content(path) != nil || !paths(below: path).isEmpty }
  func isTaken(_ path: String) -> Bool { exists(path) }
  func size(of path: String) -> Int? { files.content(path)?.count }
  func read(_ path: String, bytesMax: Int) -> [UInt8]? { files.content(path) }

  func list(_ directory: String) throws(FileError) -> [String] {
    let names: [String] = try files.list(directory).map { String($0.prefix { $0 != "/" }) }
    return Set(names).subtracting([Self.placeholder]).sorted()
  }

  func replace(_ path: String, with bytes: [UInt8]) throws(FileError) {
    let file: SimulatedFileSystem.File = try files.open(path + ".tmp", .create)
    try bytes.withUnsafeBytes { bytes in
      Result { () throws(FileError) in try files.write(file, bytes, at: 0) }
    }.get()
    try files.syncData(file)
    try files.rename(path + ".tmp", to: path)
    try files.syncDirectory(Files.parent(of: path))
  }

  func createDirectories(_ path: String) throws(FileError) {
    guard !exists(path) else { return }
    _ = try files.open("\(path)/\(Self.placeholder)", .create)
    try files.syncDirectory(Files.parent(of: path))
  }

  func move(_ source: String, to target: String) throws(FileError) {
    try files.rename(source, to: target)
  }

  func remove(_ path: String) throws(FileError) { try files.remove(path) }

  func removeDirectory(_ path: String) throws(FileError) {
    for file in paths(below: path) { try files.remove(file) }
  }

  func syncDirectory(_ path: String) throws(FileError) { try files.syncDirectory(path) }
}
