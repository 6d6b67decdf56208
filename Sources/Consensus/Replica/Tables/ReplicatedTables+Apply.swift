import MartletAuth
import MartletBase
import MartletInternalProto
import MartletMVCC
import MartletMembership
import MartletProto

// The effects of log entries that change only the tables.
extension ReplicatedTables {
  /// Advances `clock` to an entry's stamp, or records that the stamp is far behind it. Returns whether `setbacks` has changed.
  @inline(__always)
  mutating func note(stamp: Timestamp) -> Bool {
    if stamp > clock {
      clock = stamp
    } else if let changed = setbacks.noting(stamp, at: clock), featureLevel >= .safeguards {
      setbacks = changed
      return true
    }
    return false
  }

  /// Returns the alarms that the response lists, and the alarm that is newly raised, if any.
  mutating func apply(
    _ request: Etcdserverpb.AlarmRequest
  ) throws(RequestError) -> (listed: [AlarmTable.Alarm], raised: AlarmTable.Alarm?) {
    let alarm = AlarmTable.Alarm(MemberID(request.memberID), request.alarm)
    var changed = alarms
    switch request.action {
    case .activate:
      guard changed.raise(alarm) else { throw .tooManyRequests }
      guard changed != alarms else { return ([alarm], nil) }
      alarms = changed
      return ([alarm], alarm)
    case .deactivate:
      guard changed.disarm(alarm) else { return ([], nil) }
      if alarm == AlarmTable.Alarm(.none, .corrupt) { mismatch = nil }
      alarms = changed
      return ([alarm], nil)
    default:
      return (alarms.list(request.alarm), nil)
    }
  }

  /// `request` is nil if it could not be decoded. The response has no header.
  mutating func apply(
    _ request: Martletpb.SetLimitRequest?
  ) throws(RequestError) -> Martletpb.SetLimitResponse {
    guard featureLevel >= .limits else { throw .featureLevelTooLow }
    guard let change = request?.limit, change.problem == nil else { throw .invalidLimit }
    guard !change.isOfLevel9 || featureLevel >= .teams else { throw .featureLevelTooLow }
    var table = limits
    let existed = table.limit(like: change) != nil
    // A misspelled name would otherwise limit no user.
    if !existed, change.restricts {
      if change.subject == .user, auth.user(change.name) == nil { throw .userNotFound }
      if change.subject == .role, auth.role(change.name) == nil { throw .roleNotFound }
    }
    guard let limit = table.set(change) else { throw .tooManyLimits }
    if table != limits { limits = table }
    return Martletpb.SetLimitResponse(limit: limit, existed: existed)
  }

  mutating func apply(_ request: Membershippb.DowngradeInfoSetRequest) throws(RequestError) {
    let job = DowngradeJob.job(request)
    // This was checked before the proposal, but another request may have been applied since.
    if job != nil && downgrade != nil { throw .downgradeInProgress }
    if job == nil && downgrade == nil { throw .noDowngrade }
    downgrade = job
  }

  mutating func applyAttributes(_ request: InternalRequest) {
    guard
      let message = try? Membershippb.ClusterMemberAttrSetRequest(decoding: request.request),
      let attributes = message.memberAttributes
    else { return }
    // The attributes of an unknown or removed member are ignored.
    try? members.setAttributes(
      MemberID(message.memberID),
      name: attributes.name,
      clientURLs: attributes.clientURLs
    )
  }

  mutating func applyClusterVersion(_ request: InternalRequest) {
    guard let message = try? Membershippb.ClusterVersionSetRequest(decoding: request.request),
      message.ver != members.clusterVersion
    else { return }
    members.setClusterVersion(message.ver)
  }

  /// Ignores a record from another term than that of its entry: a former leader's proposal is forwarded to its successor,
  /// and must not replace the successor's record.
  mutating func applyRecordBackup(_ request: InternalRequest, term: Term) {
    guard var record = try? Martletpb.BackupRecord(decoding: request.request),
      Term(record.term) == term
    else { return }
    record.suspectIndex = backup?.suspectIndex ?? 0
    backup = record
  }

  mutating func applyCredentialChange(_ request: InternalRequest) {
    guard featureLevel >= .safeguards,
      let change = try? Martletpb.CredentialChange(decoding: request.request)
    else { return }
    let auth = auth
    let members = members
    credentials.apply(change, auth: auth, members: members)
  }
}
