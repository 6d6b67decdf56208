extension Martletpb.MemoryReport {
  /// By the names that the metrics and the JSON output of `martletctl status` share.
  package var holders: [(name: String, bytes: Int64)] {
    [
      ("key_index", keyIndexBytes), ("leases", leaseBytes), ("memtables", memtableBytes),
      ("log", logBytes), ("caches", cacheBytes), ("clients", clientBytes),
    ]
  }
}
