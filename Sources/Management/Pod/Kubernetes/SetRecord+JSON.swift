import MartletBase
import MartletJSON
import MartletPodRules

// The record's format, which Management/PodRules/README.md describes.
extension SetRecord {
  private static let format: Int = 1

  private struct Stored: Decodable {
    let format: Int
    let generation: UInt32
    let cluster, installation: StoredID?
    let backup, originalBackup, outage: String?
    let founding: StoredFounding?
    let pods: [Int: StoredPod]
  }

  private struct StoredFounding: Decodable {
    let source: String
    let volume: StoredID
  }

  private struct StoredPod: Decodable {
    let volume: StoredID
    let generation: UInt32
    let hasData: Bool
    let hasLeft, copy, dismissed: Bool?
    let member, cluster, installation: StoredID?
    let admitted: String?
    let response: [UInt64]?
  }

  /// A number other than 0, in hexadecimal digits.
  private struct StoredID: Decodable {
    let value: UInt64

    init(from decoder: any Decoder) throws {
      guard let value = UInt64(try String(from: decoder), radix: 16), value != 0 else {
        throw JSONMismatch()
      }
      self.value = value
    }
  }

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
  init(json: String) throws(JSONMismatch) {
    self.init()
    guard !json.isEmpty else { return }
    let stored: Stored = try JSONDocument.decode(Stored.self, from: json.utf8)
    guard stored.format == Self.format else { throw JSONMismatch() }
    generation = stored.generation
    clusterID = stored.cluster.map { ClusterID($0.value) }
    backup = stored.backup ?? ""
    originalBackup = stored.originalBackup ?? ""
    installation = stored.installation.map { MemberID($0.value) }
    outage = stored.outage.map { Outage(code: $0) }
    if let claim = stored.founding {
      guard let source = Source(rawValue: claim.source) else { throw JSONMismatch() }
      founding = Founding(source: source, volume: MemberID(claim.volume.value))
    }
    for (ordinal, pod) in stored.pods {
      guard (0..<SetView.replicasMax).contains(ordinal) else { throw JSONMismatch() }
      read(pod, of: ordinal)
    }
  }

  private mutating func read(_ pod: StoredPod, of ordinal: Int) {
    var volume = PodVolume(id: MemberID(pod.volume.value))
    volume.generation = pod.generation
    volume.hasData = pod.hasData
    volume.hasLeft = pod.hasLeft ?? false
    volume.installation = pod.installation.map { MemberID($0.value) }
    volume.isCopy = pod.copy ?? false
    volume.memberID = pod.member.map { MemberID($0.value) }
    volume.clusterID = pod.cluster.map { ClusterID($0.value) }
    volumes[ordinal] = volume
    verdicts[ordinal] =
      pod.dismissed == true ? .dismissed : pod.admitted.map { .admitted(token: $0) }
    if let end = pod.response {
      outage?.responses[ordinal] =
        end.count == 2 ? .survivor(term: end[0], index: end[1]) : .unusable
    }
  }
}
