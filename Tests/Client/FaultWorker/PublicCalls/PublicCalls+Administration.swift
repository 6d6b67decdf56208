import Foundation
import MartletClient

extension PublicCalls {
  func accounts() async {
    let auth: Auth = client.auth
    await call("Auth.status") { try expect(await auth.status().isEnabled) }
    await call("Auth.roles") { try expect(await auth.roles(of: user) == [user]) }
    await call("Auth.permissions") { _ = try await auth.permissions(of: user) }
    await call("Auth.roles", .root) { _ = try await auth.roles() }
    await call("Auth.users", .root) { _ = try await auth.users() }
    await call("Auth.addRole", .root, .write) { try await auth.addRole("new") }
    await call("Auth.addUser", .root, .write) { try await auth.addUser("new", password: nil) }
    await call("Auth.changePassword", .root, .write) {
      try await auth.changePassword(of: "reader", to: "new")
    }
    await call("Auth.disable", .root, .write) { try await auth.disable() }
    await call("Auth.enable", .root, .write) { try await auth.enable() }
    await call("Auth.grant", .root, .write) { try await auth.grant(.init(.read, .all), to: user) }
    await call("Auth.grantRole", .root, .write) { try await auth.grantRole("root", to: user) }
    await call("Auth.removeRole", .root, .write) { try await auth.removeRole("reader") }
    await call("Auth.removeUser", .root, .write) { try await auth.removeUser("reader") }
    await call("Auth.revoke", .root, .write) {
      try await auth.revoke(.prefix("app/"), from: "reader")
    }
    await call("Auth.revokeRole", .root, .write) {
      try await auth.revokeRole("reader", from: "reader")
    }
    let credentials: ClusterCredentials = client.credentials
    await call("ClusterCredentials.authorityStatus", .root, .quorum) {
      _ = try await credentials.authorityStatus()
    }
    await call("ClusterCredentials.certificates", .root, .quorum) {
      _ = try await credentials.certificates()
    }
    await call("ClusterCredentials.tokens", .root, .quorum) { _ = try await credentials.tokens() }
    await call("ClusterCredentials.invite", .root, .write) { _ = try await credentials.invite() }
    await call("ClusterCredentials.issueCertificate", .root, .write) {
      _ = try await credentials.issueCertificate(
        for: user,
        publicKey: ClusterCredentials.KeyPair().publicKey
      )
    }
    await call("ClusterCredentials.issueCertificate", .root, .write) {
      let key: String = try ClusterCredentials.KeyPair().publicKey
      _ = try await credentials.issueCertificate(for: user, publicKey: key, isRenewable: false)
    }
    await call("ClusterCredentials.revoke", .root, .write) {
      try await credentials.revoke(.certificates(of: "reader"))
    }
    await call("ClusterCredentials.rotateAuthorities", .root, .write) {
      try await credentials.rotateAuthorities()
    }
    await call("ClusterCredentials.retireAuthorities", .root, .write) {
      try await credentials.retireAuthorities()
    }
    await call("ClusterCredentials.setRecoveryKey", .root, .write) {
      try await credentials.setRecoveryKey(publicKey: ClusterCredentials.RecoveryKey().publicKey)
    }
    await call("ClusterCredentials.removeRecoveryKey", .root, .write) {
      try await credentials.removeRecoveryKey()
    }
  }

  func administration() async {
    let cluster: Cluster = client.cluster
    let member = MemberID(rawValue: 1)
    let urls: [String] = ["https://127.0.0.1:1"]
    await call("Client.syncMembers Client.run Client.close") {
      let other = try Client(configuration)
      let running = Task { await other.run() }
      try await other.syncMembers()
      await other.close()
      running.cancel()
      await running.value
    }
    await call("Cluster.members") {
      _ = try await cluster.members(isLinearizable: !options.isSerializable)
    }
    await call("Cluster.memberDetails") { _ = try await cluster.memberDetails() }
    await call("Cluster.report") { _ = try await cluster.report() }
    await call("Cluster.add", .root, .write) {
      try await cluster.add(peerURLs: urls, isLearner: true)
    }
    await call("Cluster.addReadReplica", .root, .write) {
      try await cluster.addReadReplica(name: "new", peerURLs: urls)
    }
    await call("Cluster.promote", .root, .write) { try await cluster.promote(member) }
    await call("Cluster.remove", .root, .write) { try await cluster.remove(member) }
    await call("Cluster.update", .root, .write) { try await cluster.update(member, peerURLs: urls) }
    let maintenance: Maintenance = client.maintenance
    let alarm = Maintenance.Alarm(member: member, kind: .noSpace)
    await call("Maintenance.status") { _ = try await maintenance.status() }
    await call("Maintenance.alarms", .quorum) { _ = try await maintenance.alarms() }
    await call("Maintenance.hash", .root) { _ = try await maintenance.hash() }
    await call("Maintenance.snapshot", .root) { for try await _ in maintenance.snapshot() {} }
    await call("Maintenance.defragment", .root) { try await maintenance.defragment() }
    await call("Maintenance.raise", .root, .write) { try await maintenance.raise(alarm) }
    await call("Maintenance.disarm", .root, .write) { try await maintenance.disarm(alarm) }
    await call("Maintenance.downgrade", .root, .write) { try await maintenance.downgrade(.cancel) }
    await call("Maintenance.moveLeader", .root, .write) {
      try await maintenance.moveLeader(to: member, asking: client.endpoints[0])
    }
    await call("KV.compact", .root, .write) { try await client.kv.compact(to: 1) }
    await call("Leases.list") { _ = try await client.leases.list() }
    await call("ClusterLimits.list") { _ = try await client.limits.list() }
    await call("ClusterLimits.set", .root, .write) {
      try await client.limits.set(prefix: "app/", keys: 1)
    }
    await call("ClusterLimits.set", .root, .write) {
      try await client.limits.set(user: user, rate: 1)
    }
    await call("ClusterLimits.set", .root, .write) {
      try await client.limits.set(user: user, leases: 1)
    }
    await call("ClusterLimits.set", .root, .write) {
      try await client.limits.set(role: user, readRate: 1)
    }
    await call("ClusterLimits.remove", .root, .write) { try await client.limits.remove(role: user) }
    await call("ClusterLimits.remove", .root, .write) {
      try await client.limits.remove(prefix: "app/")
    }
    await call("ClusterLimits.remove", .root, .write) { try await client.limits.remove(user: user) }
    await call("ClusterLoad.top", .root) { _ = try await client.load.top() }
    await call("ClusterLoad.slow", .root) { _ = try await client.load.slow() }
    await call("ClusterSettings.list", .root) { _ = try await client.settings.list() }
    await call("ClusterSettings.set", .root, .write) {
      try await client.settings.set("quota-backend-bytes", to: "1000000000")
    }
    await call("ClusterSettings.unset", .root, .write) {
      try await client.settings.unset("quota-backend-bytes")
    }
  }
}
