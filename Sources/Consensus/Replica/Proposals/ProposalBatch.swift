package import MartletBase
package import MartletInternalProto
package import MartletProto

/// The operations that go through the log. Raw values are the field numbers of
/// `etcdserverpb.InternalRaftRequest`, the message that every entry holds.
package enum ReplicatedOperation: Int, Sendable {
  case put = 4
  case deleteRange = 5
  case txn = 6
  case compaction = 7
  case leaseGrant = 8
  case leaseRevoke = 9
  case alarm = 10
  case leaseCheckpoint = 11
  case authEnable = 1000
  case authDisable = 1011
  /// Gives a token to a user whose password the proposing member has checked.
  case authenticate = 1012
  case authUserAdd = 1100
  case authUserDelete = 1101
  case authUserChangePassword = 1103
  case authUserGrantRole = 1104
  case authUserRevokeRole = 1105
  case authRoleAdd = 1200
  case authRoleDelete = 1201
  case authRoleGrantPermission = 1203
  case authRoleRevokePermission = 1204
  case clusterVersionSet = 1300
  case clusterMemberAttributes = 1301
  case downgradeInfoSet = 1302
  case leaseMaintenance = 2000
  /// From here on the members compare their states; see `ReplicaMachine.applyBaseline`. The request is empty.
  case baseline = 2002
  /// Names the history that backups belong to; see `HistoryID`.
  case beginHistory = 2005
  /// Changes `ReplicatedTables.limits`. The request is a `martletpb.SetLimitRequest`.
  case setLimit = 2006
  /// Compacts one key range; see `Store.compactRange`. The request is a `RangeRequest` with the range and the revision.
  case rangeCompaction = 2010
  /// Changes `ReplicatedTables.backup`. The request is a `martletpb.BackupRecord`.
  case recordBackup = 2020
  /// Changes `ReplicatedTables.settings`. The request is a `martletpb.SetSettingRequest`.
  case setSetting = 2021
  /// Changes `ReplicatedTables.credentials`. The request is a `martletpb.CredentialChange`.
  case changeCredentials = 2022
}

/// The user in whose name a request was proposed, and the auth revision at which the user's token
/// was made. Travels with the entry, so that every member checks the same permissions.
package struct Proposer: Sendable, Hashable {
  /// The exact bytes of the name with which the user was created.
  package var username: [UInt8]
  package var authRevision: UInt64
  /// False when the member only borrows the user's permissions, as it does for the v2 API.
  package var isAuthor = true

  package init(username: [UInt8], authRevision: UInt64) {
    self.username = username
    self.authRevision = authRevision
  }

  package init(username: String, authRevision: UInt64) {
    self.init(username: Array(username.utf8), authRevision: authRevision)
  }
}

/// Proposals that one thread gathers and hands to the replica in one piece.
///
/// The block is a run of frames, each a 32-bit little-endian length and an encoded
/// `InternalRaftRequest`: exactly the bytes of the log entry, so nothing is copied again on the
/// way into the log.
package struct ProposalBatch: ~Copyable {
  /// `InternalRaftRequest.header`, a `RequestHeader` whose `ID` holds the proposer's epoch.
  static let headerField = 100
  /// `InternalRaftRequest.ID`, which holds the `RequestHandle`.
  static let idField = 1
  /// `InternalRaftRequest.corruption`.
  static let corruptionField = 2001
  /// `InternalRaftRequest.time`.
  static let timeField = 2004
  /// `RequestHeader.is_name_borrowed`, which is set unless `Proposer.isAuthor`.
  static let borrowedNameField = 2000
  static let frameHeaderBytes = 4
  /// The largest batch that is copied, so that its buffer can be reused. A larger one is handed over with its buffer.
  private static let copiedBytesMax: Int = 16 << 10
  /// The largest buffer with which a batch begins.
  static let capacityMax = 1 << 20

  private var writer: ByteWriter
  private let epoch: UInt64
  package private(set) var count = 0

  /// Creates an empty batch. The epoch tells this process's handles from those of other members and of
  /// earlier starts.
  package init(epoch: UInt64, capacity: Int = 16 * 1024) {
    self.epoch = epoch
    writer = ByteWriter(capacity: capacity)
  }

  package var isEmpty: Bool { count == 0 }

  package var byteCount: Int { writer.count }

  /// Adds one request in its encoded form. `proposer` is nil when authentication is off or the member
  /// itself proposes; `handle` is `.none` in the latter case only, and such an entry is applied without
  /// a check of permissions.
  package mutating func append(
    _ operation: ReplicatedOperation,
    handle: RequestHandle,
    request: UnsafeRawBufferPointer,
    proposer: Proposer? = nil
  ) {
    appendFrame(handle: handle, proposer) { $0.append(field: operation.rawValue, content: request) }
  }

  /// Adds a frame with a header and what `body` appends.
  @inline(__always)
  mutating func appendFrame(
    handle: RequestHandle,
    _ proposer: Proposer? = nil,
    _ body: (inout ByteWriter) -> Void
  ) {
    let start = writer.count
    writer.append(integer: UInt32(0))
    writer.append(field: Self.idField, varint: handle.rawValue)
    let header = writer.count
    writer.append(field: 1, varint: epoch)
    if let proposer {
      proposer.username.withUnsafeBytes { writer.append(field: 2, content: $0) }
      writer.append(field: 3, varint: proposer.authRevision)
      if !proposer.isAuthor { writer.append(field: Self.borrowedNameField, varint: UInt64(1)) }
    }
    writer.closeField(Self.headerField, since: header)
    body(&writer)
    let length = writer.count - start - Self.frameHeaderBytes
    writer.overwrite(integer: UInt32(length).littleEndian, at: start)
    count += 1
  }

  /// Adds the member's own request to raise the alarm CORRUPT, with a report of what was compared.
  /// `.none` in place of a member accuses all of them.
  package mutating func append(
    corruptionOf member: MemberID,
    _ report: Etcdserverpb.CorruptionReport
  ) {
    let alarm = Etcdserverpb.AlarmRequest(
      action: .activate,
      memberID: member.rawValue,
      alarm: .corrupt
    )
    appendFrame(handle: .none) { writer in
      let parts = [
        (ReplicatedOperation.alarm.rawValue, alarm.encoded()),
        (Self.corruptionField, report.encoded()),
      ]
      for (field, content) in parts {
        content.withUnsafeBytes { writer.append(field: field, content: $0) }
      }
    }
  }

  /// Returns the requests that were added as one block, and starts the next batch.
  package mutating func take() -> ByteBlock {
    count = 0
    // Raft keeps many blocks for members that lag, and its limits do not count the unused part of a buffer.
    guard writer.count <= Self.copiedBytesMax else {
      writer.freeUnusedBytes()
      return writer.takeBlock(
        nextCapacity: min(writer.count + Self.copiedBytesMax, Self.capacityMax)
      )
    }
    var fitting = ByteWriter(capacity: writer.count)
    fitting.append(writer.bytes)
    writer.removeAll()
    return fitting.finish()
  }

  /// The calls whose requests are in a block, by their numbers on their event loop.
  static func calls(in block: ByteBlock) -> [UInt64] {
    requests(in: block).map { request in
      request.withUnsafeBytes { InternalRequest.handle(in: $0).call }
    }
  }

  /// Makes a block like those of `take()` from requests of other blocks.
  static func block(of requests: [SharedBytes]) -> ByteBlock {
    var writer = ByteWriter(
      capacity: requests.reduce(0) { $0 + $1.count + frameHeaderBytes }
    )
    for request in requests {
      writer.append(integer: UInt32(request.count).littleEndian)
      request.withUnsafeBytes { writer.append($0) }
    }
    return writer.finish()
  }

  /// The number of a request's call on its event loop, and whether the request may be proposed again if
  /// it was not done. A compaction may not, since its answer may come long after it is done.
  static func call(of request: SharedBytes) -> (call: UInt64, mayRepeat: Bool) {
    request.withUnsafeBytes { bytes in
      let isCompaction = InternalRequest(bytes, epoch: 0).operation == .compaction
      return (InternalRequest.handle(in: bytes).call, !isCompaction)
    }
  }

  /// The requests of a block that `take()` made, as slices of it.
  package static func requests(in block: ByteBlock) -> [SharedBytes] {
    var requests: [SharedBytes] = []
    var offset = 0
    while offset < block.count {
      let length = Int(
        UInt32(littleEndian: block.bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
      )
      let start = offset + frameHeaderBytes
      requests.append(SharedBytes(block, start..<start + length))
      offset = start + length
    }
    return requests
  }
}
