import MartletBase
import Testing

@testable import MartletHTTPClient
@testable import MartletObjectStore

/// These tests name Amazon's real addresses, so they must never create a client. `test_s3_roles.py` makes requests.
@Suite struct RoleTests {
  let web = ["AWS_WEB_IDENTITY_TOKEN_FILE": "/token", "AWS_ROLE_ARN": "arn"]
  let full = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
  let relative = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"

  /// The resolved URL, "none" or "invalid".
  func url(_ sets: [String: String]..., region: String = "eu-west-1", flag: Bool = false) -> String
  {
    do {
      let provider = try RoleProvider.select(region: region, allowsInstanceRole: flag) { name in
        sets.compactMap { $0[name] }.first
      }
      guard let provider else { return "none" }
      return "\(provider.server)\(provider.target)" + (provider.proxy == nil ? "" : " by proxy")
    } catch {
      #expect(!error.description.contains("secret"))
      return "invalid"
    }
  }

  @Test func theInstanceRoleNeedsTheFlag() {
    let name = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
    #expect(url() == "none")
    #expect(url([name: "http://host"]) == "none")
    #expect(url(flag: true) == "http://169.254.169.254/latest")
    #expect(url(["\(name)_MODE": "IPv6"], flag: true) == "http://[fd00:ec2::254]/latest")
    #expect(url(["\(name)_MODE": "IPv6", name: "http://h:1/"], flag: true) == "http://h:1/latest")
    #expect(url(["\(name)_MODE": "6"], flag: true) == "invalid")
    #expect(url(["AWS_EC2_METADATA_DISABLED": "True"], flag: true) == "invalid")
  }

  @Test func stsIsRegional() {
    let general = ["AWS_ENDPOINT_URL": "http://all"]
    #expect(
      url(web, ["AWS_ENDPOINT_URL_S3": "http://s3"]) == "https://sts.eu-west-1.amazonaws.com/"
    )
    #expect(url(web, region: "cn-north-1") == "https://sts.cn-north-1.amazonaws.com.cn/")
    #expect(url(web, general) == "http://all/")
    #expect(url(web, general, ["AWS_ENDPOINT_URL_STS": "https://sts/a"]) == "https://sts/a")
    #expect(url(["AWS_WEB_IDENTITY_TOKEN_FILE": "/token"], flag: true) == "invalid")
    #expect(url(["AWS_ROLE_ARN": "arn"]) == "none")
  }

  @Test func providersHaveAnOrderAndOnlySTSHasAProxy() {
    var variables = ["all_proxy": "http://proxy"]
    #expect(url(variables, flag: true) == "http://169.254.169.254/latest")
    variables[full] = "https://agent?a#b"
    #expect(url(variables, flag: true) == "https://agent/?a")
    variables[relative] = "/v2/id"
    #expect(url(variables, flag: true) == "http://169.254.170.2/v2/id")
    #expect(url(variables, web, flag: true) == "https://sts.eu-west-1.amazonaws.com/ by proxy")
  }

  @Test func plainHTTPReachesOnlyLocalAgents() {
    for host in [
      "localhost", "127.8.0.1:81", "[::1]", "169.254.170.2", "169.254.170.23", "[fd00:ec2::23]",
    ] {
      #expect(url([full: "http://\(host)/a/?b=%2F"]) == "http://\(host)/a/?b=%2F")
    }
    for host in [
      "example.com", "10.0.0.1", "169.254.169.254", "127.0.0.1.example.com",
      "localhost@example.com", "example.com#@localhost", "[7f00::1]", "localhost/a\r\nb", "",
    ] {
      #expect(url([full: "http://\(host)/secret"], flag: true) == "invalid")
    }
    #expect(url([full: "localhost/secret"]) == "invalid")
    #expect(url([relative: "3/secret"]) == "invalid")
  }

  @Test func theExpiryIsADateAndATime() {
    func expiry(_ time: String) -> String? {
      let text = #"{"AccessKeyId":"a","SecretAccessKey":"s","Token":"t","Expiration":"\#(time)"}"#
      return try? RoleGrant(json: Array(text.utf8), hiding: []).expiry.description
    }
    for time in ["10:00:00Z", "10:00:00.000000001Z", "12:00:00+02:00"] {
      #expect(expiry("2099-01-02T\(time)") == "2099-01-02T10:00:00.000Z")
    }
    for time in ["", "15m", "10:15", "2099-13-01T00:00:00Z"] { #expect(expiry(time) == nil) }
  }

  @Test(arguments: [
    ("<R><Error><Code>C</Code><Message>bad t0ken</Message></Error></R>", #""C: bad [hidden]" ("#),
    (#"{"code":"C","message":"t0ken","Token":"secret"}"#, #""C: [hidden]" ("#),
    ("bad t0ken\n", #""bad [hidden]" ("#), (#"{"Token":"secret"#, "HTTP status 400"),
  ])
  func refusalsHideSecrets(body: String, start: String) {
    let failure = RoleGrant.refusal(ResponseHead(status: 400), Array(body.utf8), hiding: ["t0ken"])
    #expect(failure.description.hasPrefix(start))
  }
}
