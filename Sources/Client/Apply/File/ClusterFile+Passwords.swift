import MartletFiles

extension ClusterFile {
  /// The limit of bcrypt.
  private static let passwordBytesMax: Int = 72

  /// Reads the passwords of the users that have a source. Relative paths begin at `directory`, which is empty or ends in a slash.
  package func passwords(
    directory: String,
    environment: [String: String]
  ) throws(FileProblems) -> [Name: String] {
    var passwords: [Name: String] = [:]
    var problems = FileProblems()
    for (name, user) in users ?? [:] {
      guard let source = user.password else { continue }
      let bytes: [UInt8]
      switch source.value {
      case .variable(let variable):
        guard let value = environment[variable] else {
          problems.add("the variable \(Name(variable)) is not set", line: source.line)
          continue
        }
        bytes = Array(value.utf8)
      case .file(let given):
        let path: String = given.hasPrefix("/") ? given : directory + given
        do throws(EditedFile.Failure) {
          bytes = try EditedFile.value(path)
        } catch {
          problems.add("cannot read \(Name(path)): \(error)", line: source.line)
          continue
        }
        if bytes.last.map(" \t".utf8.contains) == true {
          problems.add(
            "\(Name(path)) ends with a blank; remove it, or use password-env if it is part of the password",
            line: source.line
          )
        }
      }
      if let objection = Self.objection(toPassword: bytes) {
        problems.add("the password of \(name) \(objection)", line: source.line)
      }
      passwords[name] = String(decoding: bytes, as: UTF8.self)
    }
    try problems.throwIfAny()
    return passwords
  }

  private static func objection(toPassword bytes: [UInt8]) -> String? {
    if bytes.isEmpty { return "is empty" }
    if bytes.contains(where: { "\r\n\0".utf8.contains($0) }) {
      return "contains a line break or a zero byte"
    }
    if bytes.count > passwordBytesMax { return "is longer than \(passwordBytesMax) bytes" }
    return String(validating: bytes, as: UTF8.self) == nil ? "is not UTF-8" : nil
  }
}
