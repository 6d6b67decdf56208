/// What the progress responses of a shared stream prove about its watches. A value without I/O.
///
/// A response applies only to the watches that existed when it was requested. Members ignore some requests, so all that is
/// known is that the nth response belongs to the nth request or a later one.
struct StreamProgress {
  /// Whether the member is known to respond only after the events (`ProgressOrder`).
  var isInOrder = false
  private(set) var requestCount = 0
  private var responseCount = 0
  private var revision: Int64 = 0

  mutating func requested() {
    requestCount += 1
  }

  mutating func received(_ revision: Int64) {
    responseCount += 1
    self.revision = revision
  }

  /// The revision up to which a watch has all events. `count` was `requestCount` when its creation was confirmed.
  func revision(forWatchAfterRequest count: Int) -> Int64? {
    isInOrder && responseCount > count ? revision : nil
  }
}
