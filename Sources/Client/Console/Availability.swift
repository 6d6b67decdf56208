import MartletClient
import MartletJSON
import MartletKeyTools
import MartletRPC

/// A page that only some clusters and users have. Its absence is a response with one sentence, not a failure.
struct Availability: Sendable {
  /// A plural noun that can begin a sentence, such as `Limits`.
  let subject: String

  static func unavailable(_ sentence: String) -> JSONValue { ["unavailable": .string(sentence)] }

  func explaining(_ work: () async throws -> JSONValue) async throws -> JSONValue {
    do {
      return try await work()
    } catch {
      guard let reason = (error as? ClientError).flatMap(reason) else { throw error }
      return Self.unavailable("\(subject) are not available: \(reason).")
    }
  }

  private func reason(for error: ClientError) -> String? {
    if error.code == .permissionDenied || error.code == .userNameEmpty {
      return "the console's user does not have the root role"
    }
    if error.isUnimplemented {
      return "they require a member that runs Martlet, and this endpoint is etcd or a proxy"
    }
    if error.kind == .readAtStandby { return "this endpoint is a standby" }
    guard error.isFailedPrecondition else { return nil }
    let message = error.message.trimmingPrefix("etcdserver: ").trimmingPrefix("martlet: ")
    return message.filter { $0 != "`" }
  }
}
