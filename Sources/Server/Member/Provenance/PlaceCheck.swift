package import Logging
import MartletBase
package import MartletConfiguration
package import MartletInternalProto
package import MartletMemberFiles
import MartletMembership
package import MartletPeer
package import MartletProto
import MartletRaft
import MartletRepair
import MartletReplica

/// Compares a locked data directory with its `PlaceRecord` before the store is opened, and carries out the decision of its
/// `Claimant`.
package struct PlaceCheck {
  /// Announces a location on the subnet, and returns those that others have announced.
  package typealias Broadcast = (Martletpb.MemberLocation) -> [Martletpb.MemberLocation]

  private let configuration: ResolvedConfiguration
  private let directory: DataDirectory
  private let files: RepairFiles
  private let tls: PeerTLS?
  private let logger: Logger

  package init(
    _ configuration: ResolvedConfiguration,
    _ directory: DataDirectory,
    tls: PeerTLS?,
    logger: Logger
  ) {
    (self.configuration, self.directory) = (configuration, directory)
    (self.tls, self.logger) = (tls, logger)
    files = RepairFiles(dataDirectory: directory.path)
  }

  /// Whether the directory has learned that it is a copy.
  package static func isKnownCopy(at path: String) -> Bool {
    RepairFiles(dataDirectory: path).copyMark == .copy
  }

  package static func refuseCopy(at path: String) throws(StartError) {
    if isKnownCopy(at: path) { throw .failed(copyText(path)) }
  }

  static func copyText(_ path: String) -> String {
    "another process has run as this member, so one data directory is a copy of the other, and "
      + "\(path) does not start. To add this machine to the cluster, delete that directory and use "
      + "`martletctl member invite` or `member add`. To make it a cluster of its own, run "
      + "`martletutl detach --from \(path) --data-dir NEW`. If the other directory will never run again, "
      + "`martletutl confirm-move --data-dir \(path)` moves the member here"
  }

  /// Returns the record to run with, which may take until an operator acts. Nil for a pod, whose volume has a binding of its own.
  package func run(broadcast: Broadcast) async throws -> PlaceRecord? {
    let source: ServerConfiguration = configuration.source
    guard !source.correctsPeerURL else { return nil }
    let here = FileLocation(ofDataDirectory: directory.path)
    guard let identity = directory.identity else {
      let urls: [String] = configuration.advertisePeerURLs.map(\.description)
      let own = Martletpb.Holder(address: Martletpb.Holder.address(of: urls))
      return PlaceRecord(holders: .init(own: own), location: here)
    }
    let start = RepairingStart(configuration: configuration, logger: logger)
    let isForced: Bool = start.forcesNewCluster(in: directory)
    if !isForced { try Self.refuseCopy(at: directory.path) }
    // A recovery leaves no member list. Its member needs nobody's consent, and asks nobody.
    let known: KnownMembers? = isForced ? nil : start.storedMembers(of: directory)
    let peer = PeerConfiguration(
      clusterID: identity.clusterID,
      memberID: identity.memberID,
      serverVersion: Version.etcdCompatible,
      source
    )
    var (record, address) = recordedPlace(of: peer, known)
    let isConfirmed: Bool = files.copyMark == .moved
    let change = Self.change(from: record, to: here, at: address) ?? (isConfirmed ? .address : nil)
    guard let change else { return record }
    var claimant = Claimant(
      identity.memberID,
      at: address,
      change,
      recorded: record.holders,
      members: known?.table ?? MemberTable(clusterID: identity.clusterID)
    )
    (claimant.instance, claimant.lastInstance) = (peer.instance, record.instance)
    (claimant.isConfirmed, claimant.movesAutomatically) = (isConfirmed, source.managed != nil)
    claimant.hasStopped = record.hasStopped
    if claimant.isDisplaced { claimant.bounds = try boundsFromLog() }
    let search = ClaimSearch(configuration, peer, tls: tls, logger: logger)
    guard case .start(let holders, let bounds) = try await search.run(claimant, broadcast) else {
      try files.mark(as: .copy)
      throw StartError.failed(Self.copyText(directory.path))
    }
    let isNewHolder: Bool =
      holders.lineage != record.holders.lineage
      || holders.own?.generation != record.holders.own?.generation
    record.holders = holders
    // Other files at the same address count once the peers have reached them there; see `PlaceKeeper.noteReady`.
    if change != .files || isConfirmed { record.location = here }
    // `PlaceKeeper` saves the other records later, so that a member starts on a full disk.
    guard isConfirmed || (claimant.isDisplaced && isNewHolder) else { return record }
    if let bounds, known?.hasVotingPeer == true { try RepairSteps(directory).restrict(to: bounds) }
    try files.place.write(record.fields)
    try files.mark(as: nil)
    logger.notice("this data directory now acts for its member", metadata: ["url": "\(address)"])
    return record
  }

  /// The previous place, and the current address. The member list stands in for a missing record, and for a missing flag.
  private func recordedPlace(
    of peer: PeerConfiguration,
    _ known: KnownMembers?
  ) -> (PlaceRecord, address: String) {
    let listed: [String] = known?.table[peer.memberID]?.peerURLs ?? []
    let advertised: [String] = peer.advertisedURLs.map(\.description)
    let address: String = Martletpb.Holder.address(of: advertised.isEmpty ? listed : advertised)
    if let record = PlaceRecord(dataDirectory: directory.path), let own = record.holders.own,
      own.memberID == peer.memberID.rawValue
    {
      return (record, address.isEmpty ? own.address : address)
    }
    let isListed: Bool = listed.isEmpty || advertised.allSatisfy(listed.contains)
    let own = Martletpb.Holder(
      memberID: peer.memberID.rawValue,
      address: isListed ? address : Martletpb.Holder.address(of: listed)
    )
    return (PlaceRecord(holders: .init(own: own)), address)
  }

  private static func change(
    from record: PlaceRecord,
    to location: FileLocation,
    at address: String
  ) -> Claimant.Change? {
    let hasSameFiles: Bool? = record.location?.isSame(as: location)
    if record.holders.own?.address == address { return hasSameFiles == true ? nil : .files }
    return hasSameFiles.map { $0 ? .address : .both } ?? .unrecorded
  }

  /// Also finds a wrong key or log directory before the previous holder is shut out.
  private func boundsFromLog() throws -> RepairState {
    let steps = RepairSteps(directory)
    do {
      let key = try directory.readDataKey(with: configuration.keyring)
      guard try directory.hasLog || steps.record != nil else {
        throw StartError.failed("the log in \(directory.logPath) is missing; check --wal-dir")
      }
      try steps.complete()
      return try steps.stateFromLog(key: key)
    } catch  where Damage(error) != nil {
      return .unknown
    }
  }
}
