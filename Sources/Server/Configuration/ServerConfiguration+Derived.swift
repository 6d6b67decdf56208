import MartletBase
package import MartletMembership
package import MartletReplica
import MartletThreads
import NIOCore

// Values that follow from the flags.
extension ServerConfiguration {
  package var usesDiscovery: Bool { discoveryService.isUsed || !discoverySRV.isEmpty }

  /// Empty for the default, which says nothing about a member that is restarted without its bootstrap flags.
  package var givenPeerURLs: [ServerURL] {
    let isGiven: Bool = initialAdvertisePeerURLs != ServerConfiguration().initialAdvertisePeerURLs
    return isGiven ? (try? ServerURL.list(initialAdvertisePeerURLs)) ?? [] : []
  }

  /// The highest feature level to which this member lets the cluster rise.
  package var offeredLevel: FeatureLevel {
    maxFeatureLevel > 0 ? min(FeatureLevel(UInt64(maxFeatureLevel)), .supported) : .supported
  }

  package var dataDirectoryPath: String { dataDirectory.isEmpty ? "\(name).etcd" : dataDirectory }

  /// The source address of connections to peers, chosen as in etcd; nil leaves it to the kernel.
  package var peerSourceAddress: String? {
    guard FeatureGates.isOn(FeatureGates.setMemberLocalAddress, in: featureGates) else {
      return nil
    }
    let urls: [ServerURL] = initialAdvertisePeerURLs.compactMap { try? ServerURL($0) }.sorted()
    return urls.lazy.compactMap { try? SocketAddress(ipAddress: $0.host, port: 0).ipAddress }
      .first { !$0.hasPrefix("127.") && !["::1", "::", "0.0.0.0"].contains($0) }
  }

  /// Nil when there is no limit.
  package var quotaBytes: Int? {
    guard quotaBackendBytes >= 0 else { return nil }
    return quotaBackendBytes == 0 ? ResolvedConfiguration.quotaBytesDefault : quotaBackendBytes
  }

  /// The shortest TTL of a lease: one and a half election timeouts, rounded up to seconds. No lease may expire
  /// while there is no leader that could renew it.
  package var leaseSecondsMin: Int64 {
    let nanoseconds = electionTimeout.wholeNanoseconds * 3 / 2
    return max(1, Int64((nanoseconds + 999_999_999) / 1_000_000_000))
  }

  /// The limit of the entries that wait for their upload. An outage of the target fills it on all members at once, so it
  /// must fit into the memory whatever the flag says.
  package var effectiveBackupBufferBytes: Int {
    min(backupBufferBytes, memory.backupBufferBytesMax)
  }

  /// The files with the backup's keys, the one that encrypts first. Empty without encryption.
  package var effectiveBackupKeyFiles: [String] {
    backupKeyFiles.isEmpty && !encryptionKeyFile.isEmpty ? [encryptionKeyFile] : backupKeyFiles
  }
}
