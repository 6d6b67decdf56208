extension Martletpb.LoadRow {
  /// The load by which `TopRequest.combined` sorts, in thousandths.
  package var combined: Int64 {
    let held: Int64 = (watchers &+ leases) &* 1000
    return requests &+ events &+ (bytesIn &+ bytesOut) / 1024 &+ time / 8 &+ held
  }
}
