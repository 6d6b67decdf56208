import MartletThreads
import Synchronization

/// Objects below a prefix of an S3 bucket.
final class S3Store: ObjectStore {
  /// S3's limit for one request.
  private static let deletionsMax = 1000

  let url: String
  /// Empty, or with a slash at the end.
  let prefix: String
  let client: S3Client
  /// The size of the largest upload so far, finished or not.
  let largestUploadBytes = Atomic<Int>(0)
  /// See `lastDownload`.
  let downloadTime = Mutex<MonotonicTime?>(nil)
  /// Set once single deletions have succeeded where a batch was rejected.
  private let rejectsBatches = Atomic<Bool>(false)

  init(
    bucket: String,
    prefix: String,
    url: String,
    retries: RetryPolicy,
    allowsInstanceRole: Bool,
    environment: (String) -> String?
  ) throws(ObjectStoreError) {
    func variable(_ name: String) -> String? { environment(name).flatMap { $0.isEmpty ? nil : $0 } }
    self.url = url
    self.prefix = prefix
    do {
      client = try S3Client(
        bucket: bucket,
        retries: retries,
        allowsInstanceRole: allowsInstanceRole,
        variable: variable
      )
    } catch {
      throw ObjectStoreError(error.kind, "\(url): \(error)")
    }
  }

  func read(_ name: String, _ consume: (UnsafeRawBufferPointer) throws -> Void) throws {
    try ObjectName.check(name)
    var download = S3Download()
    try withoutActuallyEscaping(consume) { consume in
      try client.retrying("\(url)/\(name)", progress: download.deliveredBytes) {
        guard !download.isComplete else { return }
        let request = S3Request(method: "GET", key: prefix + name, headers: download.resume())
        try client.send(request) { head, bytes in
          let fresh = try download.accept(bytes, of: head)
          guard !fresh.isEmpty else { return }
          self.downloadTime.withLock { $0 = .now }
          try consume(fresh)
        }
        try download.checkEnd()
      }
    }
  }

  func create(_ name: String) throws -> any ObjectUpload {
    try ObjectName.check(name)
    guard !client.isCancelled else { throw ObjectStoreError(.cancelled, "\(url): cancelled") }
    return S3Upload(store: self, name: name)
  }

  /// S3 does not order the deletions of one request, so a request covers only neighbors in the same folder.
  func delete(_ names: [String]) throws {
    for name in names { try ObjectName.check(name) }
    func folder(_ name: String) -> Substring {
      name[..<(name.lastIndex(of: "/") ?? name.startIndex)]
    }
    var rest = names[...]
    while let first = rest.first {
      let batch = rest.prefix(Self.deletionsMax).prefix { folder($0) == folder(first) }
      rest = rest.dropFirst(batch.count)
      let triesBatch = batch.count > 1 && !rejectsBatches.load(ordering: .relaxed)
      if triesBatch, try deleteAtOnce(batch) { continue }
      for name in batch {
        try client.retrying("\(url)/\(name)") {
          try send(S3Request(method: "DELETE", key: prefix + name), ignoring: "NoSuchKey")
        }
      }
      if triesBatch { rejectsBatches.store(true, ordering: .relaxed) }
    }
  }

  func cancel() { client.cancel() }

  /// Makes one attempt, for which the error `code` counts as success.
  func send(_ request: S3Request, ignoring code: String) throws {
    do {
      try client.send(request)
    } catch let failure as S3Failure where failure.code == code {}
  }

  /// Returns false if the server rejects the request. Providers that lack batched deletions differ in their errors.
  private func deleteAtOnce(_ names: ArraySlice<String>) throws -> Bool {
    let objects = names.map { "<Object><Key>\(XMLElement.escape(prefix + $0))</Key></Object>" }
    let body = "<Delete><Quiet>true</Quiet>\(objects.joined())</Delete>"
    let request = S3Request(method: "POST", query: ["delete": ""], body: Array(body.utf8))
    return try client.retrying(url) {
      let response: S3Client.Response
      do {
        response = try client.send(request)
      } catch let failure as S3Failure where !failure.isTransient {
        return false
      }
      guard let result = response.document, result.name == "DeleteResult" else { return false }
      for error in result.all("Error") where error["Code"] != "NoSuchKey" {
        var failure = S3Failure(
          head: response.head,
          document: error,
          endpoint: client.endpoint,
          sent: nil
        )
        failure.description = "cannot delete \(S3Failure.quote(error["Key"] ?? "")): \(failure)"
        throw failure
      }
      return true
    }
  }
}
