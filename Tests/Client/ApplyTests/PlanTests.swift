import MartletAuth
import MartletJSON
import Testing

@testable import MartletApply

struct PlanTests {
  private static let teams: String = """
    roles:
      shop: {permissions: [{prefix: shop/, access: readwrite}]}
      web: {permissions: [{prefix: web/, access: read}]}
    users:
      root: {roles: [root]}
      deploy: {roles: [root, shop], password-env: A}
      admin: {roles: [root]}
      alice: {roles: [shop], password-env: A}
      bob: {roles: [shop]}
    limits: [{prefix: shop/, bytes: 10MB, keys: 5}, {user: bob, rate: 10}]
    settings: {auto-compaction-retention: 24}
    """

  private var cluster = ModelCluster(isEtcd: false)

  init() throws {
    try cluster.apply(Self.teams)
    try cluster.auth.enable()
  }

  private func review(
    _ text: String,
    prunes: Bool = true,
    caller: String? = "deploy"
  ) throws -> Review {
    try cluster.review(ClusterFile(parsing: text), prunes: prunes, caller: caller.map(Name.init))
  }

  private func stages(_ text: String, prunes: Bool = true) throws -> [[String]] {
    try review(text, prunes: prunes).plan.stages.map { $0.map(\.description) }
  }

  private func problems(_ text: String) -> String? {
    #expect(throws: FileProblems.self) { try review(text) }?.description
  }

  @Test func aSectionThatIsAbsentIsLeftAlone() throws {
    #expect(try stages("settings: {}") == [["- setting auto-compaction-retention: 24"]])
    #expect(try stages(Self.teams) == [])
  }

  @Test func rootAndTheCallerAreNeverLockedOut() throws {
    for text in ["users: {}", "users: {deploy: {}}"] {
      let review: Review = try review(text)
      #expect(review.spared == [Name("deploy")])
      #expect(
        review.plan.steps.map(\.description) == [
          "- user admin", "- user alice", "- user bob", "- user deploy: role shop",
        ]
      )
    }
    #expect(try review("users: {root: {}}").spared == [Name("deploy"), .root])
    #expect(try review("users: {}", caller: nil).spared == [Name("admin"), Name("deploy")])
  }

  @Test mutating func theCallersPasswordChangesLastAndAnUnchangedOneNotAtAll() throws {
    let text: String = "users: {deploy: {password-env: A}, alice: {password-env: A}, carol: {}}"
    #expect(try stages(text, prunes: false) == [["+ user carol (certificates only)"]])
    for user in ["deploy", "alice"] {
      try cluster.auth.changePassword(Name(user).bytes, passwordHash: [1])
    }
    #expect(
      try stages(text, prunes: false) == [
        ["~ user alice: password"], ["+ user carol (certificates only)"],
        ["~ user deploy: password"],
      ]
    )
  }

  @Test func whoeverLeavesARoleDoesNotGetItsNewPermissions() throws {
    let text: String = """
      roles:
        shop: {permissions: [{prefix: shop/, access: readwrite}, {key: secret, access: read}]}
        web: {permissions: [{prefix: www/, access: read}]}
      users: {deploy: {roles: [root, shop]}, admin: {roles: [root]}, alice: {roles: [web]}}
      """
    #expect(
      try stages(text) == [
        ["- user alice: role shop", "- user bob", "- role web: prefix web/: read"],
        ["+ role shop: key secret: read", "+ role web: prefix www/: read"],
        ["+ user alice: role web"],
      ]
    )
  }

  @Test func readingBecomesWritingWithoutAGap() throws {
    let text: String = """
      roles:
        shop: {permissions: [{prefix: shop/, access: read}]}
        web: {permissions: [{prefix: shop/, access: write}]}
      users: {alice: {roles: [web]}}
      """
    #expect(
      try stages(text, prunes: false) == [
        ["+ role web: prefix shop/: write"], ["+ user alice: role web"],
        ["~ role shop: prefix shop/: readwrite -> read"],
      ]
    )
  }

  @Test func aRetentionInHoursNeverCountsRevisions() throws {
    #expect(
      try stages("settings: {auto-compaction-mode: revision, auto-compaction-retention: 5000}") == [
        ["- setting auto-compaction-retention: 24"], ["+ setting auto-compaction-mode: revision"],
        ["+ setting auto-compaction-retention: 5000"],
      ]
    )
  }

  @Test func aValueOfALimitIsRemovedByPruningOrByZero() throws {
    let change: String = "~ limit of prefix shop/: bytes 10MB, keys 5 -> bytes 1GiB"
    #expect(
      try stages("limits: [{prefix: shop/, bytes: 1GiB}]", prunes: false) == [[change + ", keys 5"]]
    )
    #expect(
      try stages("limits: [{prefix: shop/, bytes: 1GiB, keys: 0}]", prunes: false) == [[change]]
    )
    #expect(
      try stages("limits: [{prefix: shop/, bytes: 1GiB}]") == [
        ["- limit of user bob: rate 10"], [change],
      ]
    )
  }

  @Test mutating func theLimitOfADeletedUserCanBeExportedAndApplied() throws {
    try cluster.auth.deleteUser(Name("bob").bytes)
    #expect(try stages(cluster.observation.yaml) == [])
  }

  @Test mutating func anInvalidPermissionFromEtcdCanBeExportedAndApplied() throws {
    try cluster.auth.grantAsEtcd(Permission(.read, key: [], rangeEnd: [0]), to: Name("web").bytes)
    try cluster.auth.grantAsEtcd(
      Permission(.read, key: [98], rangeEnd: [97]),
      to: Name("web").bytes
    )
    #expect(try stages(cluster.observation.yaml) == [])
  }

  @Test func whatTheServerWouldRefuseIsFoundBeforeTheFirstStep() {
    let text: String = """
      roles:
        shop:
          permissions:
            - {from: b, to: a, access: read}
            - {key: "", access: read}
      users:
        bob: {password-env: A}
        carol: {roles: [shpo]}
        dave: {roles: [web]}
      limits: [{user: carl, rate: 1}]
      """
    #expect(
      problems(text) == """
        line 4: `to` must be after `from`
        line 5: the key is empty; for all keys, write `prefix: ""`
        line 7: user bob was created without a password, and cannot get one; use another name
        line 8: the role shpo is not defined. Did you mean shop?
        line 9: the role web is not defined in this file, so --prune would delete it
        line 10: the user carl is not defined. Did you mean carol?
        """
    )
    let limits: String = (0...1000).map { "- {prefix: p\($0), keys: 1}\n" }.joined()
    #expect(problems("limits:\n" + limits) == "line 1002: a cluster can have at most 1000 limits")
  }

  @Test func stepsInJSON() throws {
    let text: String = """
      roles: {web: {permissions: [{from: !!binary /w==, access: write}]}}
      users: {carol: {roles: [web]}}
      limits: [{user: bob, rate: 20}]
      """
    let steps: [Step] = try review(text, prunes: false).plan.steps
    #expect(
      steps.map { String(decoding: $0.json.encoded(asText: true), as: UTF8.self) } == [
        #"{"action":"add","kind":"user","user":"carol","has_password":false}"#,
        #"{"action":"add","kind":"permission","role":"web","prefix_base64":"/w==","new":"write"}"#,
        #"{"action":"change","kind":"limit","user":"bob","old":{"rate":10},"new":{"rate":20}}"#,
        #"{"action":"add","kind":"grant","user":"carol","role":"web"}"#,
      ]
    )
  }
}
