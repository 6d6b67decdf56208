import MartletBase
import MartletFiles
import MartletFlags
import MartletHealth
import MartletKeyTools
import MartletRPC

/// `debug bundle`.
enum BundleCommand {
  static let all: [Command] = [
    Command(
      path: ["debug", "bundle"],
      usage: "<filename>",
      summary: "Save the status, settings, metrics and load of all members for a bug report",
      flags: [
        Flag("key-names", .bool, "", "Include the names of keys and prefixes, but still no values")
      ],
      formats: .unchecked,
      run: run
    )
  ]

  private static let blockBytes: Int = 512

  private static func run(_ invocation: Invocation) async throws {
    guard invocation.arguments.count == 1, let path = invocation.arguments.first,
      !["", "-"].contains(path), !path.hasSuffix("/")
    else {
      throw Failure.badArguments("debug bundle expects the name of one file, such as bundle.tar.gz")
    }
    let (bundle, hasReport): (DebugBundle, Bool) = try await invocation.withConnection {
      connection in
      let assessment: Assessment = try await ClusterSurvey.assess(
        connection.client,
        timeout: connection.timeout
      )
      let bundle: DebugBundle = await DebugBundle(
        assessment,
        connection,
        hasKeyNames: invocation.flags.bool("key-names")
      )
      return (bundle, assessment.cluster != nil)
    }
    let archive: [UInt8] =
      bundle.files.flatMap { entry("martlet-bundle/\($0)", $1) } + zeros(2 * blockBytes)
    var compressed = ByteWriter(capacity: archive.count)
    archive.withUnsafeBytes { Gzip().compress($0, into: &compressed) }
    let file: AtomicFile = try AtomicFile.replacing(path, suffix: ".part")
    try file.temporary.write(Array(compressed.bytes))
    try file.commit(.ifPossible)
    for line in bundle.missing { Streams.warn("Missing: \(line)") }
    Streams.print("Bundle saved at \(path)")
    guard hasReport else {
      throw Failure(.error, "the bundle is incomplete: no endpoint describes the cluster")
    }
  }

  /// A file in the ustar format of POSIX. Its name must be ASCII, and shorter than 100 bytes.
  private static func entry(_ name: String, _ content: [UInt8]) -> [UInt8] {
    var header: [UInt8] = zeros(blockBytes)
    func put(_ text: String, at offset: Int) {
      header.replaceSubrange(offset..<offset + text.utf8.count, with: text.utf8)
    }
    func octal(_ number: some BinaryInteger, digits: Int) -> String {
      (String(repeating: "0", count: digits) + String(number, radix: 8)).suffix(digits) + "\0"
    }
    put(name, at: 0)
    // The mode, the owner and the group; the size and the time.
    put([0o644, 0, 0].map { octal($0, digits: 7) }.joined(), at: 100)
    put(
      octal(content.count, digits: 11) + octal(Timestamp.now.milliseconds / 1000, digits: 11),
      at: 124
    )
    // The checksum counts as spaces, and the type of a regular file follows.
    put(String(repeating: " ", count: 8) + "0", at: 148)
    put("ustar\000", at: 257)
    put(octal(header.reduce(0) { $0 + Int($1) }, digits: 6), at: 148)
    return header + content + zeros(-content.count & (blockBytes - 1))
  }

  private static func zeros(_ count: Int) -> [UInt8] { Array(repeating: 0, count: count) }
}
