import Testing

@testable import MartletObjectStore

@Suite struct CredentialRenewalTests {
  /// A renewal with times in seconds, and credentials by their IDs.
  final class Timeline {
    private var renewal = CredentialRenewal()
    private let start = ContinuousClock.now

    func next(at time: Int) -> String {
      let (action, startsRequest) = renewal.next(at: start + .seconds(time))
      let text =
        switch action {
        case .use(let credentials): credentials.keyID
        case .wait: "wait"
        case .fail: "fail"
        }
      return startsRequest ? "\(text), request" : text
    }

    func receive(_ id: String, for lifetime: Int = 3600, at time: Int = 0) throws {
      renewal.received(try key(id), validFor: .seconds(lifetime), at: start + .seconds(time))
    }

    func fail(at time: Int) { renewal.failed(.invalidResponse(""), at: start + .seconds(time)) }

    func reject(_ id: String) throws { renewal.rejected(try key(id)) }

    private func key(_ id: String) throws -> S3Credentials {
      try S3Credentials(keyID: id, secret: "s", sessionToken: "t", origin: "")
    }
  }

  let timeline = Timeline()

  @Test func callersShareOneRequestAndItsFailure() {
    #expect(timeline.next(at: 0) == "wait, request")
    #expect(timeline.next(at: 5) == "wait")
    timeline.fail(at: 10)
    #expect(timeline.next(at: 10) == "fail")
    #expect(timeline.next(at: 11) == "wait, request")
  }

  @Test(arguments: [(3600, 2700), (900, 450), (0, 2), (-3600, 2)])
  func theRenewalPrecedesTheExpiry(lifetime: Int, due: Int) throws {
    try timeline.receive("a", for: lifetime)
    #expect(timeline.next(at: due - 1) == "a")
    #expect(timeline.next(at: due) == "a, request")
    #expect(timeline.next(at: due + 1) == "a")
    try timeline.receive("b", at: due + 1)
    #expect(timeline.next(at: due + 1) == "b")
  }

  @Test func afterAFailedRenewalCredentialsAreUsedUntilTheyAreRejected() throws {
    try timeline.receive("a")
    #expect(timeline.next(at: 2700) == "a, request")
    timeline.fail(at: 2700)
    #expect(timeline.next(at: 2729) == "a")
    #expect(timeline.next(at: 2730) == "a, request")
    timeline.fail(at: 3592)
    #expect(timeline.next(at: 3594) == "a, request")
    #expect(timeline.next(at: 3600) == "a")
    try timeline.reject("a")
    #expect(timeline.next(at: 3600) == "wait")
    timeline.fail(at: 3601)
    #expect(timeline.next(at: 3601) == "fail")
  }

  @Test func aRejectionDiscardsOnlyTheRejectedCredentials() throws {
    try timeline.receive("a")
    try timeline.reject("a")
    #expect(timeline.next(at: 1) == "wait, request")
    try timeline.receive("b", at: 1)
    try timeline.reject("a")
    #expect(timeline.next(at: 2) == "b")
  }
}
