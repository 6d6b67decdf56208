import FoundationEssentials
import Glibc

/// A file with a text that the user edits, in a directory that nobody else can read.
struct Draft {
  let path: String
  private let directory: String

  private static let pieceBytes = 64 << 10

  /// `key` gives the file its name, by which editors know what kind of text it is.
  init(of content: [UInt8], named key: [UInt8]) throws {
    let parent = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
    guard let directory = Self.makeDirectory(in: parent) else {
      throw Failure(.inputOutput, "mkdir in \(parent): \(SystemError.text(errno))")
    }
    self.directory = directory
    path = "\(directory)/\(Self.fileName(of: key))"
    let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else { throw Self.failure("open", path) }
    defer { close(file) }
    var rest = content[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
      if count > 0 {
        rest = rest.dropFirst(count)
      } else if errno != EINTR {
        throw Self.failure("write", path)
      }
    }
  }

  private static func makeDirectory(in parent: String) -> String? {
    var template = Array("\(parent)/martletctl-XXXXXX".utf8CString)
    return template.withUnsafeMutableBufferPointer { buffer in
      buffer.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
    }
  }

  /// The last part of the key, as far as it can be part of a file's name.
  static func fileName(of key: [UInt8]) -> String {
    let part = key.split(separator: UInt8(ascii: "/")).last ?? []
    let name = part.suffix(100).map { byte -> Character in
      let character = Character(Unicode.Scalar(byte))
      let isPlain = character.isASCII && (character.isLetter || character.isNumber)
      return isPlain || "._-".contains(character) ? character : "_"
    }
    // A leading dash would be a flag, and a leading dot hides a file.
    return name.first.map { "-.".contains($0) } ?? true ? "value\(String(name))" : String(name)
  }

  /// Opens the editor, waits for its end and returns what the file has then.
  func edited() async throws -> [UInt8] {
    let variables = ProcessInfo.processInfo.environment
    let editor = [variables["VISUAL"], variables["EDITOR"]].compactMap { $0 }.first { !$0.isEmpty }
    // An interrupt from the terminal is for the editor.
    let previous = signal(SIGINT, SIG_IGN)
    defer { signal(SIGINT, previous) }
    // The variable may have arguments too: `code --wait`.
    let words = ["sh", "-c", "\(editor ?? "vi") \"$1\"", "sh", path]
    let end = try await ChildProcess.run(words, environment: [])
    guard let failure = end.failure else { return try content() }
    throw Failure(.error, "the editor failed (\(failure)), so nothing was written")
  }

  func content() throws -> [UInt8] {
    let file = open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw Self.failure("open", path) }
    defer { close(file) }
    var content: [UInt8] = []
    var piece = [UInt8](repeating: 0, count: Self.pieceBytes)
    while true {
      let count = read(file, &piece, piece.count)
      if count == 0 { return content }
      if count > 0 {
        content += piece[..<count]
      } else if errno != EINTR {
        throw Self.failure("read", path)
      }
      guard content.count <= KeyCommands.valueBytesMax else {
        throw Failure(.invalidInput, "\(path) is longer than \(KeyCommands.valueBytesMax) bytes")
      }
    }
  }

  /// Deletes the file, its directory, and what editors leave beside it.
  func remove() {
    if let entries = opendir(directory) {
      while let entry = readdir(entries) {
        let name = withUnsafePointer(to: &entry.pointee.d_name) {
          $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
        }
        if name != "." && name != ".." { unlink("\(directory)/\(name)") }
      }
      closedir(entries)
    }
    rmdir(directory)
  }

  private static func failure(_ what: String, _ path: String) -> Failure {
    Failure(.inputOutput, "\(what) \(path): \(SystemError.text(errno))")
  }
}
