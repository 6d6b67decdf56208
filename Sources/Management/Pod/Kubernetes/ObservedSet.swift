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
    let set: StatefulSet = try await api.call(
      .get,
      "statefulsets",
      command.identity.setName,
      group: "apis/apps/v1",
      as: StatefulSet.self
    )
    let spec: StatefulSet.Spec = set.spec
    // With the other policy, the first pod would wait for a quorum, and the others for the first pod.
    guard spec.podManagementPolicy == "Parallel", spec.ordinals?.start ?? 0 == 0 else {
      throw PodError("the StatefulSet needs podManagementPolicy: Parallel, and ordinals from 0")
    }
    let annotations: [String: String] = set.metadata?.annotations ?? [:]
    restoreURL = annotations["martlet/restore-from"] ?? ""
    view = SetView(record: record, replicas: min(Int(spec.replicas), SetView.replicasMax))
    view.recovery = annotations["martlet/recover"] ?? ""
    // A new installation must not ignore its snapshot.
    if view.recovery.isEmpty, restoreURL.hasPrefix("/") {
      view.recovery = SetRecord.Source.backup.rawValue
    }
    let claims: [KubernetesObject] = spec.volumeClaimTemplates ?? []
    if let pod = spec.template?.spec {
      view.isEphemeral = claims.isEmpty && Self.isEphemeral(command.dataDirectory, in: pod)
      if let seconds = pod.terminationGracePeriodSeconds { view.gracePeriod = .seconds(seconds) }
    }
    guard view.needsClaims else { return }
    let templates: [String] = claims.compactMap { $0.metadata?.name }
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
  private static func isEphemeral(_ directory: String, in pod: StatefulSet.Pod) -> Bool {
    let ephemeral: [String] = (pod.volumes ?? []).filter {
      $0.emptyDir != nil || $0.ephemeral != nil
    }.map(\.name)
    let mounts: [StatefulSet.Mount] = (pod.containers ?? []).flatMap { $0.volumeMounts ?? [] }
      .filter { directory.split(separator: "/").starts(with: $0.mountPath.split(separator: "/")) }
    return !mounts.isEmpty && mounts.allSatisfy { ephemeral.contains($0.name) }
  }

  /// Throws a conflict if the record has changed since this reading.
  func save(_ record: SetRecord) async throws {
    try await secret.update([Self.recordKey: record.json])
  }
}
