import MartletEtcdFiles
import MartletFiles
package import MartletMemberFiles
import MartletRaft
package import MartletRepair

/// An operator's decisions about a member's repairs: which files it uses, and which it keeps. All methods throw
/// `MigrationError`, `DataDirectoryError`, `FileError` or `LogError`.
package struct OfflineRepair {
  /// A store and a log that the member does not use.
  package struct Listed: Sendable {
    /// Nil for the files that are still in place, and wait for a replacement.
    package let name: SetAsideName?
    package let label: SetAsideLabel
    package let place: SetAsideFiles.Place
    package let bytes: Int
  }

  private let path: String
  private let logPath: String
  private let files: RepairFiles
  private let setAside: SetAsideFiles

  /// Without `logDirectory`, the log is where it was when the member last ran.
  package init(dataDirectory path: String, logDirectory: String?) throws {
    self.path = path
    files = RepairFiles(dataDirectory: path)
    let last = files.members.read()?[RepairFiles.logLocationField] ?? ""
    logPath = logDirectory ?? (last.isEmpty ? path + "/member/log" : last)
    setAside = SetAsideFiles(databasePath: path + "/member/db", logPath: logPath)
    try OfflineDirectory.checkExists(path, logDirectory: logPath)
  }

  private var record: RepairRecord? {
    RepairRecord(reading: files.record, hasStagedFiles: setAside.hasStagedFiles)
  }

  /// Oldest first. The member may be running.
  package func list() throws -> [Listed] {
    var all = try setAside.copies().map { Listed($0.name, $0.label, setAside.place(of: $0.name)) }
    if let record, record.keepsFilesInPlace {
      all.append(Listed(nil, record.label, setAside.current))
    }
    return all
  }

  /// The member may be running.
  package func delete(_ text: String) throws {
    let name = try existing(text)
    if let record, record.step.next != nil, [record.source, record.target].contains(name) {
      throw failure("\(name) is being moved; start the member, or repeat the interrupted command")
    }
    try setAside.delete(name)
  }

  /// Makes the stopped member use the named files again, or without a name, those that are still in place. The files that
  /// it has used meanwhile are set aside; the result is their name. After an interruption, the same call completes it.
  package func restore(_ text: String?, keyring: Keyring?) throws -> SetAsideName? {
    let directory = try open()
    defer { directory.close() }
    let steps = RepairSteps(directory)
    let pending = steps.record
    let isRepeated =
      [.displace, .putBack, .restored].contains(pending?.step)
      && pending?.source?.description == text
    let record = try steps.complete()
    if isRepeated { return text == nil ? nil : pending?.target }
    let name = try text.map { try existing($0) }
    guard name != nil || record?.keepsFilesInPlace == true else {
      throw failure("no files wait for a replacement; specify a name from `set-aside list`")
    }
    let place = name.map(setAside.place) ?? setAside.current
    guard place.hasStore, place.hasLog else {
      throw failure(
        "nothing was changed, because \(place.hasStore ? place.log : place.store) lacks its files"
      )
    }
    // Without the key, less may be known about the log, which makes the rules for repairs stricter.
    let key = keyring == nil ? nil : try directory.readDataKey(with: keyring)
    return try steps.putBack(name, try steps.stateFromLog(key: key))
  }

  /// Makes a stopped, diverged member give up its history at its next start. It may be repeated.
  package func resync() throws {
    let directory = try open()
    defer { directory.close() }
    let steps = RepairSteps(directory)
    // An interrupted `restore` ends the divergence.
    let record = try steps.complete()
    if let divergence = files.divergence { return try steps.resync(divergence) }
    guard record?.label.reason == .diverged else {
      throw failure("this member has not diverged from its leader; nothing was changed")
    }
  }

  /// Lets a stopped copy take its member's place at its next start, also without the peers' consent.
  package func confirmMove() throws {
    let directory = try open()
    defer { directory.close() }
    try directory.refuseStandby()
    try files.mark(as: .moved)
  }

  private func open() throws -> DataDirectory {
    try QuorumRecovery.checkOwner(of: path)
    return try DataDirectory.openChecked(path: path, logPath: logPath)
  }

  private func existing(_ text: String) throws -> SetAsideName {
    let names = try setAside.names()
    if let name = SetAsideName(text), names.contains(name) { return name }
    let known = names.isEmpty ? "none" : names.map(\.description).joined(separator: ", ")
    throw failure("no set-aside files are named \(text.debugDescription); it has \(known)")
  }

  private func failure(_ reason: String) -> MigrationError { .file(path: path, reason: reason) }
}

extension OfflineRepair.Listed {
  fileprivate init(_ name: SetAsideName?, _ label: SetAsideLabel, _ place: SetAsideFiles.Place) {
    self.init(name: name, label: label, place: place, bytes: place.bytes)
  }
}
