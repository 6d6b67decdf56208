import MartletFlags

/// Decides where a setting may make a member write. A root client is not root on the member's machine, so that is only
/// below `--setting-dirs`, and in the folder `audit` of the data directory. It has no I/O.
package struct SettingPaths: Sendable {
  /// The folder for an audit log whose setting is a plain file name.
  package let auditDirectory: String
  private let allowed: [String]
  /// The member's own files and directories, which an allowed directory may contain.
  private let protected: [String]

  package init(_ own: ServerConfiguration) {
    auditDirectory = "\(own.dataDirectoryPath)/audit"
    allowed = own.settingDirectories
    let files: [String] = FlagTable.current.filter { $0.name.hasSuffix("-file") }
      .flatMap { TextList.items($0.changedText(in: own) ?? "") }
    let logs: [String] = own.logOutputs.filter { LogSettings.Output($0) == .file($0) }
    let managed: [String] = own.managed.map { [$0.adminConfigFile, $0.recoveryKeyFile] } ?? []
    protected = ([own.dataDirectoryPath, own.logDirectory] + files + logs + managed).filter {
      !$0.isEmpty
    }
  }

  static func checkForm(ofAuditLog text: String) throws(ConfigurationError) {
    let isName: Bool = SetupFlags.isName(text) && LogSettings.Output(text) == .file(text)
    guard isName || (text.hasPrefix("/") && !text.hasSuffix("/")) else {
      throw .invalid("audit-log: expected a file name such as audit.log, or an absolute path")
    }
  }

  /// The file that the setting `audit-log` stands for.
  func auditLog(_ text: String) throws(ConfigurationError) -> String {
    guard text.hasPrefix("/") else { return "\(auditDirectory)/\(text)" }
    try checkIsAllowed(text)
    return text
  }

  /// Checks an absolute path as it is written.
  func checkIsAllowed(_ path: String) throws(ConfigurationError) {
    guard !Self.components(path).contains(Array("..".utf8)[...]) else {
      throw .invalid("the path must not contain '..'")
    }
    guard allowed.contains(where: { Self.isInside(path, $0) }) else {
      let list = allowed.isEmpty ? "none" : allowed.joined(separator: ", ")
      throw .invalid("the path is outside the directories that --setting-dirs allows (\(list))")
    }
  }

  /// Checks where an allowed path leads. `resolve` returns the absolute path without symbolic links, or nil if there is no
  /// such file; `isTaken` also counts a link that leads nowhere.
  package func checkDestination(
    of path: String,
    resolve: (String) -> String?,
    isTaken: (String) -> Bool
  ) throws(ConfigurationError) {
    let parts = Self.components(path).map { String(decoding: $0, as: UTF8.self) }
    let parent: String = "/" + parts.dropLast().joined(separator: "/")
    let created: String? = isTaken(path) ? nil : resolve(parent).map { "\($0)/\(parts.last ?? "")" }
    let roots: [String] = allowed.filter { Self.isInside(path, $0) }
    guard roots.contains(where: { resolve($0) != nil }) else {
      throw .invalid("the directory \(roots.first ?? parent) does not exist")
    }
    guard let destination = resolve(path) ?? created else {
      throw .invalid(
        isTaken(path) ? "\(path) is a broken link" : "the directory \(parent) does not exist"
      )
    }
    guard allowed.compactMap(resolve).contains(where: { Self.isInside(destination, $0) }) else {
      throw .invalid("a symbolic link leads out of the directories that --setting-dirs allows")
    }
    guard !protected.compactMap(resolve).contains(where: { Self.isInside(destination, $0) }) else {
      throw .invalid("the path belongs to the member's data, keys, certificates or log")
    }
  }

  /// Compares bytes, as the file system does.
  private static func isInside(_ path: String, _ directory: String) -> Bool {
    components(path).starts(with: components(directory))
  }

  private static func components(_ path: String) -> [ArraySlice<UInt8>] {
    Array(path.utf8).split(separator: UInt8(ascii: "/")).filter { !$0.elementsEqual(".".utf8) }
  }
}
