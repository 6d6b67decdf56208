import Logging
import MartletConfiguration
import MartletConversion
import MartletMemberFiles
import MartletStorage

extension MemberStart {
  /// Brings the directory to the current format, and logs the progress. It must be locked.
  func convert(_ directory: DataDirectory) throws {
    let encoding = StoreEncoding(
      compresses: configuration.source.compressesStore,
      key: try directory.readDataKey(with: configuration.keyring)
    )
    var conversion = try DirectoryConversion(
      directory,
      encoding,
      memory: configuration.source.memory
    )
    guard let version = conversion.oldStoreVersion else { return try conversion.run { _, _, _ in } }
    let message: Logger.Message = "converting the store to the current format"
    let path: String = directory.databaseFile
    logger.notice(message, metadata: ["path": "\(path)", "old-format": "\(version)"])
    let start: ContinuousClock.Instant = .now
    var last: ContinuousClock.Instant = start
    try conversion.run { phase, doneBytes, totalBytes in
      try Task.checkCancellation()
      guard .now - last >= .seconds(2), totalBytes > 0 else { return }
      last = .now
      logger.notice(
        message,
        metadata: ["step": "\(phase)", "percent": "\(doneBytes * 100 / totalBytes)"]
      )
    }
    logger.notice(
      "converted the store to the current format",
      metadata: ["path": "\(path)", "took": "\(.now - start)"]
    )
  }
}
