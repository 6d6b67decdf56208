import FoundationEssentials
import MartletBase
import MartletHTTPClient

extension S3Store {
  /// A page may be empty, or have only foreign keys. This many in a row mean that the listing will not end.
  private static let fruitlessPagesMax = 1000
  private static let foldersMax = 100_000
  /// The next call of `removeAbandonedUploads` continues with the uploads that remain.
  private static let uploadPagesMax = 100

  /// The effect of one page on a listing.
  private enum PageResult { case progress, nothing, done }

  func folders() throws -> [String] { try folders(in: "") }

  func folders(in parent: String) throws -> [String] {
    let parent = try ObjectName.prefix(of: parent)
    var folders: Set<String> = []
    try listPages(["prefix": prefix + parent, "delimiter": "/"]) { page in
      let count = folders.count
      for entry in page.all("CommonPrefixes") {
        let folder = try name(ofKey: entry["Prefix"], in: page).dropFirst(parent.count).dropLast()
        if ObjectName.isComponent(folder) { folders.insert(String(folder)) }
      }
      guard folders.count <= Self.foldersMax else {
        throw invalidListing("more than \(Self.foldersMax) folders")
      }
      return folders.count > count ? .progress : .nothing
    }
    return folders.sorted()
  }

  func list(_ folder: String, after start: String?, _ visit: (StoredObject) throws -> Bool) throws {
    let folder = try ObjectName.prefix(of: folder)
    var query = ["prefix": prefix + folder]
    // Some servers list nothing if the start lies outside the prefix.
    if let start, start.hasPrefix(folder) { query["start-after"] = prefix + start }
    var previous = ""
    try listPages(query) { page in
      var result = PageResult.nothing
      for entry in page.all("Contents") {
        let name = try name(ofKey: entry["Key"], in: page)
        guard ObjectName.isValid(name), name.hasPrefix(folder), name > start ?? "" else { continue }
        guard name > previous else { throw invalidListing("\(name) is out of order") }
        guard let bytes = entry["Size"].flatMap({ Int($0) }), bytes >= 0 else {
          throw invalidListing("\(name) has no size")
        }
        guard try visit(StoredObject(name: name, bytes: bytes)) else { return .done }
        previous = name
        result = .progress
      }
      return result
    }
  }

  /// The length of an object, or nil if it does not exist.
  func size(of name: String) throws -> Int? {
    var bytes: Int?
    try listPages(["prefix": prefix + name, "max-keys": "1"]) { page in
      let entry = try page.all("Contents").first {
        try self.name(ofKey: $0["Key"], in: page) == name
      }
      bytes = entry?["Size"].flatMap { Int($0) }
      return .done
    }
    return bytes
  }

  func removeAbandonedUploads(_ folder: String, olderThan age: Duration) throws {
    let folder = try ObjectName.prefix(of: folder)
    let limit = Int(Date.now.timeIntervalSince1970) - Int(age.components.seconds)
    var query = ["uploads": "", "prefix": prefix + folder]
    for _ in 0..<Self.uploadPagesMax {
      let page = try fetch("ListMultipartUploadsResult", query)
      for upload in page.all("Upload") {
        let name = try name(ofKey: upload["Key"], in: page)
        guard ObjectName.isValid(name), name.hasPrefix(folder), let id = upload["UploadId"],
          !id.isEmpty
        else { continue }
        let began = try upload["Initiated"].flatMap(Self.seconds) ?? timeOfParts(name, uploadID: id)
        guard let began, began <= limit else { continue }
        let request = S3Request(method: "DELETE", key: prefix + name, query: ["uploadId": id])
        try client.retrying("\(url)/\(name)") { try send(request, ignoring: "NoSuchUpload") }
      }
      let previous = query
      query["key-marker"] = page["NextKeyMarker"]
      query["upload-id-marker"] = page["NextUploadIdMarker"]
      guard page["IsTruncated"] == "true", query != previous else { return }
    }
  }

  /// When the latest of an upload's first parts arrived. SeaweedFS does not list when an upload began.
  private func timeOfParts(_ name: String, uploadID: String) throws -> Int? {
    try client.retrying("\(url)/\(name)") {
      do {
        let request = S3Request(method: "GET", key: prefix + name, query: ["uploadId": uploadID])
        let parts = try client.send(request).root("ListPartsResult").all("Part")
        return parts.compactMap { $0["LastModified"].flatMap(Self.seconds) }.max()
      } catch let failure as S3Failure where failure.code == "NoSuchUpload" {
        return nil
      }
    }
  }

  /// Passes the pages of ListObjectsV2 to `process`.
  private func listPages(
    _ query: [String: String],
    _ process: (XMLElement) throws -> PageResult
  ) throws {
    var query = query
    query["list-type"] = "2"
    // Foreign keys may contain characters that XML cannot represent.
    query["encoding-type"] = "url"
    var fruitlessPages = 0
    while fruitlessPages < Self.fruitlessPagesMax {
      let page = try fetch("ListBucketResult", query)
      let result = try process(page)
      guard result != .done, page["IsTruncated"] == "true" else { return }
      guard let token = page["NextContinuationToken"], !token.isEmpty,
        query.updateValue(token, forKey: "continuation-token") != token
      else { throw invalidListing("a truncated page has no new continuation token") }
      fruitlessPages = result == .progress ? 0 : fruitlessPages + 1
    }
    throw invalidListing("\(fruitlessPages) pages in a row contain nothing of a backup")
  }

  private func fetch(_ document: String, _ query: [String: String]) throws -> XMLElement {
    try client.retrying(url) {
      try client.send(S3Request(method: "GET", query: query)).root(document)
    }
  }

  /// Removes the store's prefix from a key in a listing.
  private func name(ofKey key: String?, in page: XMLElement) throws -> String {
    let bytes = Array((key ?? "").utf8)
    var readings = [bytes]
    if page["EncodingType"] == "url", PercentCoding.invalidEscape(in: bytes) == nil {
      // Amazon encodes a space as "+", other servers as "%20", and some leave certain fields unencoded.
      readings = [PercentCoding.decode(bytes, isForm: true), PercentCoding.decode(bytes), bytes]
    }
    guard key != nil, let match = readings.first(where: { $0.starts(with: prefix.utf8) }) else {
      throw invalidListing("the key \(S3Failure.quote(key ?? "")) is outside the prefix")
    }
    let name = match.dropFirst(prefix.utf8.count)
    // S3 allows no longer key. An empty name is invalid, so the callers ignore it.
    return name.count > 1024 ? "" : String(decoding: name, as: UTF8.self)
  }

  private func invalidListing(_ detail: String) -> ObjectStoreError {
    ObjectStoreError(.unavailable, "\(url): invalid listing from the server: \(detail)")
  }

  /// Converts a time such as `2026-12-25T10:15:00.000Z` to seconds since 1970.
  private static func seconds(_ text: String) -> Int? {
    try? Int(Date(text, strategy: .iso8601).timeIntervalSince1970)
  }
}
