import Glibc
import MartletBackupFormat
import MartletConfiguration
import MartletFollower
import MartletMember
import MartletMemberFiles
import MartletObjectStore

extension StandbySource {
  init(_ configuration: ResolvedConfiguration) throws {
    let location: BackupLocation
    let store: any ObjectStore
    do throws(ObjectStoreError) {
      location = try BackupLocation(configuration.source.standbyOf)
      store = try location.target.open(
        retries: .standby,
        allowsInstanceRole: configuration.source.backupUsesInstanceRole
      ) { getenv($0).map { String(cString: $0) } }
    } catch {
      throw StartError.failed("--standby-of: \(error)")
    }
    let keyrings: [Keyring] = configuration.backupKeyrings
    for keyring in keyrings { _ = try keyring.keyFile() }
    let flags: ServerConfiguration = configuration.source
    self.init(location, in: store, pollInterval: flags.standbyPollInterval, memory: flags.memory) {
      // A file that cannot be read adds no key, and the earlier keys stay known.
      for keyring in keyrings { try? keyring.reload() }
      return keyrings.flatMap(\.knownKeys)
    }
  }
}
