import Glibc
import MartletBase
import MartletConfiguration
import MartletConversion
import MartletCrypto
import MartletEtcdFiles
import MartletFiles
import MartletLog
import MartletMemberFiles
import MartletMembership
import MartletRaft
import MartletRepair
import MartletReplica
import MartletStandby
import MartletStartRules
import MartletStorage

/// Look: reads a data directory. It writes nothing, and needs no lock.
struct DirectorySurvey {
  let directory: DataDirectory
  private(set) var facts = DirectoryFacts(.empty)
  /// What was read for a take-over.
  private(set) var etcd: EtcdTakeOver.Source?
  /// Set if the store is intact so far, and has to be converted.
  private(set) var conversion: ConversionFacts?
  /// Set if another process has the lock. Its store and its log are then not read.
  private(set) var user: DataDirectoryError?
  /// Why the facts are incomplete. Damage is a fact instead.
  private(set) var failure: (any Error)?
  private let stamp: [String]
  private let compressesStore: Bool
  private let memory: MemoryPlan

  enum Depth { case stateFiles, metadata, records }

  init(
    _ directory: DataDirectory,
    _ configuration: ResolvedConfiguration,
    _ depth: Depth,
    _ report: @escaping ProgressReport = { _ in }
  ) {
    self.directory = directory
    stamp = Self.stamp(of: directory)
    compressesStore = configuration.source.compressesStore
    memory = configuration.source.memory
    do { try directory.checkIsUnused() } catch { user = error }
    do {
      let takeOver = EtcdTakeOver(configuration)
      try takeOver.isDue ? readEtcd(takeOver, report) : read(configuration.keyring, depth)
    } catch {
      failure = error
    }
  }

  mutating func forgetData() { facts.data = nil }

  var isCurrent: Bool { stamp == Self.stamp(of: directory) }

  private static func stamp(of directory: DataDirectory) -> [String] {
    directory.files.filter { $0.path != StateFile.lock.path(in: directory.path) }.map {
      path,
      info in
      "\(path) \(info.st_ino) \(info.st_size) \(info.st_mtim.tv_sec).\(info.st_mtim.tv_nsec)"
    }
  }

  private mutating func readEtcd(
    _ takeOver: EtcdTakeOver,
    _ report: @escaping ProgressReport
  ) throws {
    try directory.checkLayout(takesOver: true)
    try takeOver.checkFiles(in: directory)
    do {
      etcd = try takeOver.read(report)
    } catch MigrationError.file where user != nil {
      // Files that are being written can look damaged.
    }
    facts.content = .etcd(etcd?.members)
  }

  private mutating func read(_ keyring: Keyring?, _ depth: Depth) throws {
    let path = directory.path
    let steps = RepairSteps(directory)
    do throws(DataDirectoryError) {
      try directory.checkLayout(takesOver: false)
      guard let identity = directory.identity else { return }
      facts.content = .member(identity)
    } catch {
      guard error.isDamage else { throw error }
      facts.content = .unidentified(error)
      facts.logOwner =
        SegmentedLog.remains(directory: directory.logPath, files: PosixFileSystem()).metadata
    }
    facts.stateFiles = Set(StateFile.allCases.filter { $0.exists(in: path) })
    facts.members = KnownMembers(dataDirectory: path)
    facts.place = PlaceRecord(dataDirectory: path)
    facts.repair = steps.record
    facts.divergence = steps.files.divergence
    facts.copyMark = steps.files.copyMark
    facts.location = FileLocation(ofDataDirectory: path)
    facts.standby = StandbyRecord(in: path).map { $0.promotion == nil ? .following : .promoted }
    facts.hasLog = steps.setAside.current.hasLog
    facts.hasLogLock = Files.exists("\(directory.logPath)/\(SegmentNames.lock)")
    do {
      try directory.checkEtcdFiles()
    } catch {
      // etcd's file may have been copied over the store, which needs another remedy.
      _ = try StoreLink(dataDirectory: path).storeFile()
      throw error
    }
    var data = DataFacts()
    let key: SecretKey? = try Self.noting(&data.damage) { try directory.readDataKey(with: keyring) }
    guard user == nil, depth != .stateFiles, [nil, .restored].contains(facts.repair?.step),
      let id = directory.identity?.memberID ?? facts.members?.memberID,
      let cluster = directory.identity?.clusterID ?? facts.members?.table.clusterID,
      !(directory.identity?.isStandby == true && facts.standby == .promoted)
    else { return }
    data.isLogCopy = SegmentedLog.isCopy(directory: directory.logPath, files: PosixFileSystem())
    data.isLiveCopy = SegmentedLog.isLiveCopy(
      directory: directory.logPath,
      files: PosixFileSystem()
    )
    if data.damage == nil {
      try readStores(into: &data, of: cluster, key, isVerified: depth == .records)
    }
    if data.damage == nil, facts.hasLog {
      try readLog(into: &data, of: LogMetadata(clusterID: cluster, memberID: id), key)
    }
    if data.damage != nil { conversion = nil }
    facts.data = data
  }

  private mutating func readStores(
    into data: inout DataFacts,
    of cluster: ClusterID,
    _ key: SecretKey?,
    isVerified: Bool
  ) throws {
    func read(_ file: String, isVerified: Bool) throws -> DataFacts.Store? {
      if try LMDBStorage.isBlank(file) { return nil }
      if let old = try OldStore(at: file, dataKey: key, memory: memory) {
        if isVerified { try old.verify() }
        conversion = ConversionFacts(of: directory, with: old, compresses: compressesStore)
        return try DataFacts.Store { try old.metadata($0) }
      }
      let base = try LMDBStorage.inspecting(file, key: key, isVerified: isVerified)
      defer { base.close() }
      return try DataFacts.Store { try base.metadata($0) }
    }
    do {
      let file: String = try StoreLink(dataDirectory: directory.path).storeFile()
      // The start that has set the marker has found damage in a record.
      let isSuspect: Bool = data.isLiveCopy || facts.stateFiles.contains(.verifyAtStart)
      data.store = try Self.noting(&data.damage) {
        try read(file, isVerified: isVerified || isSuspect)
      }
    } catch DataDirectoryError.twoStores(let path) where data.isLiveCopy {
      var torn: Damage?
      data.hasTwoStores = true
      data.store = try Self.noting(&torn) { try read(directory.databaseFile, isVerified: true) }
      data.linkedStore = try Self.noting(&torn) {
        try read(DataDirectory.etcdDatabase(path: path), isVerified: true)
      }
      guard (data.linkedStore ?? data.store)?.metadata.members.clusterID == cluster else {
        throw DataDirectoryError.twoStores(path)
      }
    }
  }

  private func readLog(into data: inout DataFacts, of owner: LogMetadata, _ key: SecretKey?) throws
  {
    let applied: LogIndex? = [data.store, data.linkedStore].compactMap(\.?.metadata.applied.index)
      .max()
    func read(ignoresWitness: Bool) throws(LogError) -> RecoveredLog? {
      let log: RecoveredLog = try SegmentedLog.read(
        directory: directory.logPath,
        files: PosixFileSystem(),
        metadata: owner,
        key: key,
        from: applied ?? .zero,
        ignoresWitness: ignoresWitness
      )
      return log.isNew ? nil : log
    }
    do {
      data.log = try read(ignoresWitness: false)
    } catch {
      guard let damage = Damage(error) else { throw error }
      guard data.isLiveCopy, case .damaged(_, _, let kind) = error,
        [.lostEnd, .missingSegment, .missingEntries].contains(kind)
      else {
        data.damage = damage
        return
      }
      data.shortLog = damage
      data.log = try? read(ignoresWitness: true)
    }
  }

  /// Returns nil and sets `damage` instead of throwing evidence of it.
  private static func noting<Value>(
    _ damage: inout Damage?,
    _ read: () throws -> Value?
  ) throws -> Value? {
    do {
      return try read()
    } catch let error where Damage(error) != nil {
      damage = Damage(error)
      return nil
    }
  }
}

extension DataDirectory {
  var folders: [String] { [path, path + "/member", databasePath, logPath] }

  /// The regular files of Martlet and etcd.
  var files: [(path: String, info: stat)] {
    (folders.dropFirst() + [path + "/member/snap", path + "/member/wal"]).flatMap { folder in
      ((try? Files.list(folder)) ?? []).compactMap { name in
        var info = stat()
        return stat("\(folder)/\(name)", &info) == 0 && info.st_mode & S_IFMT == S_IFREG
          ? ("\(folder)/\(name)", info) : nil
      }
    }
  }
}
