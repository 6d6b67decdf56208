/// The flag that names the user whom a command concerns. It may be written as `--user`, which is also the global flag for
/// the login.
enum SubjectUser {
  static let flag = "for-user"

  /// Renames the first `--user` without a password, unless one of `others` names the subject.
  static func mark(_ words: [String], unless others: [String]) -> [String] {
    let names = words.map { $0.prefix { $0 != "=" } }
    guard !(others + [flag]).contains(where: { names.contains("--\($0)") }) else { return words }
    var words = words
    for position in words.indices where names[position] == "--user" {
      let suffix = words[position].dropFirst(names[position].count)
      let value = suffix.isEmpty ? words.dropFirst(position + 1).first ?? "" : String(suffix)
      if value.contains(":") { continue }
      words[position] = "--\(flag)\(suffix)"
      break
    }
    return words
  }
}
