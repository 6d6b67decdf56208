import Testing

@testable import MartletV2Keys

@Suite struct PermissionTests {
  private let layout = KeyLayout()

  private func permissions(_ pattern: String) -> [V2Rights.Permission] {
    PathPattern(text: pattern).ranges(in: layout).map {
      V2Rights.Permission(key: $0.key, rangeEnd: $0.end, reads: true, writes: false)
    }
  }

  private func permits(_ pattern: String, _ path: String, below: Bool = false) -> Bool {
    let path = NodePath(cleaning: path.utf8)
    let rights = V2Rights.some(permissions(pattern))
    let span = layout.subtree(of: path)
    return below
      ? rights.permits(writing: false, span.key, upTo: span.end)
      : rights.permits(writing: false, layout.file(path))
  }

  @Test(arguments: ["/*", "/app/*", "/app*", "/app/db*", "/app", "/app/db/url", "/", "/_x/é*"])
  func aPatternIsReadBack(pattern: String) {
    let names = permissions(pattern).compactMap { PathPattern($0, in: layout)?.text }
    #expect(names == [pattern])
  }

  @Test func patternsCoverWhatTheySay() {
    #expect(permits("/app", "/app"))
    #expect(!permits("/app", "/app/x"))
    #expect(!permits("/app/*", "/app"))
    #expect(permits("/app/*", "/app/x"))
    #expect(permits("/app/*", "/app/x/y/z"))
    #expect(permits("/app/*", "/app", below: true))
    #expect(!permits("/app/*", "/application"))
    #expect(permits("/app*", "/app"))
    #expect(permits("/app*", "/application"))
    #expect(permits("/app*", "/application/x"))
    #expect(permits("/app*", "/app", below: true))
    #expect(!permits("/app*", "/a"))
    #expect(permits("/*", "/a/b"))
    #expect(permits("/*", "/", below: true))
  }

  @Test func dotsBeforeAStarBeginAName() {
    #expect(permits("/app/.*", "/app/.hidden"))
    #expect(!permits("/app/.*", "/app/x"))
    #expect(!permits("/app/.*", "/application"))
    #expect(!permits("/app/..*", "/other"))
    #expect(!permits("/.*", "/other"))
    #expect(permissions("/app/.*").compactMap { PathPattern($0, in: layout)?.text } == ["/app/.*"])
  }

  @Test func foreignPermissionsHaveNoPattern() {
    for (key, end) in [
      ("x", ""), ("_etcd/v2//a", "_etcd/v2//c"), ("_etcd/v2//a", "\0"), ("", "\0"),
    ] {
      let permission = V2Rights.Permission(
        key: Array(key.utf8),
        rangeEnd: Array(end.utf8),
        reads: true,
        writes: true
      )
      #expect(PathPattern(permission, in: layout) == nil, "\(key) \(end)")
    }
  }
}
