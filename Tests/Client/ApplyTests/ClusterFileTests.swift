import Testing

@testable import MartletApply

struct ClusterFileTests {
  private func state(_ text: String) throws -> ClusterState {
    var cluster = ModelCluster(isEtcd: false)
    try cluster.apply(text)
    return cluster.observation.state
  }

  @Test(arguments: [
    ("", "line 1: the file is empty"),
    ("# users: {}\n---\n", "line 1: the file is empty"),
    ("roles: {}\nusers:\n", "line 2: users has no value; write `users: {}` if there are none"),
    (
      "```yaml\nusers: {}\n```",
      "line 1: found character that cannot start any token; remove the lines with Markdown's ```"
    ),
    (
      "settings:\n  audit-log:\u{A0}a\n  audit-reads: b",
      "line 2: mapping values are not allowed in this context; U+00A0 is not an ordinary space"
    ),
    ("user: {}", "line 1: the file has no field user. Did you mean users?"),
    ("users:\n  a:\n    Role: [x]", "line 3: a user has no field Role. Did you mean roles?"),
    (
      "users: {a: {password: hunter2}}",
      "line 1: a password must not be in this file; use password-file or password-env"
    ),
    (
      "users: {a: {password:hunter2}}",
      "line 1: the colon after password must be followed by a space"
    ),
    (
      "users: {a: {password-env: A, password-file: b}}",
      "line 1: a user with a password needs exactly one of password-file, password-env"
    ),
    ("users:\n  a: {}\n  a: {}", "line 3: a is already defined in line 2"),
    ("users: {}\nusers: {}", "line 2: users is already defined in line 1"),
    ("users: [a]", "line 1: users must be a mapping, with lines like `name: ...`"),
    (
      "users: {a: {roles: x}}",
      "line 1: roles must be a list, as in [a, b] or with lines like `- ...`"
    ),
    ("users: {\"\": {}}", "line 1: a name is empty"),
    (
      "users:\n\ta: {}",
      "line 2: found character that cannot start any token; indent with spaces, not tabs"
    ),
    ("users: {}\n---\nroles: {}", "line 2: another document begins; merge or remove it"),
    ("roles: {r: {permissions: [{prefix: , access: read}]}}", "line 1: prefix has no value"),
    ("roles: {r: {permissions: [{key: a, to: b, access: read}]}}", "line 1: `to` requires `from`"),
    (
      "roles: {r: {permissions: [{key: a, access: rw}]}}",
      "line 1: access must be read, write or readwrite"
    ),
    (
      "roles: {r: {permissions: [{key: a}]}}",
      "line 1: a permission needs `access`: read, write or readwrite"
    ),
    (
      "limits: [{user: a, read-rate: 10MB/s}]",
      "line 1: read-rate is always per second; omit the /s"
    ),
    (
      "roles:\n r:\n  permissions:\n  - {prefix: a, access: read}\n  - {from: a, to: b, access: write}",
      "line 5: the role already has a permission for these keys in line 4"
    ),
    (
      "limits: [{prefix: \u{201C}a\u{201D}}]",
      "line 1: \u{201C} (U+201C) is not an ASCII quotation mark: use \" or '. If it is intended, put the text in quotes"
    ),
    ("limits: [{bytes: 1}]", "line 1: a limit needs exactly one of prefix, role, user"),
    (
      "limits: [{prefix: a, rate: 1}]", "line 1: a prefix has no limit of rate, only of bytes, keys"
    ),
    (
      "limits: [{prefix: a, keys: 1.000}]",
      "line 1: keys must be a number such as 1000, or 0 for unlimited"
    ),
    (
      "limits: [{prefix: a, bytes: -1}]",
      "line 1: bytes must be a size such as 1.5GiB, or 0 for unlimited"
    ),
    ("limits:\n- prefix: a\n- prefix: a", "line 3: prefix a already has a limit in line 2"),
    ("settings: {backup-url: }", "line 1: backup-url has no value"),
  ])
  func aProblemNamesItsLineAndCause(text: String, expected: String) {
    #expect(
      #expect(throws: FileProblems.self) { try ClusterFile(parsing: text) }?.description == expected
    )
  }

  @Test func allProblemsAreReportedAtOnce() {
    let text: String = "users:\n  a: {rolls: []}\n  b: {roles: 1}\nlimits: [{}]\nsetings: {}"
    let problems = #expect(throws: FileProblems.self) { try ClusterFile(parsing: text) }
    #expect(problems?.all.map(\.line) == [2, 3, 4, 5])
  }

  @Test func otherSpellingsMeanTheSame() throws {
    let expected: ClusterState = try state(
      """
      roles: {"1.10": {permissions: [{prefix: "a/", access: read}]}, "no": {}}
      users: {"007": {roles: ["1.10", "no"]}, b: {roles: ["1.10", "no"]}}
      limits: [{prefix: a/, bytes: 1500000, keys: 1000}, {prefix: b/, bytes: 1500000, keys: 2000}]
      settings: {require-encryption: "true"}
      """
    )
    let edited: String = """
      ---\r
      settings:\r
        require-encryption: yes  # as in YAML 1.1\r
      \t\r
      limits:\r
      - &limit {prefix: a/, bytes: 1.5 MB, keys: 1_000}\r
      - {<<: *limit, prefix: !!binary Yi8=, keys: 2e3}\r
      users:\r
        007: &user\r
          roles: [no, 1.10]\r
        b: *user\r
      roles:\r
        no:\r
        1.10:\r
          permissions:\r
            - from: a/\r
              to: a0\r
              access: READ\r
      """
    #expect(try state(edited) == expected)
  }

  @Test func aLongNameIsExportedAndRead() throws {
    var original = ClusterState()
    original.roles[Name(String(repeating: "r", count: 2000))] = [.all: .read]
    original.users[Name(String(repeating: "u", count: 2000))] = []
    #expect(try state(Observation(state: original).yaml) == original)
  }

  @Test func passwordsAreCheckedWithoutBeingShown() throws {
    let users: String = ["A", "B", "C", "D"].map { "  \($0): {password-env: \($0)}\n" }.joined()
    let file = try ClusterFile(parsing: "users:\n" + users + "  E: {password-file: absent}")
    let environment: [String: String] = [
      "B": "", "C": "one\ntwo", "D": String(repeating: "x", count: 73),
    ]
    let problems = #expect(throws: FileProblems.self) {
      try file.passwords(directory: "/nonexistent/", environment: environment)
    }
    #expect(
      problems?.description == """
        line 2: the variable A is not set
        line 3: the password of B is empty
        line 4: the password of C contains a line break or a zero byte
        line 5: the password of D is longer than 72 bytes
        line 6: cannot read /nonexistent/absent: No such file or directory
        """
    )
  }
}
