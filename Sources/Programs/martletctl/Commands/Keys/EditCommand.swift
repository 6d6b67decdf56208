import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

/// `edit`: opens the value of a key in an editor, and writes it back only if no other client has
/// changed it meanwhile.
enum EditCommand {
  static let all = [
    Command(
      path: ["edit"],
      usage: "<key>",
      summary: "Edit a value in $EDITOR and save it unless the key was modified concurrently",
      flags: [
        Flag(
          "yes",
          short: "y",
          .bool,
          "",
          "Save a value that is no longer valid JSON or YAML without asking"
        )
      ],
      formats: .unchecked,
      keyArguments: 0..<1,
      run: run
    )
  ]

  private static func run(_ invocation: Invocation) async throws {
    guard invocation.arguments.count == 1 else { throw Failure.badArguments("edit takes one key") }
    let key = invocation.bytes(0)
    let name = GoText.quoted(invocation.arguments[0])
    try await invocation.withKeys { connection in
      let pair = try await connection.range(Etcdserverpb.RangeRequest(key: key)).kvs.first
      let old = pair?.value ?? []
      guard isText(old) else {
        throw Failure(
          .invalidInput,
          "the value of \(name) is not text, and an editor could corrupt it",
          detail: "use get --print-value-only and put for binary values"
        )
      }
      let draft = try Draft(of: old, named: key)
      do {
        let new = try await edit(draft, of: old, asks: !invocation.flags.bool("yes"))
        if new == old, pair != nil || new.isEmpty {
          Streams.print("unchanged")
        } else {
          try await write(key, new, over: pair?.modRevision ?? 0, connection)
        }
      } catch {
        // A text that the user has not touched need not be kept.
        guard try draft.content() != old else {
          draft.remove()
          throw error
        }
        var failure = Failure(any: error)
        failure.message = (failure.message ?? "") + "; your changes are saved in \(draft.path)"
        throw failure
      }
      draft.remove()
    }
  }

  /// Returns the new value. If it breaks a JSON or YAML document, the user can save it, edit it again or give up.
  private static func edit(_ draft: Draft, of old: [UInt8], asks: Bool) async throws -> [UInt8] {
    while true {
      let new: [UInt8] = value(try await draft.edited(), editedFrom: old)
      guard asks, let defect = ValueSyntax.objection(to: new, replacing: old) else { return new }
      Streams.warn(defect)
      guard let refusal = await Confirmation.objection("Save it anyway?", to: "saving") else {
        return new
      }
      guard await Confirmation.objection("Edit it again?", to: "editing") == nil else {
        throw Failure(.invalidInput, "nothing was written: \(refusal)")
      }
    }
  }

  private static func write(
    _ key: [UInt8],
    _ value: [UInt8],
    over modRevision: Int64,
    _ connection: Connection
  ) async throws {
    let outcome: GuardedChange.Outcome
    do throws(ClientError) {
      outcome = try await GuardedChange.put(value).commit(to: key, at: modRevision, connection)
    } catch {
      throw Failure.writing(key, bytes: key.count + value.count, error)
    }
    switch outcome {
    case .done(let revision): Streams.print("written at revision \(revision)")
    case .changedMeanwhile(let pair):
      let what = pair.map { "was changed at revision \($0.modRevision)" } ?? "was deleted"
      throw Failure(
        .error,
        "\(KeyText.quoted(key)) \(what), so nothing was written"
      )
    }
  }

  static func isText(_ value: [UInt8]) -> Bool {
    !value.contains(0) && String(validating: value, as: UTF8.self) != nil
  }

  /// The new value for a file with this content. Editors end the last line of a file, so a single line end there
  /// is dropped if the old value did not end with one.
  static func value(_ content: [UInt8], editedFrom old: [UInt8]) -> [UInt8] {
    let lineEnd = UInt8(ascii: "\n")
    return content.last == lineEnd && old.last != lineEnd ? content.dropLast() : content
  }
}
