import MartletBase
import MartletJSON
import MartletRPCServer
import MartletV2Keys

// The libFuzzer target for the v2 API. Its input is a line with a request's target, a line with the pattern of a
// permission, and the request's body.

private let slash = UInt8(ascii: "/")
private let layout = KeyLayout()

private func contains(_ span: KeyLayout.Span, _ key: [UInt8]) -> Bool {
  guard !span.end.isEmpty else { return key == span.key }
  return !key.lexicographicallyPrecedes(span.key) && key.lexicographicallyPrecedes(span.end)
}

/// A redirect stays on this host, and leads to the same node in one step.
private func checkRedirect(of request: HTTPRequest, path: [UInt8]) {
  guard let clean = HTTPPath.cleaned(path) else { return }
  require(HTTPPath.cleaned(clean) == nil, "a second redirect")
  require(NodePath(cleaning: clean) == NodePath(cleaning: path), "a redirect to another node")
  let location: String = HTTPPath.redirect(request, to: clean, plainMarks: "/").headers[0].value
  let sent: [UInt8] = Array(location.utf8.prefix { $0 != UInt8(ascii: "?") })
  require(sent.first == slash && !sent.starts(with: "//".utf8), "a redirect to another host")
  require(PercentCoding.decode(sent) == clean, "the location is another path")
}

/// A node has keys of its own within the layout, in the ranges of its ancestors and of no other node.
private func checkKeys(of node: NodePath, other: NodePath) {
  let parts: [ArraySlice<UInt8>] = node.bytes.split(separator: slash)
  require(parts.count == node.depth, "an empty part")
  require(!parts.contains([0x2E]) && !parts.contains([0x2E, 0x2E]), "a part of dots")
  guard !node.isRoot, node.depth < NodePath.depthMax else { return }
  require(node.parent.child(node.name) == node, "the parent has another child")
  for (key, isDirectory) in [(layout.file(node), false), (layout.directory(node), true)] {
    let found = layout.node(at: key)
    require(found?.path == node && found?.isDirectory == isDirectory, "the key is another node's")
    require(contains(layout.everything, key), "a key outside the layout")
    for directory in [node, node.parent, other] {
      require(
        contains(layout.children(of: directory), key) == (directory == node.parent),
        "wrong children"
      )
      require(
        contains(layout.subtree(of: directory), key)
          == (directory.contains(node) && directory != node),
        "wrong subtree"
      )
    }
  }
}

/// A pattern covers the nodes whose paths it is, or with a star begins, and is listed as one that covers the same.
private func checkPattern(_ text: String, on node: NodePath) {
  guard !node.isRoot else { return }
  let spans: [KeyLayout.Span] = PathPattern(text: text).ranges(in: layout)
  let isCovered: Bool = spans.contains { contains($0, layout.file(node)) }
  guard text.utf8.last == UInt8(ascii: "*") else {
    return require(isCovered == (NodePath(cleaning: text.utf8) == node), "a wrong exact pattern")
  }
  // The star protects the last part from the cleaning.
  let start: [UInt8] = NodePath(cleaning: text.utf8).bytes.dropLast()
  require(isCovered == node.bytes.starts(with: start), "a wrong pattern with a star")
  let permission = V2Rights.Permission(
    key: spans[0].key,
    rangeEnd: spans[0].end,
    reads: true,
    writes: true
  )
  let listed: [UInt8]? = PathPattern(permission, in: layout).map { Array($0.text.utf8) }
  require(listed == start + "*".utf8, "the pattern is listed as another")
}

private func checkForm(body: [UInt8], query: String, node: NodePath) {
  let value: [UInt8] = Array("value=\(PercentCoding.encode(body))".utf8)
  require(FormValues(body: value, query: query)["value"] == body, "a value is changed")

  let form = FormValues(body: body, query: query)
  let joined = FormValues(body: body + "&".utf8 + query.utf8)
  require(form.fault == joined.fault && form["value"] == joined["value"], "the query differs")
  for method: KeysRequest.Method in [.get, .put, .post] {
    do throws(KeysError) {
      let request = try KeysRequest(method, path: node, form: form)
      require(form.fault == nil, "a malformed form is accepted")
      require(!request.isWatch || !request.writes, "a write waits")
      require(request.compares || form["prevValue"] == nil, "a condition is lost")
    } catch {
      require(isJSON(error.response), "an error is not JSON")
    }
  }
}

private func isJSON(_ response: HTTPResponse) -> Bool {
  guard case .bytes(let body) = response.body else { return false }
  var tape = JSONTape()
  var end: Int = 0
  return body.withUnsafeBytes { try? tape.read($0, at: &end) } == true && end == body.count - 1
}

@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzV2(_ data: UnsafePointer<UInt8>, _ size: Int) -> CInt {
  var input = ArraySlice(UnsafeBufferPointer(start: data, count: size))
  let sent: [UInt8] = input.takeLine()
  let pattern: [UInt8] = input.takeLine()
  let target: String = sent.withUnsafeBytes(HTTPPath.text(ofTarget:))
  require(PercentCoding.decode(target.utf8) == PercentCoding.decode(sent), "bytes are lost")

  let request = HTTPRequest(method: "GET", target: target, headers: [], body: [], peer: "")
  let path: [UInt8] = PercentCoding.decode(request.path.utf8)
  let node = NodePath(cleaning: path)
  checkRedirect(of: request, path: path)
  checkKeys(of: node, other: NodePath(cleaning: pattern))
  checkPattern(String(decoding: pattern, as: UTF8.self), on: node)
  checkForm(body: Array(input), query: request.query, node: node)

  // Clients of the v3 API can write any key.
  let key: [UInt8] = layout.root + pattern
  if let found = layout.node(at: key) {
    let own: [UInt8] = found.isDirectory ? layout.directory(found.path) : layout.file(found.path)
    require(own == key, "a foreign key passes for a node")
  }
  return 0
}
