/// Why a command line is invalid.
package struct FlagError: Error, Hashable, CustomStringConvertible {
  package let description: String
  /// The name of the flag, if the error is that there is none of that name.
  package let unknownName: String?
  /// For an unknown flag, the name of the flag that was probably meant.
  package let suggestion: String?

  package init(_ description: String, unknownName: String? = nil, suggestion: String? = nil) {
    self.unknownName = unknownName
    self.description = description
    self.suggestion = suggestion
  }
}

/// Splits a command line into flags and arguments. The error messages are etcd's.
package struct FlagParser: Sendable {
  /// In both, a value follows `=` or is the next word, a bool takes a value only after `=`, and `--` ends
  /// the flags.
  package enum Syntax: Sendable {
    /// Go's `flag` package: a name has one dash or two, and flags end at the first argument. Values are
    /// not checked while they are parsed; see `check`.
    case go
    /// The pflag package: a name has two dashes, letters have one and can be combined, and flags may
    /// follow arguments. Values are checked at once.
    case pflag
  }

  package struct Parsed: Sendable {
    package var values: FlagValues
    package var arguments: [String] = []
    /// The number of arguments before `--`; nil when there was no `--`.
    package var countBeforeDash: Int?
  }

  let syntax: Syntax
  let flags: [Flag]
  /// Quotes an invalid value for an error message.
  let quote: @Sendable (String) -> String

  package init(
    _ syntax: Syntax,
    flags: [Flag],
    quote: @escaping @Sendable (String) -> String = { "\"\($0)\"" }
  ) {
    self.syntax = syntax
    self.flags = flags
    self.quote = quote
  }

  /// Parses `words`, which include neither the program's nor the command's name.
  package func parse(_ words: [String]) throws(FlagError) -> Parsed {
    var parsed = Parsed(values: FlagValues(flags))
    var rest = words[...]
    while let word = rest.popFirst() {
      if word == "--" {
        parsed.countBeforeDash = parsed.arguments.count
        break
      } else if !word.hasPrefix("-") || word == "-" {
        parsed.arguments.append(word)
        if syntax == .go { break }
        try rejectTypographicDash(word)
      } else if syntax == .go || word.hasPrefix("--") {
        try takeName(word, &rest, &parsed.values)
      } else {
        try takeLetters(word, &rest, &parsed.values)
      }
    }
    parsed.arguments += rest
    return parsed
  }

  /// The index of the first word from `start` on that is neither a flag nor the value of one: the name
  /// of a subcommand.
  package func indexOfCommand(in words: [String], from start: Int = 0) -> Int? {
    var index = start
    while index < words.count {
      let word = words[index]
      switch syntax {
      case .go where word == "--" || !word.hasPrefix("-"): return index
      case .pflag where word == "--": return nil
      case .pflag where word == "-" || !(word.isEmpty || word.hasPrefix("-")): return index
      default: index += takesNextWord(word) ? 2 : 1
      }
    }
    return nil
  }

  private func takesNextWord(_ word: String) -> Bool {
    guard !word.contains("=") else { return false }
    if syntax == .go { return (flag(word.drop { $0 == "-" })?.kind ?? .bool) != .bool }
    // A subcommand's own flags are not known yet, and are assumed to take a value.
    if word.hasPrefix("--") { return flag(word.dropFirst(2))?.kind != .bool }
    return word.count == 2 && flag(letter: word.dropFirst())?.kind != .bool
  }

  private func flag(_ name: Substring) -> Flag? {
    flags.first { $0.name == name } ?? (syntax == .go ? flag(letter: name) : nil)
  }

  private func flag(letter: Substring) -> Flag? {
    flags.first { letter.count == 1 && $0.short == letter.first }
  }

  private func takeName(
    _ word: String,
    _ rest: inout ArraySlice<String>,
    _ values: inout FlagValues
  ) throws(FlagError) {
    let body = word.dropFirst(word.hasPrefix("--") ? 2 : 1)
    let name = body.prefix { $0 != "=" }
    if syntax == .go, name.isEmpty || name.hasPrefix("-") {
      throw FlagError("bad flag syntax: \(word)")
    }
    if syntax == .pflag, name == "help" { return values.set("help", "true") }
    guard let flag = flag(name) else {
      let nearest = NearestName.find(String(name), among: flags.map(\.name))
      throw FlagError("unknown flag: --\(name)", unknownName: String(name), suggestion: nearest)
    }
    let attached = body.count > name.count ? body.dropFirst(name.count + 1) : nil
    try take(flag, attached, &rest, &values, label: "--\(name)")
  }

  private func takeLetters(
    _ word: String,
    _ rest: inout ArraySlice<String>,
    _ values: inout FlagValues
  ) throws(FlagError) {
    var letters = word.dropFirst()
    while let letter = letters.popFirst() {
      if letter == "h" {
        values.set("help", "true")
        continue
      }
      let label = "'\(letter)' in \(word)"
      guard let flag = flags.first(where: { $0.short == letter }) else {
        throw FlagError("unknown shorthand flag: \(label)")
      }
      if letters.first == "=" || (flag.kind != .bool && !letters.isEmpty) {
        let attached = letters.dropFirst(letters.first == "=" ? 1 : 0)
        return try take(flag, attached, &rest, &values, label: label)
      }
      try take(flag, nil, &rest, &values, label: label)
    }
  }

  /// Sets a flag to the value that is attached to its name, or else to the next word.
  private func take(
    _ flag: Flag,
    _ attached: Substring?,
    _ rest: inout ArraySlice<String>,
    _ values: inout FlagValues,
    label: String
  ) throws(FlagError) {
    guard let text = attached.map(String.init) ?? (flag.kind == .bool ? "true" : rest.popFirst())
    else { throw FlagError("flag needs an argument: \(label)") }
    if syntax == .pflag { try check(text, for: flag) }
    values.set(flag.name, text)
  }

  /// Throws when an argument would be a flag if it began with a hyphen instead of a typographic dash.
  private func rejectTypographicDash(_ word: String) throws(FlagError) {
    guard let name = TypographicMark.flagName(word),
      let objection = TypographicMark.objection(to: word),
      (flag(name[...]) ?? flag(letter: name[...])) != nil
    else { return }
    throw FlagError("bad flag syntax: \(word): \(objection)")
  }
}

extension FlagParser {
  /// Throws when `text` is not a valid value of the flag.
  func check(_ text: String, for flag: Flag) throws(FlagError) {
    guard let objection = objection(to: text, for: flag) else { return }
    let letter = syntax == .pflag ? flag.short.map { "-\($0), " } : nil
    let label = "\(letter ?? "")--\(flag.name)"
    throw FlagError("invalid argument \(quote(text)) for \"\(label)\" flag: \(objection)")
  }

  /// Go's error message when `text` is not a valid value of the flag; nil when it is.
  ///
  /// The syntaxes differ as the released programs do: only `go` accepts underscores in integers, and
  /// only `pflag` has separate messages for a missing unit and for an overflow.
  package func objection(to text: String, for flag: Flag) -> String? {
    switch flag.kind {
    case .string, .list: return nil
    case .bool:
      return GoValue.bool(text) == nil
        ? "strconv.ParseBool: parsing \(quote(text)): invalid syntax" : nil
    case .duration:
      guard GoDuration.parse(text) == nil else { return nil }
      let isNumber = !text.isEmpty && text.utf8.allSatisfy { (0x30...0x39).contains($0) }
      let problem = isNumber && syntax == .pflag ? "missing unit in" : "invalid"
      return "time: \(problem) duration \(quote(text))"
    case .integer:
      let value = GoValue.integer(text)
      let isNumber = syntax == .go ? value != nil : GoValue.isInteger(text) && !text.contains("_")
      if isNumber, let value, flag.range.contains(value) { return nil }
      let problem = isNumber ? "value out of range" : "invalid syntax"
      return "strconv.ParseInt: parsing \(quote(text)): \(problem)"
    }
  }
}
