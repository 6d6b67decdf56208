import Foundation
import Testing

/// The architecture of `Sources`. The compiler lets a target import whatever its dependencies import, so these
/// tests compare the sources with `Package.swift`.
@Suite struct ImportTests {
  /// The groups of `Sources`, from the bottom up. A target may depend on its own group and on lower rows.
  static let groups: [[String]] = [
    ["Support"], ["Network"], ["Store"], ["Consensus"], ["Backup"], ["Etcd"],
    ["Server", "Proxies", "Client"], ["Simulator", "Testing"], ["Programs"],
  ]

  /// Groups and targets that have the rank of `Server`, because they are part of a running member.
  static let partsOfServer = ["Sources/Backup/Standby", "Sources/Management/", "Sources/Start/"]

  /// The group whose rules apply to a target.
  static func group(of target: Manifest.Target) -> String {
    partsOfServer.contains(where: target.path.hasPrefix) ? "Server" : target.group
  }

  /// Modules that come with the toolchain.
  static let toolchain: Set<String> = [
    "Glibc", "Musl", "Darwin", "Synchronization", "Dispatch", "FoundationEssentials",
  ]

  /// Foundation brings ICU's data on Linux, so only Apple's systems may import it. They have no FoundationEssentials.
  static func withoutAppleImport(_ text: String) -> String {
    guard strstr(text, "import Foundation") != nil else { return text }
    return ["", "public "].reduce(text) { text, access in
      text.replacingOccurrences(
        of:
          "#if canImport(FoundationEssentials)\n\(access)import FoundationEssentials\n#else\n\(access)import Foundation\n",
        with: ""
      )
    }
  }

  /// The modules that a source file imports.
  static func imports(of text: String) -> [String] {
    text.components(separatedBy: "\n").filter { strstr($0, "import") != nil }.compactMap { line in
      var words = line.split(separator: " ").map(String.init)
      while let first = words.first, first.hasPrefix("@") || Self.accessLevels.contains(first) {
        words.removeFirst()
      }
      guard words.first == "import", words.count > 1 else { return nil }
      let name = Self.kinds.contains(words[1]) && words.count > 2 ? words[2] : words[1]
      return name.split(separator: ".").first.map(String.init)
    }
  }

  static let accessLevels: Set<String> = [
    "public", "package", "internal", "private", "fileprivate",
  ]
  static let kinds: Set<String> = ["struct", "class", "enum", "protocol", "func", "typealias"]

  @Test func everySourceFileBelongsToOneTarget() throws {
    let owned = try Manifest.targets.get().flatMap(\.swiftFiles).map(\.path)
    // The example service is a package of its own.
    let all = Manifest.swiftFiles(below: Manifest.root.appendingPathComponent("Sources"))
      .filter { !$0.path.contains("/Examples/job-service/") }
    #expect(all.count > 100)
    #expect(owned.sorted() == all.map(\.path).sorted())
  }

  @Test func dependenciesPointDown() throws {
    let targets = try Manifest.targets.get()
    for target in targets {
      let group = Self.group(of: target)
      let row = try #require(Self.groups.firstIndex { $0.contains(group) })
      let allowed = Self.groups[..<row].joined() + [group]
      for other in targets where target.dependencies.contains(other.name) {
        #expect(allowed.contains(Self.group(of: other)), "\(target.path) depends on \(other.path)")
      }
    }
  }

  @Test func everyImportIsADeclaredDependency() throws {
    for target in try Manifest.targets.get() {
      let allowed = target.dependencies.union(Self.toolchain)
      for file in target.swiftFiles {
        let text = try String(contentsOf: file, encoding: .utf8)
        let imported = Self.imports(of: Self.withoutAppleImport(text))
        let undeclared = imported.filter { !allowed.contains($0) }
        #expect(undeclared.isEmpty, "\(file.lastPathComponent) of \(target.folder)")
      }
    }
  }

  @Test func theParserSeesEveryWayToWriteAnImport() {
    let text = """
      import MartletBase
      package import MartletHTTP2
      @preconcurrency public import NIOCore
      internal import struct MartletRPC.RPCStatus
      let import_ = 1
      """
    #expect(Self.imports(of: text) == ["MartletBase", "MartletHTTP2", "NIOCore", "MartletRPC"])
  }
}
