import MartletRPCServer
import MartletReplica

/// Takes the replica's responses to proposals that were made for a message of a stream, where a
/// response does not end the call.
protocol StreamAnswers: AnyObject {
  /// One answer, in the order of the proposals. Returns whether more are to come.
  func take(_ answer: ReplyQueue.Answer, _ call: ServerCall) -> Bool
}
