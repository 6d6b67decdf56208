import MartletBase
import MartletJSON

/// Some keys of one version of a Secret.
struct Secret: Sendable {
  private let api: KubernetesAPI
  private let name: String
  private let version: String
  private var texts: [String: String] = [:]

  init(reading name: String, keys: [String], from api: KubernetesAPI) async throws {
    let object: KubernetesObject
    do {
      object = try await api.call(.get, "secrets", name)
    } catch let refusal as KubernetesAPI.Refusal where refusal.isNotFound {
      throw PodError(
        "the Secret \(name) does not exist. Create it without data, as `helm upgrade` does"
      )
    }
    guard let version = object.metadata?.resourceVersion, !version.isEmpty else {
      throw JSONMismatch()
    }
    self.api = api
    self.name = name
    self.version = version
    for key in keys {
      guard let bytes = Base64.decode((object.data?[key] ?? "").utf8) else {
        throw JSONMismatch()
      }
      texts[key] = String(decoding: bytes, as: UTF8.self)
    }
  }

  /// Empty if the key is missing.
  subscript(key: String) -> String { texts[key] ?? "" }

  /// Sets keys. Throws a conflict if the Secret has changed since it was read.
  func update(_ changes: [String: String]) async throws {
    let data: [JSONValue.Field] = changes.filter { self[$0.key] != $0.value }
      .map { ($0.key, .string(Base64.encode(Array($0.value.utf8)))) }
    guard !data.isEmpty else { return }
    let metadata: JSONValue = ["resourceVersion": .string(version)]
    try await api.call(.merge(["metadata": metadata, "data": .object(data)]), "secrets", name)
  }
}
