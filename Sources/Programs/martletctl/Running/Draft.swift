import FoundationEssentials
import Glibc
import MartletFiles
import MartletKeyTools

/// A file with a text that the user edits, in a directory that no other user can read.
struct Draft {
  let path: String
  private let directory: String

  /// `key` gives the file its name, by which editors know what kind of text it is.
  init(of content: [UInt8], named key: [UInt8]) throws {
    do {
      directory = try TemporarySpace().createDirectory(prefix: "martletctl-")
    } catch {
      throw Failure(.inputOutput, error.description)
    }
    path = "\(directory)/\(Self.fileName(of: key))"
    try Failure.wrapping(OpenFile(creating: path).write(content))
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
    let limit = KeyEntry.valueBytesMax
    let content = try Failure.wrapping(OpenFile(reading: path).read(bytesMax: limit + 1))
    guard content.count <= limit else {
      throw Failure(.invalidInput, "\(path) is longer than \(limit) bytes")
    }
    return content
  }

  /// Deletes the directory, including any backup files that the editor left in it.
  func remove() { Files.removeTree(directory) }
}

extension Failure: FileErrorWrapper {
  init(_ error: FileError) {
    self.init(.inputOutput, "\(error.operation) \(error.path): \(SystemError.text(error.code))")
  }
}
