package import Logging

/// An event that etcd's log has too. People's tools look for its text: they wait for a server, count trouble, or quote it
/// in a runbook.
///
/// This is the table of all of them. Events that etcd does not have are logged in words of their own, where they happen.
package struct ServerEvent: Hashable, Sendable {
  package let level: Logger.Level
  /// etcd's text.
  package let text: String
  /// An explanation in the line's field `meaning`, where etcd's text is not enough.
  package let meaning: String?

  private init(_ level: Logger.Level, _ text: String, meaning: String? = nil) {
    self.level = level
    self.text = text
    self.meaning = meaning
  }

  // MARK: Start and end

  package static let published = Self(.info, "published local member to cluster through raft")
  package static let serves = Self(.info, "ready to serve client requests")
  /// Testcontainers waits for this event's field `status`.
  package static let serviceStatus = Self(.info, "grpc service status changed")
  package static let servesPlain = Self(
    .info,
    "serving client traffic insecurely; this is strongly discouraged!"
  )
  package static let servesSecurely = Self(.info, "serving client traffic securely")
  package static let signalled = Self(.info, "received signal; shutting down")
  package static let closing = Self(.info, "closing etcd server")
  package static let closed = Self(.info, "closed etcd server")
  package static let removed = Self(
    .info,
    "the member has been permanently removed from the cluster"
  )
  package static let serverError = Self(.warning, "server error")
  package static let dataIsObsolete = Self(
    .warning,
    "data-dir used by this member must be removed"
  )

  /// A flag that etcd 3.6 no longer has. Its text is etcd 3.5's.
  package static func obsolete(flag: String, reason: String) -> Self {
    Self(
      .warning,
      "--\(flag) is deprecated in 3.5 and will be decommissioned in 3.6.",
      meaning: "setting no longer has an effect: \(reason)"
    )
  }

  // MARK: Connections

  package static let rejectedClient = Self(
    .warning,
    "rejected connection on client endpoint"
  )
  package static let rejectedPeer = Self(.warning, "rejected connection on peer endpoint")
  package static let filesNearlyOut = Self(.warning, "80% of file descriptors are used")

  // MARK: Membership

  package static let memberAdded = Self(.info, "added member")
  package static let memberRemoved = Self(.info, "removed member")
  package static let memberUpdated = Self(.info, "updated member")
  package static let memberPromoted = Self(.info, "promote member")

  // MARK: Peers

  package static let peerActive = Self(.info, "peer became active")
  package static let peerInactive = Self(
    .warning,
    "peer became inactive (message send to peer failed)"
  )
  package static let streamOpened = Self(
    .info,
    "established TCP streaming connection with remote peer"
  )
  package static let streamLost = Self(
    .warning,
    "lost TCP streaming connection with remote peer"
  )
  package static let otherCluster = Self(.warning, "request cluster ID mismatch")
  /// The peer belongs to another cluster. Start scripts take `otherClusterError` in a member's log to mean that
  /// its own data is obsolete, so only the member whose request was rejected may log it.
  package static let rejectedByOtherCluster = Self(
    .warning,
    "request sent was ignored by remote peer due to cluster ID mismatch"
  )
  /// The whole `error` field of `rejectedByOtherCluster`.
  package static let otherClusterError = "cluster ID mismatch"
  package static let otherMember = Self(.warning, "ignored streaming request; ID mismatch")
  package static let clockDrift = Self(.warning, "prober found high clock drift")

  // MARK: Leadership

  package static func became(_ role: String, member: String, term: String) -> Self {
    Self(.info, "\(member) became \(role) at term \(term)")
  }

  package static func elected(_ leader: String, member: String, term: String) -> Self {
    Self(.info, "raft.node: \(member) elected leader \(leader) at term \(term)")
  }

  package static func lost(_ leader: String, member: String, term: String) -> Self {
    Self(.info, "raft.node: \(member) lost leader \(leader) at term \(term)")
  }

  package static let transferBegins = Self(.info, "leadership transfer starting")
  package static let transferred = Self(.info, "leadership transfer finished")
  package static let transferFailed = Self(.warning, "leadership transfer failed")

  // MARK: Requests

  package static let slowRequest = Self(.warning, "request stats")
  package static let slowApply = Self(.warning, "apply request took too long")
  package static let slowReadIndex = Self(
    .warning,
    "waiting for ReadIndex response took too long, retrying"
  )
  package static let lateHeartbeats = Self(
    .warning,
    "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
    meaning: "the machine or the disk is overloaded, or the process was paused"
  )
  package static let slowSync = Self(
    .warning,
    "slow fdatasync",
    meaning: "the log's disk is slow or overloaded, or the process was paused"
  )

  // MARK: The store

  package static let compacted = Self(.info, "finished scheduled compaction")
  package static let compactedByPeriod = Self(.info, "completed auto periodic compaction")
  package static let compactedByRevision = Self(.info, "completed auto revision compaction")
  package static let skipsDefragmentation = Self(
    .info,
    "Skipping defragmentation",
    meaning: "free space is returned to the file system while the member runs"
  )
  package static let defragments = Self(.info, "defragmenting")
  package static let defragmented = Self(.info, "finished defragmenting directory")
  package static let overQuota = Self(
    .warning,
    "message exceeded backend quota; raising alarm",
    meaning: "the store is over its quota: no more is added to it"
  )
  package static let alarmRaised = Self(.warning, "alarm raised")
  package static let alarmDisarmed = Self(.warning, "alarm disarmed")
  package static let otherHash = Self(.error, "found hash mismatch")
  package static let otherData = Self(.error, "found data inconsistency with peers")

  // MARK: Snapshots for members

  package static let sendsSnapshot = Self(.info, "sending database snapshot")
  package static let sentSnapshot = Self(.info, "sent database snapshot")
  package static let receivesSnapshot = Self(.info, "receiving database snapshot")
  package static let receivedSnapshot = Self(.info, "received and saved database snapshot")
  package static let appliedSnapshot = Self(.info, "applied snapshot")

  // MARK: Snapshots for clients

  package static let sendsBackup = Self(.info, "sending database snapshot to client")
  package static let sentBackup = Self(.info, "successfully sent database snapshot to client")

  // MARK: Users

  package static let usersOn = Self(.info, "enabled authentication")
  package static let usersOff = Self(.info, "disabled authentication")

  // MARK: Gateway and proxy

  package static let relays = Self(.info, "ready to proxy client requests")
  package static let proxyListens = Self(.info, "listening for gRPC proxy client requests")
  package static let proxyServes = Self(.info, "started gRPC proxy")
  /// etcd's proxy refuses to start with such a certificate.
  package static func proxyHasName(_ name: String, isShared: Bool) -> Self {
    Self(
      isShared ? .warning : .info,
      "cert has non empty Common Name (\(name))",
      meaning: isShared
        ? "with authentication enabled, all proxy clients that do not log in act as that user"
        : "only the proxy's own requests run as that user; see --share-cert-user"
    )
  }
}

extension Logger {
  /// Logs an event that etcd has too. `fields` have etcd's names where it has them.
  package func log(
    _ event: ServerEvent,
    _ fields: Logger.Metadata = [:],
    file: String = #fileID,
    function: String = #function,
    line: UInt = #line
  ) {
    var fields = fields
    if let meaning = event.meaning, fields["meaning"] == nil { fields["meaning"] = "\(meaning)" }
    log(
      level: event.level,
      "\(event.text)",
      metadata: fields,
      file: file,
      function: function,
      line: line
    )
  }
}

extension Logger.Metadata {
  /// Adds the number of similar lines that a rate limiter suppressed before this one, unless it is zero.
  package mutating func addSuppressedCount(_ count: Int) {
    guard count > 0 else { return }
    self["suppressed"] = .stringConvertible(count)
  }
}
