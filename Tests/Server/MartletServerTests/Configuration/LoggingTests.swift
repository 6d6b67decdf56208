import Glibc
import Logging
import MartletServer
import MartletTestSupport
import Testing

@Suite("Log lines")
struct LogTextTests {
  @Test(
    "JSON strings",
    arguments: [
      ("plain", #""plain""#), (#"a"b\c"#, #""a\"b\\c""#), ("a\nb\tc\rd", #""a\nb\tc\rd""#),
      ("\u{0}\u{1b}[31m\u{7f}\u{9b}", #""\u0000\u001b[31m\u007f\u009b""#),
      ("\u{2028}\u{2029}", #""\u2028\u2029""#), ("h\u{f6}\u{1f426}", "\"h\u{f6}\u{1f426}\""),
      ("\r\n", #""\r\n""#), ("", #""""#),
    ]
  )
  func quoted(text: String, json: String) {
    #expect(LogText.quoted(text) == json)
  }

  @Test("a JSON line: zap's keys, then the fields by name; taken names are moved aside")
  func json() {
    let line = LogText.json(
      time: "T",
      level: "warn",
      caller: "f.swift:1",
      message: "a \"b\"",
      fields: [
        "z": "1", "a": .stringConvertible(7), "msg": "x", "ok": .stringConvertible(true),
        "list": ["1", .stringConvertible(2)], "map": ["k\n": "v"],
      ]
    )
    #expect(
      line
        == #"{"level":"warn","ts":"T","caller":"f.swift:1","msg":"a \"b\"","a":7,"list":["1",2],"#
        + #""map":{"k\n":"v"},"field.msg":"x","ok":true,"z":"1"}"#
    )
  }

  @Test("a text line: values with spaces are quoted, nothing breaks the line")
  func console() {
    let line = LogText.console(
      time: "T",
      level: "info",
      message: "two\nlines \u{1b}[0m",
      fields: ["b": "x y", "a": "1", "c": "", "d": "k=v", "e": "l\nm", "f": ["1"]]
    )
    #expect(
      line
        == #"T INFO  two\nlines \u001b[0m a=1 b="x y" c="" d="k=v" e="l\nm" f=["1"]"#
    )
  }

  @Test("metadata nested without end is cut")
  func depth() {
    var value: Logger.Metadata.Value = "core"
    for _ in 0..<10_000 { value = .array([value]) }
    let line = LogText.json(
      time: "",
      level: "",
      caller: "",
      message: "",
      fields: ["deep": value]
    )
    #expect(line.contains(#"[[[[[[[["..."]]]]]]]]"#))
  }

  @Test("timestamps")
  func timestamps() {
    #expect(
      LogText.timestamp(nanosecondsSince1970: 1_795_462_161_007_999_999)
        == "2026-11-23T19:29:21.007999Z"
    )
    #expect(LogText.timestamp(nanosecondsSince1970: 0) == "1970-01-01T00:00:00.000000Z")
  }
}

@Suite("Logger", .realTime, .tags(.timers))
struct ServerLogHandlerTests {
  private func lines(
    _ format: LogSettings.Format,
    _ body: (inout Logger, LogLevelControl) -> Void
  ) throws -> [String] {
    let folder = try TemporaryFolder()
    let file = "\(folder.path)/log"
    let settings = LogSettings(level: .info, format: format, outputs: [.file(file)])
    // The lines are flushed when the logger is released.
    do {
      var (logger, control) = try ServerLogHandler.logger(label: "test", settings: settings)
      body(&logger, control)
    }
    var info = stat()
    #expect(stat(file, &info) == 0)
    #expect(info.st_mode & 0o777 == 0o600)
    return try TemporaryFolder.read(file).split(separator: "\n").map(String.init)
  }

  @Test("writes to a file; the level changes at run time for every copy")
  func levels() throws {
    let written = try lines(.console) { logger, control in
      let copy = logger
      copy.debug("1")
      copy.info("2")
      control.level = .debug
      copy.debug("3")
      control.level = .error
      copy.warning("4")
      copy.error("5")
      logger.logLevel = .trace
      logger.trace("6")
      copy.info("7")
    }
    #expect(written.map { $0.suffix(1) } == ["2", "3", "5", "6"])
    #expect(written.last?.contains(" DEBUG 6") == true)
  }

  @Test("metadata of logger and event are merged, the event's wins; the caller is named")
  func metadata() throws {
    let written = try lines(.json) { logger, _ in
      logger[metadataKey: "a"] = "1"
      logger[metadataKey: "b"] = "1"
      logger.critical("m", metadata: ["b": "2"])
    }
    let line = try #require(written.first)
    #expect(line.hasPrefix(#"{"level":"fatal","ts":""#))
    #expect(line.contains(#""caller":"MartletServerTests/LoggingTests.swift:"#))
    #expect(line.hasSuffix(#""msg":"m","a":"1","b":"2"}"#))
  }

  @Test("a stalled output stops no caller, and dropped lines are counted in the next one")
  func stalled() throws {
    let folder = try TemporaryFolder()
    let path = "\(folder.path)/pipe"
    try #require(mkfifo(path, 0o600) == 0)
    let pipe = open(path, O_RDWR)
    defer { close(pipe) }
    let sink = try LogSink([.file(path)])
    let handler = ServerLogHandler(format: .console, sink: sink, control: LogLevelControl(.info))
    let logger = Logger(label: "test") { _ in handler }
    let count = 200
    let long = Logger.Message(stringLiteral: String(repeating: "x", count: 50_000))
    for _ in 0..<count { logger.info(long) }
    // Everything that was kept arrives once the pipe is read.
    var text: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 1 << 20)
    var waiting = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
    func drain() {
      while poll(&waiting, 1, 100) > 0 {
        let length = read(pipe, &buffer, buffer.count)
        text += buffer.prefix(max(length, 0))
      }
    }
    var lines: [String] = []
    var shortCount = 0
    while shortCount < 100, !lines.contains(where: { $0.contains("dropped-log-lines") }) {
      drain()
      logger.info("short")
      shortCount += 1
      drain()
      lines = text.split(separator: 0x0a).map { String(decoding: $0.suffix(100), as: UTF8.self) }
    }
    let kept = lines.count { $0.hasSuffix("xxx") }
    #expect(kept > 0 && kept < count)
    let report = try #require(lines.first { $0.contains("dropped-log-lines") })
    #expect(report.suffix(8).contains("\(count - kept)"), "\(report)")
  }

  @Test("lines of several threads never mix, and a very long one is cut")
  func threads() async throws {
    let folder = try TemporaryFolder()
    let file = "\(folder.path)/log"
    let sink = try LogSink([.file(file)])
    await withTaskGroup(of: Void.self) { group in
      for task in 0..<8 {
        group.addTask {
          for _ in 0..<200 { sink.write(String(repeating: "\(task)", count: 500)) }
        }
      }
    }
    sink.write(String(repeating: "x", count: 1 << 20))
    sink.flush()
    let lines = try TemporaryFolder.read(file).split(separator: "\n")
    #expect(lines.count == 1601)
    #expect(lines.dropLast().allSatisfy { $0.count == 500 && Set($0).count == 1 })
    #expect(lines.last?.count == LogSink.lineBytesMax - 1)
  }

  @Test("systemd's journal gets each line with its priority")
  func journal() throws {
    let folder = try TemporaryFolder()
    let path = "\(folder.path)/journal"
    let missing = #expect(throws: ConfigurationError.self) {
      try LogSink([.journal], journalPath: path)
    }
    #expect(missing?.message.contains("No such file or directory") == true)

    let socket = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
    defer { close(socket) }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
    let isBound = withUnsafePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(socket, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0
      }
    }
    try #require(isBound)
    let sink = try LogSink([.journal], journalPath: path)
    sink.write("all is well")
    sink.write("no disk", level: .error)
    sink.flush()
    for (priority, line) in [(6, "all is well"), (3, "no disk")] {
      var datagram = [UInt8](repeating: 0, count: 1000)
      let count = recv(socket, &datagram, datagram.count, Int32(MSG_DONTWAIT))
      #expect(
        String(decoding: datagram.prefix(max(count, 0)), as: UTF8.self)
          == "PRIORITY=\(priority)\nSYSLOG_IDENTIFIER=martlet\nMESSAGE=\(line)\n"
      )
    }
  }

  @Test("an output that cannot be opened is named")
  func unopenable() throws {
    let folder = try TemporaryFolder()
    let file = "\(folder.path)/none/log"
    let error = #expect(throws: ConfigurationError.self) { try LogSink([.file(file)]) }
    #expect(error?.message.contains(file) == true)
  }
}
