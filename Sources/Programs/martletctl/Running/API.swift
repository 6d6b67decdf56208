import MartletClient
import MartletKeyTools
import MartletProto

/// The methods of etcd's API that commands call by their wire messages, in order to print whole responses.
typealias API = Etcdserverpb.Methods

extension Etcdserverpb {
  struct Method<Request: Message, Response: Message>: Sendable {
    let name: StaticString
    /// Whether the client may retry the method after a failure with an unknown outcome.
    let isRead: Bool

    init(_ name: StaticString, isRead: Bool = false) {
      self.name = name
      self.isRead = isRead
    }
  }

  enum Methods {
    static let put = Method<PutRequest, PutResponse>("KV/Put")
    static let deleteRange = Method<DeleteRangeRequest, DeleteRangeResponse>("KV/DeleteRange")
    static let compact = Method<CompactionRequest, CompactionResponse>("KV/Compact")

    static let leaseGrant = Method<LeaseGrantRequest, LeaseGrantResponse>("Lease/LeaseGrant")
    static let leaseRevoke = Method<LeaseRevokeRequest, LeaseRevokeResponse>("Lease/LeaseRevoke")
    static let leaseTimeToLive =
      Method<LeaseTimeToLiveRequest, LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", isRead: true)
    static let leaseList =
      Method<LeaseLeasesRequest, LeaseLeasesResponse>("Lease/LeaseLeases", isRead: true)

    static let memberAdd = Method<MemberAddRequest, MemberAddResponse>("Cluster/MemberAdd")
    static let memberRemove =
      Method<MemberRemoveRequest, MemberRemoveResponse>("Cluster/MemberRemove")
    static let memberUpdate =
      Method<MemberUpdateRequest, MemberUpdateResponse>("Cluster/MemberUpdate")
    static let memberPromote =
      Method<MemberPromoteRequest, MemberPromoteResponse>("Cluster/MemberPromote")
    static let memberList =
      Method<MemberListRequest, MemberListResponse>("Cluster/MemberList", isRead: true)

    static let status = Method<StatusRequest, StatusResponse>("Maintenance/Status", isRead: true)
    static let hashKV = Method<HashKVRequest, HashKVResponse>("Maintenance/HashKV", isRead: true)
    static let alarmList = Method<AlarmRequest, AlarmResponse>("Maintenance/Alarm", isRead: true)
    static let alarmChange = Method<AlarmRequest, AlarmResponse>("Maintenance/Alarm")
    static let defragment = Method<DefragmentRequest, DefragmentResponse>("Maintenance/Defragment")
    static let downgrade = Method<DowngradeRequest, DowngradeResponse>("Maintenance/Downgrade")
    static let moveLeader = Method<MoveLeaderRequest, MoveLeaderResponse>("Maintenance/MoveLeader")

    static let authEnable = Method<AuthEnableRequest, AuthEnableResponse>("Auth/AuthEnable")
    static let authDisable = Method<AuthDisableRequest, AuthDisableResponse>("Auth/AuthDisable")
    static let authStatus =
      Method<AuthStatusRequest, AuthStatusResponse>("Auth/AuthStatus", isRead: true)

    static let userAdd = Method<AuthUserAddRequest, AuthUserAddResponse>("Auth/UserAdd")
    static let userDelete = Method<AuthUserDeleteRequest, AuthUserDeleteResponse>("Auth/UserDelete")
    static let userGet =
      Method<AuthUserGetRequest, AuthUserGetResponse>("Auth/UserGet", isRead: true)
    static let userList =
      Method<AuthUserListRequest, AuthUserListResponse>("Auth/UserList", isRead: true)
    static let userGrantRole =
      Method<AuthUserGrantRoleRequest, AuthUserGrantRoleResponse>("Auth/UserGrantRole")
    static let userRevokeRole =
      Method<AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse>("Auth/UserRevokeRole")

    static let roleAdd = Method<AuthRoleAddRequest, AuthRoleAddResponse>("Auth/RoleAdd")
    static let roleDelete = Method<AuthRoleDeleteRequest, AuthRoleDeleteResponse>("Auth/RoleDelete")
    static let roleList =
      Method<AuthRoleListRequest, AuthRoleListResponse>("Auth/RoleList", isRead: true)
    static let roleGrantPermission =
      Method<AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse>(
        "Auth/RoleGrantPermission"
      )
    static let roleRevokePermission =
      Method<AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse>(
        "Auth/RoleRevokePermission"
      )
  }
}

extension Connection {
  @discardableResult
  func call<Request, Response>(
    _ method: Etcdserverpb.Method<Request, Response>,
    _ request: Request = Request(),
    at endpoint: String? = nil
  ) async throws(ClientError) -> Response {
    try await call(method.name, request, isRead: method.isRead, at: endpoint)
  }

  /// Returns when the member has served a linearizable read, which needs a quorum.
  func confirmQuorum(at endpoint: String) async throws(ClientError) {
    do throws(ClientError) {
      _ = try await range(Etcdserverpb.RangeRequest(key: "health".bytes), at: endpoint)
    } catch {
      // A member can deny a permission without a quorum. Every user may list the members.
      guard error.code == .permissionDenied else { throw error }
      try await call(API.memberList, .init(linearizable: true), at: endpoint)
    }
  }
}
