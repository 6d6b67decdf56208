/// Named, immutable objects in a directory or in an S3 bucket.
///
/// Names are relative to the store's URL, and consist of ASCII letters, digits, `-` and `.`, with `/` between folders. All
/// methods block, so they belong on a thread of their own, and several threads may call them at once. They retry transient
/// failures (`RetryPolicy`), and otherwise throw `ObjectStoreError` or the error of the caller's closure.
package protocol ObjectStore: Sendable {
  /// The URL for messages, without a slash at the end.
  var url: String { get }

  /// The folders at the top level, sorted and without slashes.
  func folders() throws -> [String]

  /// The folders directly below `folder`, sorted and without slashes.
  func folders(in folder: String) throws -> [String]

  /// Visits the objects below `folder` whose names sort after `start`, in ascending order, until `visit` returns false.
  /// A folder that does not exist is empty, but the directory or bucket must exist.
  func list(_ folder: String, after start: String?, _ visit: (StoredObject) throws -> Bool) throws

  /// Passes an object's bytes to `consume` in order, in pieces of any size.
  func read(_ name: String, _ consume: (UnsafeRawBufferPointer) throws -> Void) throws

  /// Begins an object, which appears whole when the upload is finished. It replaces an object of the same name.
  func create(_ name: String) throws -> any ObjectUpload

  /// Deletes objects, in this order. Missing ones are ignored.
  func delete(_ names: [String]) throws

  /// Removes the remains of uploads below `folder` that were interrupted more than `age` ago.
  func removeAbandonedUploads(_ folder: String, olderThan age: Duration) throws

  /// Makes calls in progress and all later ones throw `cancelled`, as far as they can be interrupted.
  func cancel()
}

extension ObjectStore {
  /// Visits every object. Stores that can list one level have an implementation of their own.
  package func folders(in folder: String) throws -> [String] {
    let start = try ObjectName.prefix(of: folder).count
    var names: Set<String> = []
    try list(folder, after: nil) { object in
      let parts = object.name.dropFirst(start).split(separator: "/")
      if parts.count > 1 { names.insert(String(parts[0])) }
      return true
    }
    return names.sorted()
  }
}

/// An object that is being written, with bounded memory. Releasing it before `finish` discards the object.
package protocol ObjectUpload: AnyObject {
  func write(_ bytes: UnsafeRawBufferPointer) throws
  /// Returns when the object is durable and visible.
  func finish() throws
}

/// One line of a listing.
package struct StoredObject: Hashable, Sendable {
  package var name: String
  package var bytes: Int

  package init(name: String, bytes: Int) {
    self.name = name
    self.bytes = bytes
  }
}

/// Why a call of an `ObjectStore` failed.
package struct ObjectStoreError: Error, Hashable, CustomStringConvertible {
  package enum Kind: Sendable {
    /// The URL or an environment variable is invalid.
    case configuration
    /// The object does not exist.
    case missing
    /// The object exists, but its storage class allows no immediate read.
    case archived
    /// The credentials or permissions were rejected.
    case denied
    /// The directory or bucket does not exist, cannot be reached, or has failed.
    case unavailable
    case cancelled
  }

  package var kind: Kind
  /// The cause, with the URL that it concerns. It never contains credentials.
  package var description: String

  package init(_ kind: Kind, _ description: String) {
    self.kind = kind
    self.description = description
  }
}
