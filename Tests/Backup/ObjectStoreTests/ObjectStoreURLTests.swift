import Testing

@testable import MartletObjectStore

@Suite struct ObjectStoreURLTests {
  @Test func validURLs() throws {
    let cases: [(String, String, ObjectStoreURL.Place)] = [
      ("file:///", "file:///", .directory("/")),
      ("FILE:///a/b//", "file:///a/b", .directory("/a/b")),
      ("file://localhost/a%20%c3%A9", "file://localhost/a%20%c3%A9", .directory("/a é")),
      ("file:///é [1]@%41", "file:///é [1]@%41", .directory("/é [1]@A")),
      ("s3://b/", "s3://b", .bucket("b", prefix: "")),
      ("s3://b.c/p/a b+%25/", "s3://b.c/p/a b+%25", .bucket("b.c", prefix: "p/a b+%/")),
    ]
    for (text, description, place) in cases {
      let url = try ObjectStoreURL(text)
      #expect(url.description == description)
      #expect(url.place == place)
    }
  }

  @Test(arguments: [
    ("", "expected file:///DIR"), ("/var/backups", "put file:// before"), ("file:/a", "expected"),
    ("file://backups/a", "three slashes"), ("file://", "three slashes"),
    ("file://u@/a", "three slashes"),
    ("https://host/a", "unsupported scheme"), ("file:///100%", "%25"), ("file:///%+1", "%25"),
    ("file:///a%00", "control"), ("file:///%ff", "UTF-8"), ("s3://b/p?region=x", "query"),
    ("s3://", "bucket name"), ("s3:///p", "bucket name"), ("s3://host:9000/b", "AWS_ENDPOINT_URL"),
    ("s3://id:hunter2@b/p", "credentials"), ("s3://id:hunter2/x@b/p", "AWS_"),
    ("s3://b/p//q", "'//'"), ("s3://b/../q", "'..'"),
  ])
  func invalidURLs(text: String, cause: String) {
    let error = #expect(throws: ObjectStoreError.self) { try ObjectStoreURL(text) }
    #expect(error?.description.contains(cause) == true)
    #expect(error?.description.contains("hunter2") == false)
  }
}
