import MartletFlags
import Testing

private let flags = [
  Flag("endpoints", .list, "x:1", "Endpoints"),
  Flag("insecure", short: "k", .bool, "", "Skip verification"),
  Flag("write-out", short: "w", "Output format"),
  Flag("limit", .integer, "", "Limit", range: 0...1000),
  Flag("wait", .duration, "1s", "Time to wait"),
]

@Suite("Flag parser") struct ParserTests {
  private func parse(_ syntax: FlagParser.Syntax, _ line: String) throws -> FlagParser.Parsed {
    try FlagParser(syntax, flags: flags).parse(line.split(separator: " ").map(String.init))
  }

  @Test func goFlagsTakeOneDashAndEndAtTheFirstArgument() throws {
    let parsed = try parse(.go, "-limit 5 --insecure -wait=2s key --limit=6")
    #expect(parsed.values.integer("limit") == 5 && parsed.values.bool("insecure"))
    #expect(parsed.values.duration("wait") == .seconds(2))
    #expect(parsed.arguments == ["key", "--limit=6"])
  }

  @Test func pflagsFollowArgumentsAndCombineLetters() throws {
    let parsed = try parse(.pflag, "key --limit=5 -kwjson - --limit 6 -- --wait")
    #expect(parsed.values.integer("limit") == 6 && parsed.values.bool("insecure"))
    #expect(parsed.values["write-out"] == "json" && !parsed.values.isSet("wait"))
    #expect(parsed.arguments == ["key", "-", "--wait"] && parsed.countBeforeDash == 2)
  }

  @Test func listsAreJoinedAndReplaceTheDefault() throws {
    #expect(try parse(.pflag, "").values.list("endpoints") == ["x:1"])
    let values = try parse(.pflag, "--endpoints=a,,b\n --endpoints= --endpoints c").values
    #expect(values.list("endpoints") == ["a", "", "b\n", "c"])
    #expect(values.trimmedList("endpoints") == ["a", "b", "c"])
  }

  @Test(arguments: [
    (FlagParser.Syntax.go, "---limit", "bad flag syntax: ---limit"),
    (.go, "-=1", "bad flag syntax: -=1"),
    (.go, "-limit", "flag needs an argument: --limit"),
    (.go, "-kw", "unknown flag: --kw"),
    (.pflag, "-limit", "unknown shorthand flag: 'l' in -limit"),
    (.pflag, "-kw", "flag needs an argument: 'w' in -kw"),
    (.pflag, "-k=2", #"for "-k, --insecure" flag: strconv.ParseBool: parsing "2": invalid syntax"#),
    (.pflag, "--limit=1001", #"parsing "1001": value out of range"#),
    (.pflag, "--limit=99999999999999999999", "value out of range"),
    (.pflag, "--limit=1_0", "invalid syntax"),
    (.pflag, "--wait=5", #"time: missing unit in duration "5""#),
    (.pflag, "\u{2013}limit=1", "is not a hyphen: use -"),
  ])
  func errors(syntax: FlagParser.Syntax, line: String, text: String) {
    let error = #expect(throws: FlagError.self) { try parse(syntax, line) }
    #expect(error?.description.hasSuffix(text) == true, "\(error?.description ?? "")")
  }

  @Test func anUnknownFlagSuggestsTheNearest() {
    #expect(#expect(throws: FlagError.self) { try parse(.go, "--limti") }?.suggestion == "limit")
  }

  @Test func onlyPflagAssumesThatUnknownFlagsTakeAValue() {
    let words = ["--insecure", "--other", "a", "b"]
    #expect(FlagParser(.go, flags: flags).indexOfCommand(in: words) == 2)
    #expect(FlagParser(.pflag, flags: flags).indexOfCommand(in: words) == 3)
    #expect(FlagParser(.pflag, flags: flags).indexOfCommand(in: ["--", "a"]) == nil)
  }

  @Test func environmentVariables() {
    let environment = ["X_WRITE_OUT": "json", "X_LIMIT": "", "X_B": "", "X_A": "1", "PATH": "/"]
    let variables = FlagEnvironment(environment, prefix: "X_", flags: flags)
    let found = variables.values.map { [$0.flag.name, $0.variable, $0.text] }
    #expect(found == [["write-out", "X_WRITE_OUT", "json"]])
    #expect(variables.unknown == ["X_A", "X_B"])
  }

  @Test func helpLayouts() {
    #expect(
      HelpLayout.tableWithDefaults([flags[1], flags[0]]) == """
              --endpoints=[x:1]   Endpoints
          -k, --insecure[=false]  Skip verification
        """
    )
    let long = Flag("a", .string, "b", String(repeating: "word ", count: 16))
    let lines = HelpLayout.paragraph(long, mark: " *", showsDefault: true).split(separator: "\n")
    #expect(lines.map(\.count) == [12, 80, 10] && lines[0] == "  --a *  'b'")
  }
}

@Suite("Start command") struct StartCommandTests {
  private func outcome(_ line: [String]) -> String {
    let command = StartCommand(of: "martlet gateway", summary: "Start it", flags: flags)
    switch command.read(line, makePlan: { $0["endpoints"] }) {
    case .serve(let endpoints): return "serve \(endpoints)"
    case .print(let text): return text
    case .fail(let text, let exitCode): return "\(exitCode) \(text)"
    }
  }

  @Test(arguments: [
    (["start", "--endpoints=a", "--limit=1_0"], "serve a"),
    (["--endpoints=a", "start"], "serve a"),
    (["--endpoints", "start", "start"], "serve start"),
    (["--insecure", "start", "--endpoints", "a"], "serve a"),
    (["--help", "start"], "--wait duration       Time to wait (default 1s)\n"),
    ([], "Available Commands:"), (["help"], "Available Commands:"), (["-h"], "Available Commands:"),
    (["stop"], #"1 Error: unknown command "stop" for "martlet gateway""#),
    (["--endpoints=a"], #"1 Error: unknown command "" for"#),
    (["--endpoints"], #"1 Error: unknown command "" for"#),
    (["start", "a"], #"1 Error: unknown command "a" for "martlet gateway start""#),
    (["start", "--limit=x", "--limit=1"], #"1 Error: invalid argument "x" for "--limit" flag"#),
  ])
  func outcomes(line: [String], text: String) {
    #expect(outcome(line).contains(text), "\(outcome(line))")
  }
}
