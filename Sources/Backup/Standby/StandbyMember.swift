import Glibc
import Logging
import MartletBackupFormat
import MartletBase
import MartletFollower
import MartletMember
import MartletMemberFiles
import MartletReplica
import MartletStorage

/// A running standby, as its `BackupFollower` uses it.
struct StandbyMember: FollowerHost {
  private let member: LocalMember
  private let storage: LMDBStorage
  /// The directory of the store's file.
  private let directory: String
  private let record: StoredRecord

  init(_ member: LocalMember, _ files: MemberFiles, _ record: StoredRecord) {
    self.member = member
    self.record = record
    storage = files.base
    directory = files.directory.databasePath
  }

  var logger: Logger { member.logger }
  var clusterID: ClusterID { member.clusterID }
  var applied: LogIndex { member.status.current.applied }

  func call<Response>(_ call: ReplicaCall<Response>) -> Response? {
    member.replica.callAndWait(call)
  }

  func flush() throws {
    try member.replica.askAndWait(ifStopped: .failure(.stopped)) { .flushAll($0) }.get()
  }

  func replaceStore(
    load: (any ReplayStorage) throws -> LoadedBase,
    admit: (LoadedBase) throws -> Void,
    install: (ReceivedSnapshot) throws -> Void
  ) throws {
    let path: String = SnapshotFiles.newIncomingPath(in: directory)
    do {
      let loaded: LoadedBase = try createStore(at: path, load)
      try admit(loaded)
      try storage.prepareInstall(from: path)
      do {
        try install(loaded.snapshot)
      } catch {
        storage.abandonInstall()
        throw error
      }
    } catch {
      SnapshotFiles.remove(path)
      throw error
    }
  }

  private func createStore(
    at path: String,
    _ load: (any ReplayStorage) throws -> LoadedBase
  ) throws -> LoadedBase {
    var options = LMDBStorage.Options(memory: storage.memory)
    options.syncsCommits = false
    options.encoding = storage.encoding
    let file = try LMDBStorage(path: path, options: options)
    defer {
      file.close()
      unlink(path + ".owner")
    }
    let loaded: LoadedBase = try load(file)
    try file.sync()
    return loaded
  }

  var allowsSecondIndex: Bool { member.memory.allowsSecondIndex }

  var requiresEncryption: Bool { record.current.requiresEncryption }

  func requireEncryption() throws { try record.update { $0.requiresEncryption = true } }

  var baseIndex: LogIndex { record.current.baseIndex }

  func noteBase(at index: LogIndex) throws { try record.update { $0.baseIndex = index } }
}
