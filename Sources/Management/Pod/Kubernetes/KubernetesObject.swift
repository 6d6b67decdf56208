/// The fields that a pod reads of any Kubernetes object, and of a Secret.
struct KubernetesObject: Decodable {
  struct Metadata: Decodable {
    let name: String?
    let uid: String?
    let resourceVersion: String?
    let annotations: [String: String]?
  }

  let metadata: Metadata?
  /// Of a Secret, in base64.
  let data: [String: String]?
  /// Of the response to a failed call.
  let message: String?
}

/// The fields that a pod reads of its StatefulSet.
struct StatefulSet: Decodable {
  struct Spec: Decodable {
    let replicas: UInt32
    let podManagementPolicy: String?
    let ordinals: Ordinals?
    let template: Template?
    let volumeClaimTemplates: [KubernetesObject]?
  }

  struct Ordinals: Decodable { let start: Int? }
  struct Template: Decodable { let spec: Pod? }
  struct Container: Decodable { let volumeMounts: [Mount]? }
  struct VolumeSource: Decodable {}

  struct Pod: Decodable {
    let terminationGracePeriodSeconds: UInt32?
    let volumes: [Volume]?
    let containers: [Container]?
  }

  struct Volume: Decodable {
    let name: String
    let emptyDir: VolumeSource?
    let ephemeral: VolumeSource?
  }

  struct Mount: Decodable {
    let name: String
    let mountPath: String
  }

  let metadata: KubernetesObject.Metadata?
  let spec: Spec
}
