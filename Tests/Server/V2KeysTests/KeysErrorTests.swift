import MartletRPC
import Testing

@testable import MartletV2Keys

@Suite struct KeysErrorTests {
  /// The lease of a failed change is revoked only if the change was certainly not made.
  @Test func whatMayBeDoneIsKnown() {
    for (status, isSeen, mayBeDone) in [
      (RPCStatus(.unavailable, "etcdserver: request timed out"), true, true),
      (RPCStatus(.unavailable, "no connection"), false, false),
      (RPCStatus(.invalidArgument, "etcdserver: request is too large"), true, false),
      (RPCStatus(.resourceExhausted, "etcdserver: mvcc: database space exceeded"), true, false),
    ] {
      let error = KeysError(RPCError(status, mayHaveBeenProcessed: isSeen))
      #expect(error.code == .raftInternal && error.cause == Array(status.message.utf8))
      #expect(error.mayBeDone == mayBeDone, "\(status)")
    }
    #expect(!KeysError(.keyNotFound, "/a").mayBeDone)
  }
}
