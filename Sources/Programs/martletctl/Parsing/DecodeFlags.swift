import MartletFlags
import MartletKeyTools

/// `--decode` and `--proto`.
struct DecodeFlags: Sendable {
  /// Whether Kubernetes' binary values are decoded on a terminal without the flag.
  private let isDefaultOnTerminal: Bool

  static let onRequest = DecodeFlags(isDefaultOnTerminal: false)
  static let onTerminal = DecodeFlags(isDefaultOnTerminal: true)

  static let proto = Flag(
    "proto",
    "Protobuf descriptor set with which to decode Kubernetes objects and name all their fields",
    values: .files
  )

  var all: [Flag] {
    let note = isDefaultOnTerminal ? "; the former is the default on a terminal" : ""
    let help = "Decode Kubernetes objects and indent JSON\(note)"
    return [Flag("decode", .bool, "", help), Self.proto]
  }

  /// Whether the flags ask for decoding. `--proto` implies `--decode`.
  static func isRequested(in flags: FlagValues) -> Bool {
    flags.isSet("decode") ? flags.bool("decode") : !flags["proto"].isEmpty
  }

  /// A decoder with the descriptor set of `--proto`, if there is one.
  static func load(_ flags: FlagValues) throws -> ValueDecoder {
    flags["proto"].isEmpty ? ValueDecoder() : try ValueDecoder(descriptorFile: flags["proto"])
  }

  /// Returns nil if values are to be printed as stored.
  func decoder(for invocation: Invocation) throws -> ValueDecoder? {
    let flags = invocation.flags
    if Self.isRequested(in: flags) {
      guard !flags.bool("hex") else {
        throw Failure.badArguments("--decode and --proto cannot be used with --hex")
      }
      return try Self.load(flags)
    }
    guard isDefaultOnTerminal, !flags.isSet("decode"), !flags.bool("hex"),
      invocation.format == .simple, Streams.isTerminal(1)
    else { return nil }
    var decoder = ValueDecoder()
    decoder.indentsJSON = false
    return decoder
  }
}
