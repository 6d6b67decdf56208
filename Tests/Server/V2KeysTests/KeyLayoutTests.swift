import MartletRPCServer
import Testing

@testable import MartletV2Keys

@Suite struct KeyLayoutTests {
  private let layout = KeyLayout()

  private func key(_ text: String) -> [UInt8] { Array(text.utf8) }
  private func path(_ text: String) -> NodePath { NodePath(cleaning: text.utf8) }

  @Test func nodesHaveTheirPlaces() {
    #expect(layout.file(path("/message")) == key("_etcd/v2//message"))
    #expect(layout.file(path("/app/db/url")) == key("_etcd/v2/app/db//url"))
    #expect(layout.directory(path("/app/db")) == key("_etcd/v2/app//db/"))
    #expect(layout.children(of: .root) == (key("_etcd/v2//"), key("_etcd/v2/0")))
    #expect(layout.subtree(of: path("/app")) == (key("_etcd/v2/app/"), key("_etcd/v2/app0")))
  }

  @Test func keysNameTheirNodes() throws {
    for text in ["/message", "/app/db/url", "/a b/\u{1}", "/_hidden", "/a-b/c.d"] {
      let file = try #require(layout.node(at: layout.file(path(text))))
      #expect(file == (path(text), false))
      let directory = try #require(layout.node(at: layout.directory(path(text))))
      #expect(directory == (path(text), true))
    }
    for stranger in [
      "_etcd/v2.deleted", "_etcd/v2/", "_etcd/v2//", "_etcd/v2/a", "_etcd/v2///a", "x",
    ] {
      #expect(layout.node(at: key(stranger)) == nil, "\(stranger)")
    }
  }

  @Test func pathsAreNotTooDeep() throws {
    let deepest = path(String(repeating: "/a", count: NodePath.depthMax - 1))
    let deeper = deepest.child(key("a"))
    #expect(layout.node(at: layout.file(deepest))?.path == deepest)
    #expect(layout.node(at: layout.file(deeper)) == nil, "as other clients may put it there")
    let form = FormValues(body: nil, query: "")
    for method: KeysRequest.Method in [.get, .put, .delete] {
      #expect(try KeysRequest(method, path: deepest, form: form).path == deepest)
      #expect(throws: KeysError.self) { try KeysRequest(method, path: deeper, form: form) }
    }
    #expect(throws: KeysError.self) { try KeysRequest(.post, path: deepest, form: form) }
  }

  @Test func thePrefixMayBeAnother() {
    #expect(KeyLayout(prefix: "/old/").file(path("/a")) == key("/old//a"))
    #expect(KeyLayout(prefix: "//").file(path("/a")) == key("_etcd/v2//a"))
  }

  @Test func anAncestorEqualsTheSamePathOnItsOwn() {
    let known: Set<PathPrefix> = Set(["/ab", "/a/b", "/a/bc/d"].map { PathPrefix(path($0)) })
    #expect(path("/a/b/c/d").ancestors.map(known.contains) == [false, true, false])
    #expect(path("/a/bc/d/e").ancestors.map(known.contains) == [false, false, true])
    #expect(path("/a").ancestors.isEmpty && NodePath.root.ancestors.isEmpty)
  }

  @Test(arguments: [
    ("/", []), ("/a_", ["/"]), ("/a/b", ["/", "/a"]), ("/a/_b", []),
    ("/_a/b/_c/d/e", ["/_a/b/_c", "/_a/b/_c/d"]),
  ])
  func aHiddenNameKeepsEventsFromTheDirectoriesAboveIt(node: String, notified: [String]) {
    #expect(path(node).notifiedAncestors.map { NodePath($0) } == notified.map { path($0) })
  }

  @Test func pathsAreCleaned() {
    #expect(path("//a/./b/../c/").bytes == key("/a/c"))
    #expect(path("/../..").isRoot)
    #expect(path("/a/b/c").ancestors.map { NodePath($0) } == [path("/a"), path("/a/b")])
    #expect(path("/a/b").parent == path("/a"))
    #expect(path("/a").parent == .root)
  }
}
