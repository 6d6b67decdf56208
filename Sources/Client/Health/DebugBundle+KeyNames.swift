import MartletProto

// Removes the names of keys and prefixes from reports and metrics, before any text is made from them.
extension DebugBundle {
  static func metrics(_ page: [UInt8], hasKeyNames: Bool) -> String {
    let labels: [String] = hasKeyNames ? [] : [#"prefix=""#, #"limit="prefix:"#]
    // As bytes, because a name may begin with a combining character.
    let lines = page.split(separator: UInt8(ascii: "\n")).filter { line in
      labels.allSatisfy { line.firstRange(of: $0.utf8) == nil }
    }
    return lines.map { String(decoding: $0, as: UTF8.self) }.joined(separator: "\n")
  }
}

extension Assessment {
  var withoutKeyNames: Assessment {
    let results: [EndpointResult] = endpoints.map { result in
      result.view.map { EndpointResult(result.endpoint, .view($0.withoutKeyNames)) } ?? result
    }
    return Assessment(results, certificate: certificate, now: now)
  }
}

extension ClusterView {
  fileprivate var withoutKeyNames: ClusterView {
    /// `audit-reads` is the only setting or flag of a report that has prefixes.
    func hidden<Item>(
      _ items: [Item]?,
      _ name: KeyPath<Item, String>,
      _ value: WritableKeyPath<Item, String>
    ) -> [Item] {
      (items ?? []).map { item in
        var item: Item = item
        if item[keyPath: name] == "audit-reads", !item[keyPath: value].isEmpty {
          item[keyPath: value] = "PREFIXES"
        }
        return item
      }
    }
    var view: ClusterView = self
    view.settings = hidden(settings, \.name, \.value)
    for index in limits.indices { view.limits[index].name = "prefix:PREFIX-\(index + 1)" }
    for (index, member) in members.enumerated() {
      view.members[index].report?.settings?.values = hidden(
        member.report?.settings?.values,
        \.name,
        \.value
      )
      view.members[index].report?.safeguards?.flags = hidden(
        member.report?.safeguards?.flags,
        \.name,
        \.value
      )
    }
    return view
  }
}
