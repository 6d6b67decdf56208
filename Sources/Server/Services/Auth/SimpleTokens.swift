import MartletAuth
import MartletThreads
import Synchronization

/// The tokens of `--auth-token simple`: random strings that stand for users, and expire when they
/// have not been used for a while.
///
/// A single-member cluster keeps its tokens locally. In a larger cluster, tokens go through the
/// log, so that every member knows them (`know`). Each member keeps them in memory only, and
/// extends their time when they are used there.
///
/// A token is no longer valid when its time is over, or when users or authentication have changed
/// so that `AuthState.honours` returns false. May be used from any thread.
package final class SimpleTokens: Sendable {
  static let letterCount = 16
  /// The most tokens that a member keeps. When there are more, those that would expire first are
  /// dropped.
  static let tokensMax = 100_000

  /// A parsed token: its letters as two 64-bit numbers, and the number after the dot.
  struct Name: Hashable {
    fileprivate var letters: (high: UInt64, low: UInt64)
    fileprivate var number: UInt64

    static func == (left: Self, right: Self) -> Bool {
      left.letters == right.letters && left.number == right.number
    }

    func hash(into hasher: inout Hasher) {
      hasher.combine(letters.high)
      hasher.combine(letters.low)
      hasher.combine(number)
    }
  }

  private struct Token {
    var user: AuthName
    var credentialRevision: UInt64
    var givenAt: UInt64
    var deadline: MonotonicTime
  }

  private struct Table {
    var tokens: [Name: Token] = [:]
    var lastNumber: UInt64 = 0
    var nextSweep = MonotonicTime(nanoseconds: 0)
  }

  private let table = Mutex(Table())
  private let ttlNanoseconds: UInt64
  private let tokensMax: Int

  init(ttlNanoseconds: UInt64, tokensMax: Int = SimpleTokens.tokensMax) {
    self.ttlNanoseconds = ttlNanoseconds
    self.tokensMax = tokensMax
  }

  var count: Int { table.withLock { $0.tokens.count } }

  /// Issues a token for a user whose password was checked against `state`.
  func assign(_ user: AuthUser, in state: AuthState, now: MonotonicTime = .now) -> String {
    let letters = Self.makeLetters()
    return table.withLock { table in
      table.lastNumber += 1
      let text = "\(letters).\(table.lastNumber)"
      add(text, user, givenAt: state.revision, to: &table, now)
      return text
    }
  }

  /// Adds a token that was issued through the log.
  func know(
    _ text: String,
    of user: AuthUser,
    givenAt revision: UInt64,
    now: MonotonicTime = .now
  ) {
    table.withLock { table in add(text, user, givenAt: revision, to: &table, now) }
  }

  private func add(
    _ text: String,
    _ user: AuthUser,
    givenAt revision: UInt64,
    to table: inout Table,
    _ now: MonotonicTime
  ) {
    guard let name = Array(text.utf8).withUnsafeBytes({ Self.parse($0) }) else { return }
    makeRoom(&table, now)
    table.tokens[name] = Token(
      user: user.name,
      credentialRevision: user.credentialRevision,
      givenAt: revision,
      deadline: now.advanced(byNanoseconds: ttlNanoseconds)
    )
  }

  /// The random part of a token: `letterCount` upper-case and lower-case letters, as in etcd.
  static func makeLetters() -> String {
    var generator = SystemRandomNumberGenerator()
    let letters = (0..<letterCount).map { _ in
      alphabet[Int.random(in: 0..<alphabet.count, using: &generator)]
    }
    return String(decoding: letters, as: UTF8.self)
  }

  private static let alphabet = Array("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".utf8)

  /// The user of a token; nil when the token is not valid. The token's time to live starts again.
  func user(
    of text: UnsafeRawBufferPointer,
    in state: AuthState,
    now: MonotonicTime = .now
  ) -> AuthName? {
    guard let name = Self.parse(text) else { return nil }
    return table.withLock { table in
      guard let index = table.tokens.index(forKey: name) else { return nil }
      let token: Token = table.tokens.values[index]
      let isGood =
        now < token.deadline
        && state.honours(
          token.user,
          credentialRevision: token.credentialRevision,
          givenAt: token.givenAt
        )
      if isGood {
        table.tokens.values[index].deadline = now.advanced(byNanoseconds: ttlNanoseconds)
        return token.user
      }
      table.tokens.remove(at: index)
      return nil
    }
  }

  /// The number after a token's dot. In a cluster of several, this is the index of the log entry
  /// that issued the token.
  static func number(of text: UnsafeRawBufferPointer) -> UInt64? { parse(text)?.number }

  /// Drops expired tokens, from time to time and when the table is full. If the table is still full
  /// then, drops those that would expire first.
  private func makeRoom(_ table: inout Table, _ now: MonotonicTime) {
    let isFull = table.tokens.count >= tokensMax
    guard isFull || now >= table.nextSweep else { return }
    table.nextSweep = now.advanced(byNanoseconds: ttlNanoseconds)
    table.tokens = table.tokens.filter { now < $0.value.deadline }
    guard table.tokens.count >= tokensMax else { return }
    // A tenth at a time, so that a full table is not sorted for every token.
    let oldest = table.tokens.sorted { $0.value.deadline < $1.value.deadline }
    for (name, _) in oldest.prefix(max(1, tokensMax / 10)) { table.tokens[name] = nil }
  }

  /// Parses a token without copying it; nil when it does not have the form of a simple token.
  private static func parse(_ text: UnsafeRawBufferPointer) -> Name? {
    // Twenty digits hold every 64-bit number.
    guard text.count > letterCount + 1, text.count <= letterCount + 21,
      text[letterCount] == UInt8(ascii: ".")
    else { return nil }
    var number: UInt64 = 0
    for digit in text[(letterCount + 1)...] {
      guard digit >= UInt8(ascii: "0"), digit <= UInt8(ascii: "9") else { return nil }
      let (product, overflows) = number.multipliedReportingOverflow(by: 10)
      let (sum, overflowsToo) = product.addingReportingOverflow(UInt64(digit - UInt8(ascii: "0")))
      if overflows || overflowsToo { return nil }
      number = sum
    }
    return Name(
      letters: (
        text.loadUnaligned(fromByteOffset: 0, as: UInt64.self),
        text.loadUnaligned(fromByteOffset: 8, as: UInt64.self)
      ),
      number: number
    )
  }
}
