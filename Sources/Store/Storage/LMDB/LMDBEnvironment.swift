import CMartletGuardedLMDB
import Glibc
import MartletBase
import MartletCompression
import MartletFiles
import Synchronization

/// One open LMDB environment.
///
/// It counts its users, so that `LMDBStorage` can close it when there are none left. LMDB's own lock file is
/// unlinked right after opening: `LMDBStorage` admits only one process anyway, and after the data file has
/// been renamed, two environments must not share one lock file.
final class LMDBEnvironment: @unchecked Sendable {
  // Safe to share: LMDB environments are thread-safe, and one writer at a time uses `committed` and `encoder`.
  let handle: OpaquePointer
  let database: MDB_dbi
  let mapBytes: Int
  /// How many read transactions, exports and copies use the environment.
  let uses = Atomic<Int>(0)
  /// Where the file is mapped. Both are set when the file is opened.
  private var mapStart: UnsafeMutableRawPointer?
  private(set) var pageBytes = 0
  let syncsCommits: Bool
  let prefersSpeed: Bool
  let memory: MemoryPlan
  let pageCache: PageCacheCalls
  let codec: RecordCodec
  private(set) lazy var encoder = RecordEncoder(codec, compresses: compresses, memory: memory)
  var committed = Committed()
  /// The `plainSpace` of the file at the last step of `extendIndex`.
  var spaceAtIndexStep: Int?
  /// See `DeletionPlan.deletedShares`. A block that is forgotten, as by a restart, is found again by its next deletion.
  var deletedShares: [ChangeRevision: Double] = [:]
  /// Whether a commit has tried to add the index. If that failed, flushes must not depend on it, and `extendIndex` is left to do it.
  var hasTriedIndex = false
  /// Set by a reader that has found damage in the index. The next commit records it.
  let isIndexDamaged = Atomic<Bool>(false)
  let indexBlockBytes: Int

  private let compresses: Bool
  private let isClosed = Atomic<Bool>(false)

  /// Opens the environment at `path`, or creates it with `options.encoding`; a read-only one must exist. With
  /// `options.syncsCommits`, what a writable one contains is durable on return, and so is each later commit; without it, a
  /// crash may leave the file in any state. Where the address space is limited, the map is smaller than
  /// `options.mapBytes`, but never smaller than `mapBytesMin` or the file. `isChecked` means that the file is not empty, and
  /// that the caller checks its pages before LMDB reads them. With `isRaw`, neither the format nor any record is read.
  init(
    path: String,
    _ options: LMDBStorage.Options,
    mapBytesMin: Int = 0,
    isChecked: Bool = false,
    isRaw: Bool = false
  ) throws(StorageError) {
    let isNew = isChecked ? false : try LMDBHeader.check(path: path)
    let isReadOnly = options.isReadOnly
    if isReadOnly, isNew { throw .notAStore(path: path, reason: "the file is missing or empty") }
    if isNew { try LMDBHeader.writeEmptyFile(path: path) }
    let lockFile = isReadOnly ? nil : try LMDBLockFile(for: path, readersMax: options.readersMax)
    defer { lockFile?.remove() }
    let opened = try Self.open(
      path: path,
      through: lockFile?.dataPath ?? path,
      mapBytes: options.mapBytes,
      mapBytesMin: mapBytesMin,
      readersMax: options.readersMax,
      moreFlags: (isReadOnly ? MDB_RDONLY | MDB_NOLOCK : 0)
        | (options.syncsCommits ? 0 : MDB_NOSYNC)
    )
    let stored: [UInt8]?
    var format: FileFormat?
    do throws(StorageError) {
      (database, stored) = try Self.openDatabase(opened.handle, path: path, options)
      if let stored, !isRaw {
        try FileFormat.checkVersion(in: stored, path: path)
        format = try FileFormat(decoding: stored, dataKey: options.encoding.key, path: path)
      }
    } catch {
      mdb_env_close(opened.handle)
      throw error
    }
    (handle, mapBytes) = opened
    syncsCommits = options.syncsCommits
    compresses = options.encoding.compresses
    prefersSpeed = options.prefersSpeed
    memory = options.memory
    pageCache = options.pageCache
    indexBlockBytes = options.indexBlockBytes
    codec = RecordCodec(
      path: path,
      format: format ?? FileFormat(dataKey: options.encoding.key),
      cacheBytes: options.cacheBytes
    )
    if stored == nil {
      try write(path: path) { writer throws(StorageError) in try writer.writeFormat() }
      try StorageError.wrapping(Files.syncDirectory(Files.parent(of: path)))
    } else if !isRaw {
      try readCommitted(path: path)
    }
    try locateMap(path: path)
    // Reading single pages through the descriptor must not read their neighbours too.
    posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM)
    guard !isNew, !isReadOnly, syncsCommits else { return }
    try LMDBHeader.settle(descriptor, pageBytes: pageBytes, path: path, options.disk)
    try cutOff(path: path)
  }

  deinit {
    close()
  }

  /// Closes the file and unmaps it. The environment must not be in use, or be used afterwards.
  func close() {
    guard !isClosed.exchange(true, ordering: .relaxed) else { return }
    mdb_env_close(handle)
  }

  /// Leaks the environment, whose write transaction a fault has interrupted; see `CGuardedLMDB.h`.
  func abandon() {
    isClosed.store(true, ordering: .relaxed)
  }

  private static func open(
    path: String,
    through link: String,
    mapBytes: Int,
    mapBytesMin: Int,
    readersMax: Int,
    moreFlags: Int32
  ) throws(StorageError) -> (handle: OpaquePointer, mapBytes: Int) {
    try StorageError.checkLibrary()
    let fileBytes = FileUtilities.size(of: path)
    let least = max(mapBytesMin, fileBytes + Self.mapSlackBytes)
    let wanted = max(mapBytes, fileBytes * 2, Self.mapBytesUsual, least)
    var mapBytes = AddressSpace.mapBytes(wanted: wanted, least: least)
    while true {
      var created: OpaquePointer?
      let made = mdb_env_create(&created)
      guard made == 0, let handle = created else {
        throw StorageError(lmdb: made, during: "creating an environment", path: path)
      }
      var status = mdb_env_set_mapsize(handle, mapBytes)
      martlet_mdb_guard(handle)
      if status == 0 { status = mdb_env_set_maxreaders(handle, UInt32(readersMax)) }
      let flags = UInt32(MDB_NOSUBDIR | MDB_NOTLS | MDB_NORDAHEAD | moreFlags)
      if status == 0 { status = mdb_env_open(handle, link, flags, 0o600) }
      if status == 0 { return (handle, mapBytes) }
      mdb_env_close(handle)
      // The address space is limited in a way that the system does not report. A smaller map is enough until
      // the file has grown.
      guard status == ENOMEM, mapBytes > least else {
        throw StorageError(writing: status, during: "opening the store", path: path)
      }
      mapBytes = max(mapBytes / 2, least)
    }
  }

  /// The smallest map to ask for, in bytes, where the address space is not limited: smaller ones save
  /// nothing.
  private static let mapBytesUsual = 16 << 20
  /// By how many bytes a map must at least exceed the file.
  private static let mapSlackBytes = 1 << 20

  /// Opens the main database and reads the value of `f`, which is nil in a new file.
  private static func openDatabase(
    _ handle: OpaquePointer,
    path: String,
    _ options: LMDBStorage.Options
  ) throws(StorageError) -> (MDB_dbi, [UInt8]?) {
    var transaction: OpaquePointer? = nil
    var database: MDB_dbi = 0
    func check(_ status: Int32) throws(StorageError) {
      try StorageError.check(status, during: "opening the store", path: path)
    }
    try check(martlet_mdb_txn_begin(handle, UInt32(MDB_RDONLY), &transaction))
    // The main database needs no commit to stay open.
    defer { mdb_txn_abort(transaction) }
    try check(mdb_dbi_open(transaction, nil, 0, &database))
    let cursor = try LMDBCursor(transaction, database, path: path)
    defer { cursor.close() }
    guard try NamedKey.format.withBytes(cursor.find) else {
      guard try cursor.move(MDB_FIRST) || options.isReadOnly else { return (database, nil) }
      throw .notAStore(path: path, reason: "the LMDB file belongs to another application")
    }
    var value = ByteWriter()
    try cursor.appendValue(to: &value)
    return (database, [UInt8](value.bytes))
  }

  /// Reads the summary and the dictionaries of an existing file.
  private func readCommitted(path: String) throws(StorageError) {
    committed.header = try LMDBHeader.newest(descriptor, path: path)
    let snapshot = try LMDBSnapshot(of: self, path: path)
    defer { snapshot.close() }
    var summary: StoreSummary = try snapshot.summary()
    summary.namedSpace = try snapshot.records.checkNamedKeys(summary)
    var dictionaries: [CompressionDictionary] = []
    while let bytes = try snapshot.records.content(of: NamedKey.dictionary(dictionaries.count + 1))
    {
      guard let dictionary = CompressionDictionary(bytes) else {
        throw .corrupt(path: path, reason: "a dictionary is invalid")
      }
      dictionaries.append(dictionary)
    }
    codec.dictionaries.withLock { $0 = dictionaries }
    codec.sequence.store(summary.sequence, ordering: .relaxed)
    committed.summary = summary
    committed.dictionaryCount = dictionaries.count
  }

  /// Finds where LMDB mapped the file, which LMDB does not report. The header of each page contains the
  /// page's number, and the format version lies on a page that begins shortly before it.
  private func locateMap(path: String) throws(StorageError) {
    pageBytes = try LMDBHeader.newest(descriptor, path: path).pageBytes
    let snapshot = try LMDBSnapshot(of: self, path: path)
    defer { snapshot.close() }
    let cursor = snapshot.records.cursor
    guard try NamedKey.format.withBytes(cursor.find), let value = cursor.valueAddress,
      let start = Self.mapStart(around: value, pageBytes: pageBytes)
    else { throw .corrupt(path: path, reason: "unsupported page size of \(pageBytes) bytes") }
    mapStart = start
  }

  /// The address at which the map that contains `value` begins, or nil when it is not found. It is aligned to
  /// the system's pages. Those of the file may be larger than these, if the file was made on a machine with
  /// larger pages.
  private static func mapStart(
    around value: UnsafeMutableRawPointer,
    pageBytes: Int
  ) -> UnsafeMutableRawPointer? {
    let systemPageBytes = sysconf(Int32(_SC_PAGESIZE))
    let step = min(pageBytes, systemPageBytes)
    let first = UInt(bitPattern: value) & ~UInt(step - 1)
    for distance in stride(from: 0, to: pageBytes, by: step) {
      guard let page = UnsafeMutableRawPointer(bitPattern: first - UInt(distance)) else { break }
      let (offset, overflow) = page.load(as: UInt64.self)
        .multipliedReportingOverflow(by: UInt64(pageBytes))
      guard !overflow, offset >= 2 * UInt64(pageBytes), offset < UInt64(first),
        let start = UnsafeMutableRawPointer(bitPattern: UInt(bitPattern: page) - UInt(offset))
      else { continue }
      // What looks like a page number may be data, so there must be a map at that address that begins with
      // LMDB's header. An asynchronous `msync` does nothing but fail for unmapped addresses. `mincore` would tell
      // too, but systemd's filter for services forbids it.
      guard UInt(bitPattern: start) % UInt(systemPageBytes) == 0,
        msync(start, systemPageBytes, MS_ASYNC) == 0, LMDBHeader.isHeader(start)
      else { continue }
      return start
    }
    return nil
  }
}

extension LMDBEnvironment {
  /// The length of the file in bytes up to the last page in use.
  var extentBytes: Int {
    var info = MDB_envinfo()
    martlet_mdb_env_info(handle, &info)
    return (min(max(info.me_last_pgno, 0), mapBytes / pageBytes - 1) + 1) * pageBytes
  }

  /// Drops what a failed commit wrote from the page cache; call it between two commits. If a later commit
  /// wrote the same data into the same cached pages, ext4 would consider it written already, and the disk
  /// would never get it.
  func discardFailedWrites(path: String) throws(StorageError) {
    try cutOff(path: path)
    // The failed commit also wrote to free pages before the file's end. The page cache only drops pages that
    // are not mapped.
    dropResidentPages()
    posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
  }

  /// Removes the pages at the end of the file that no successful commit uses.
  private func cutOff(path: String) throws(StorageError) {
    let end = try (Int(LMDBHeader.newest(descriptor, path: path).lastPage) + 1) * pageBytes
    guard FileUtilities.size(of: descriptor) > end else { return }
    guard ftruncate(descriptor, end) == 0 else {
      throw StorageError(writing: errno, during: "truncating uncommitted pages", path: path)
    }
  }

  /// Whether LMDB refuses every transaction, as it does after it failed to write a header.
  var isBroken: Bool {
    var transaction: OpaquePointer?
    let status = martlet_mdb_txn_begin(handle, UInt32(MDB_RDONLY), &transaction)
    if status == 0 { mdb_txn_abort(transaction) }
    return status == MDB_PANIC
  }

  /// The offset in the file of the root page of a read transaction, or of a later transaction that has replaced its
  /// header. It is not verified.
  func rootOffset(ofTransaction number: Int) -> Int? {
    guard let mapStart else { return nil }
    var root: UInt64 = 0
    let field = mapStart + (number & 1) * pageBytes + LMDBHeader.mainRootOffset
    guard martlet_mdb_copy(&root, field, MemoryLayout<UInt64>.size) == 0 else { return nil }
    return LMDBPage.offset(ofPage: root, pageBytes: pageBytes)
  }

  /// The part of the file that holds the value at a cursor's position; nil if the cursor's transaction has written it.
  func place(ofValueAt cursor: LMDBCursor) -> Range<Int>? {
    guard let mapStart, let address = cursor.valueAddress,
      (0..<mapBytes).contains(address - mapStart)
    else { return nil }
    return address - mapStart..<address - mapStart + cursor.valueBytes
  }

  /// False if the value at a cursor's position has pages of its own, and their header is wrong. LMDB trusts that header when it frees
  /// the pages.
  func hasSoundOverflowHeader(at cursor: LMDBCursor) -> Bool {
    let headerBytes = LMDBPage.Header.byteCount
    guard let mapStart, let place = place(ofValueAt: cursor),
      place.lowerBound % pageBytes == headerBytes
    else { return true }
    return withUnsafeTemporaryAllocation(byteCount: headerBytes, alignment: 8) { bytes in
      let start = place.lowerBound - headerBytes
      guard martlet_mdb_copy(bytes.baseAddress, mapStart + start, headerBytes) == 0 else {
        return false
      }
      let header = LMDBPage.Header(UnsafeRawBufferPointer(bytes))
      return header.kind == .overflow && header.number == start / pageBytes
        && header.runPages == LMDBPage.runPages(forData: place.count, pageBytes: pageBytes)
    }
  }

  /// Tells the kernel how the mapped file is about to be read (`MADV_…`).
  func advise(_ advice: Int32) {
    madvise(mapStart, extentBytes, advice)
  }

  /// Removes the file's resident pages from the process. They stay in the page cache, and reading them maps
  /// them again.
  func dropResidentPages() {
    advise(Int32(MADV_DONTNEED))
  }

  /// LMDB's descriptor of the file.
  var descriptor: Int32 { Self.descriptor(of: handle) }

  static func descriptor(of handle: OpaquePointer?) -> Int32 {
    var descriptor: Int32 = -1
    mdb_env_get_fd(handle, &descriptor)
    return descriptor
  }

  /// The unit in which `stat` reports a file's disk space.
  static let blockBytes = 512

  /// The size of the file, its allocated size, and the size of the pages that hold data, in bytes.
  func sizes() -> (onDisk: Int, allocated: Int, occupied: Int) {
    var status = stat()
    fstat(descriptor, &status)
    let onDisk = Int(status.st_size)
    var statistics = MDB_stat()
    martlet_mdb_env_stat(handle, &statistics)
    return (
      onDisk, min(Int(status.st_blocks) * Self.blockBytes, onDisk),
      max(0, min(bytes(of: statistics), onDisk))
    )
  }

  /// The size in bytes of the pages that `statistics` counts, and of the two header pages.
  func bytes(of statistics: MDB_stat) -> Int {
    let metaPages = 2
    // The counts come from a header that nobody has checked, so adding them up must not trap.
    let pages =
      metaPages &+ statistics.ms_branch_pages &+ statistics.ms_leaf_pages
      &+ statistics.ms_overflow_pages
    return pages &* pageBytes
  }
}
