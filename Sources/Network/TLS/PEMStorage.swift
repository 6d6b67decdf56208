import MartletFiles

/// The place of a client's certificate or authorities. The functions block on the disk.
package struct PEMStorage: Sendable {
  package let path: String
  package let read: @Sendable () throws(TLSError) -> PEMDocument
  private let write: @Sendable (PEMDocument) throws(TLSError) -> Void

  /// For a text that is a part of the file at `path`.
  package init(
    path: String,
    read: @escaping @Sendable () throws(TLSError) -> PEMDocument,
    write: @escaping @Sendable (PEMDocument) throws(TLSError) -> Void
  ) {
    self.path = path
    self.read = read
    self.write = write
  }

  /// For a PEM file.
  package init(file: String) {
    self.init(path: file) { () throws(TLSError) in
      PEMDocument(try TLSFiles.text(of: file))
    } write: { document throws(TLSError) in
      try Self.replace(file, with: document.text)
    }
  }

  /// Applies `change` to the current content, and stores the result if it differs. Other callers wait meanwhile.
  package func update(_ change: (inout PEMDocument) throws(TLSError) -> Void) throws(TLSError) {
    let lock: OpenFile? = try? OpenFile(reading: Files.parent(of: Files.followingLinks(path)))
    defer { lock?.close() }
    try? lock?.waitForLock()
    let stored: PEMDocument = try read()
    var document: PEMDocument = stored
    try change(&document)
    if document.text != stored.text { try write(document) }
  }

  /// Replaces a user's file with one rename. It keeps its owner and permissions, and a symbolic link to it stays.
  package static func replace(_ path: String, with text: String) throws(TLSError) {
    do throws(FileError) {
      let mode: Int = text.contains("PRIVATE KEY") ? 0o600 : 0o644
      let file: AtomicFile = try .replacing(path, suffix: ".part", permissions: mode)
      try file.temporary.write(Array(text.utf8))
      try file.commit(.ifPossible)
    } catch {
      throw .cannotWrite(file: path, reason: error.reason)
    }
  }
}
