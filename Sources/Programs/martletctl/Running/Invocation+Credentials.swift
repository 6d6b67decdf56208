import MartletClient
import MartletFlags
import MartletKeyTools
import MartletProto

extension Invocation {
  /// The members may wait this long for each other before they respond.
  private static let credentialsTimeout = Duration.seconds(20)

  /// Makes one call of the service Credentials, on a connection of its own.
  func callCredentials<Response: Message>(
    _ method: StaticString,
    _ request: some Message,
    isRead: Bool
  ) async throws -> Response {
    let deadline = flags.isSet("command-timeout") ? timeout : Self.credentialsTimeout
    return try await withConnection { connection in
      do throws(ClientError) {
        return try await connection.client.call(method, request, isRead: isRead, deadline: deadline)
      } catch {
        if error.isFailedPrecondition { throw Failure(.error, error.message) }
        guard error.isUnimplemented else { throw error }
        throw Failure(
          .error,
          "this endpoint manages no credentials; connect without a proxy to a member that runs Martlet"
        )
      }
    }
  }

  func requireNoArguments() throws(Failure) {
    guard arguments.isEmpty else {
      throw Failure.badArguments("\(command.name) command accepts no arguments")
    }
  }
}
