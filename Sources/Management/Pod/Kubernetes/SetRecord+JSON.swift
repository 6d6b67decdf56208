import MartletBase
import MartletJSON
import MartletPodRules

// The record's format, which Management/PodRules/README.md describes.
extension SetRecord {
  private static let format: Int = 1

  var json: String {
    let pods: [JSONValue.Field] = volumes.sorted { $0.key < $1.key }.map {
      ("\($0.key)", json(of: $0.key, $0.value))
    }
    let object: JSONValue = [
      "format": .integer(Self.format), "generation": .integer(generation),
      "cluster": clusterID.map { .string("\($0)") }, "backup": .string(backup),
      "originalBackup": originalBackup.isEmpty ? nil : .string(originalBackup),
      "installation": installation.map { .string("\($0)") },
      "founding": founding.map {
        ["source": .string($0.source.rawValue), "volume": .string("\($0.volume)")]
      },
      "outage": outage.map { .string($0.code) }, "pods": .object(pods),
    ]
    return object.text()
  }

  private func json(of ordinal: Int, _ volume: PodVolume) -> JSONValue {
    let token: JSONValue? =
      if case .admitted(let token)? = verdicts[ordinal] { .string(token) } else { nil }
    let response: JSONValue? = outage?.responses[ordinal].map {
      guard case .survivor(let term, let index) = $0 else { return .array([]) }
      return .array([.integer(term), .integer(index)])
    }
    return [
      "volume": .string("\(volume.id)"), "generation": .integer(volume.generation),
      "hasData": .bool(volume.hasData), "hasLeft": .bool(volume.hasLeft),
      "member": volume.memberID.map { .string("\($0)") },
      "cluster": volume.clusterID.map { .string("\($0)") },
      "installation": volume.installation.map { .string("\($0)") },
      "copy": volume.isCopy ? .bool(true) : nil,
      "admitted": token, "dismissed": verdicts[ordinal] == .dismissed ? .bool(true) : nil,
      "response": response,
    ]
  }

  /// An empty text is a new record.
  init(json: String) throws(JSONObject.Mismatch) {
    self.init()
    guard !json.isEmpty else { return }
    let object = try JSONObject(Array(json.utf8))
    guard try object.integer("format") == Self.format else { throw .init() }
    generation = try Self.required(object.integer("generation"))
    clusterID = try object.id("cluster").map { ClusterID($0) }
    backup = try object.text("backup") ?? ""
    originalBackup = try object.text("originalBackup") ?? ""
    installation = try object.id("installation").map { MemberID($0) }
    outage = try object.text("outage").map { Outage(code: $0) }
    if let claim = try object.object("founding") {
      founding = Founding(
        source: try Self.required(Source(rawValue: claim.text("source") ?? "")),
        volume: MemberID(try Self.required(claim.id("volume")))
      )
    }
    for (name, pod) in try Self.required(object.object("pods")).objects() {
      guard let ordinal = Int(name), (0..<SetView.replicasMax).contains(ordinal) else {
        throw .init()
      }
      try read(pod, of: ordinal)
    }
  }

  private mutating func read(_ pod: JSONObject, of ordinal: Int) throws(JSONObject.Mismatch) {
    var volume = PodVolume(id: MemberID(try Self.required(pod.id("volume"))))
    volume.generation = try Self.required(pod.integer("generation"))
    volume.hasData = try Self.required(pod.bool("hasData"))
    volume.hasLeft = try pod.bool("hasLeft") ?? false
    volume.installation = try pod.id("installation").map { MemberID($0) }
    volume.isCopy = try pod.bool("copy") ?? false
    volume.memberID = try pod.id("member").map { MemberID($0) }
    volume.clusterID = try pod.id("cluster").map { ClusterID($0) }
    volumes[ordinal] = volume
    verdicts[ordinal] =
      try pod.bool("dismissed") == true
      ? .dismissed : pod.text("admitted").map { .admitted(token: $0) }
    if let end: [UInt64] = try pod.integers("response") {
      outage?.responses[ordinal] =
        end.count == 2 ? .survivor(term: end[0], index: end[1]) : .unusable
    }
  }

  private static func required<Value>(_ value: Value?) throws(JSONObject.Mismatch) -> Value {
    guard let value else { throw .init() }
    return value
  }
}

extension JSONObject {
  fileprivate func id(_ name: String) throws(Mismatch) -> UInt64? {
    guard let text = try text(name) else { return nil }
    guard let id = UInt64(text, radix: 16), id != 0 else { throw Mismatch() }
    return id
  }
}
