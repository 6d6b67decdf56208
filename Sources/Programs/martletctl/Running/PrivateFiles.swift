import Glibc
import MartletFiles

/// Reads and writes the files of a client's credentials.
enum PrivateFiles {
  typealias Content = (path: String, text: String, mode: Int)

  static func read(_ path: String) throws(Failure) -> String {
    do {
      return try EditedFile.lenientText(path)
    } catch {
      throw Failure(.inputOutput, "cannot read \(path): \(error)")
    }
  }

  /// The canonical path of an existing file. Any other path is returned unchanged.
  static func realPath(_ path: String) -> String {
    guard let real = realpath(path, nil) else { return path }
    defer { free(real) }
    return String(cString: real)
  }

  /// Writes all files before it replaces any, so that a full disk leaves the old ones intact. Without `commits`, it
  /// only finds out whether they can be written.
  static func write(_ files: [Content], commits: Bool = true) throws(Failure) {
    guard !files.contains(where: { $0.path == "-" }) else {
      throw Failure.badArguments("credentials need a file, and are not printed")
    }
    do throws(FileError) {
      var written: [AtomicFile] = []
      for (path, text, mode) in files {
        try Files.createDirectories(Files.parent(of: path), .ifPossible)
        let file = try AtomicFile.replacing(path, suffix: ".part", permissions: mode)
        let target = Files.followingLinks(path)
        if Files.exists(target) { try? file.temporary.takeOwner(of: target) }
        try file.temporary.write(Array(text.utf8))
        written.append(file)
      }
      for file in written where commits { try file.commit(.ifPossible) }
    } catch {
      throw Failure(.inputOutput, error.description)
    }
  }
}
