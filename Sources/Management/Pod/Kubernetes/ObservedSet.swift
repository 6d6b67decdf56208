import MartletJSON
import MartletPodRules

/// One reading of the StatefulSet and its record.
struct ObservedSet: Sendable {
  private(set) var view: SetView
  /// The URL of a backup or the path of a snapshot that the operator has named for a restore; empty if there is none.
  let restoreURL: String
  private let secret: Secret

  private static let recordKey: String = "state.json"

  init(reading command: PodCommand, from api: KubernetesAPI) async throws {
    secret = try await Secret(reading: command.stateSecret, keys: [Self.recordKey], from: api)
    guard let record = try? SetRecord(json: secret[Self.recordKey]) else {
      throw PodError(
        "\(Self.recordKey) in the Secret \(command.stateSecret) is invalid or from a later release. If you "
          + "delete that key, the pods rebuild it from their volumes"
      )
    }
    let set: JSONObject = try await api.call(
      .get,
      "statefulsets",
      command.identity.setName,
      group: "apis/apps/v1"
    )
    guard let spec = try set.object("spec"), let replicas: UInt32 = try spec.integer("replicas")
    else {
      throw JSONObject.Mismatch()
    }
    // With the other policy, the first pod would wait for a quorum, and the others for the first pod.
    guard try spec.text("podManagementPolicy") == "Parallel",
      try spec.object("ordinals")?.integer("start") ?? 0 == 0
    else {
      throw PodError("the StatefulSet needs podManagementPolicy: Parallel, and ordinals from 0")
    }
    let annotations: JSONObject? = try set.object("metadata")?.object("annotations")
    restoreURL = try annotations?.text("martlet/restore-from") ?? ""
    view = SetView(record: record, replicas: min(Int(replicas), SetView.replicasMax))
    view.recovery = try annotations?.text("martlet/recover") ?? ""
    // A new installation must not ignore its snapshot.
    if view.recovery.isEmpty, restoreURL.hasPrefix("/") {
      view.recovery = SetRecord.Source.backup.rawValue
    }
    if let pod = try spec.object("template")?.object("spec") {
      view.isEphemeral = try Self.isEphemeral(command.dataDirectory, in: pod, of: spec)
      if let seconds: UInt32 = try pod.integer("terminationGracePeriodSeconds") {
        view.gracePeriod = .seconds(seconds)
      }
    }
    guard view.needsClaims else { return }
    let templates: [String] = try (spec.objects("volumeClaimTemplates") ?? []).compactMap {
      try $0.object("metadata")?.text("name")
    }
    for ordinal in view.replicas..<SetView.replicasMax {
      for template in templates {
        do {
          try await api.call(
            .get,
            "persistentvolumeclaims",
            "\(template)-\(command.identity.name(of: ordinal))"
          )
          view.retainedClaims.append(ordinal)
        } catch let refusal as KubernetesAPI.Refusal where refusal.isNotFound {}
      }
    }
  }

  /// Whether the directory is in a volume that Kubernetes deletes with the pod.
  private static func isEphemeral(
    _ directory: String,
    in pod: JSONObject,
    of set: JSONObject
  ) throws -> Bool {
    guard try set.objects("volumeClaimTemplates")?.isEmpty ?? true else { return false }
    let ephemeral: [String?] = try (pod.objects("volumes") ?? [])
      .filter { try $0.object("emptyDir") != nil || $0.object("ephemeral") != nil }.map {
        try $0.text("name")
      }
    let mounts: [JSONObject] = try (pod.objects("containers") ?? []).flatMap {
      try $0.objects("volumeMounts") ?? []
    }
    .filter {
      try directory.split(separator: "/").starts(
        with: ($0.text("mountPath") ?? "").split(separator: "/")
      )
    }
    return try !mounts.isEmpty && mounts.allSatisfy { try ephemeral.contains($0.text("name")) }
  }

  /// Throws a conflict if the record has changed since this reading.
  func save(_ record: SetRecord) async throws {
    try await secret.update([Self.recordKey: record.json])
  }
}
