package import Logging
import MartletBase
package import MartletConfiguration

/// Writes log events as lines of JSON or text to the outputs of a sink.
///
/// Loggers made with the same control share its level, except those whose own `logLevel` was set.
package struct ServerLogHandler: LogHandler {
  private let format: LogSettings.Format
  private let sink: LogSink
  private let control: LogLevelControl
  private var ownLevel: Logger.Level?
  package var metadata: Logger.Metadata = [:]
  package var metadataProvider: Logger.MetadataProvider?

  package init(format: LogSettings.Format, sink: LogSink, control: LogLevelControl) {
    self.format = format
    self.sink = sink
    self.control = control
  }

  /// Makes the logger that `settings` describe, and the control of its level.
  ///
  /// Throws when an output cannot be opened.
  package static func logger(
    label: String,
    settings: LogSettings
  ) throws(ConfigurationError) -> (logger: Logger, control: LogLevelControl) {
    let sink = try LogSink(settings.outputs, rotation: settings.rotation)
    let control = LogLevelControl(settings.level)
    let handler = ServerLogHandler(format: settings.format, sink: sink, control: control)
    return (Logger(label: label) { _ in handler }, control)
  }

  package var logLevel: Logger.Level {
    get { ownLevel ?? control.level }
    set { ownLevel = newValue }
  }

  package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
    get { metadata[key] }
    set { metadata[key] = newValue }
  }

  package func log(event: LogEvent) {
    var fields = metadata
    if let provided = metadataProvider?.get() {
      fields.merge(provided) { _, new in new }
    }
    if let more = event.metadata { fields.merge(more) { _, new in new } }
    if let error = event.error { fields["error"] = .string("\(error)") }
    let dropped = sink.takeDroppedCount()
    if dropped > 0 { fields["dropped-log-lines"] = .number(dropped) }
    let time = LogText.timestamp(nanosecondsSince1970: SystemTime.wallNanoseconds)
    let level = LogSettings.name(of: event.level)
    let message = event.message.description
    if event.level >= .warning { RecentWarnings.note(message, level: level) }
    let line: String
    switch format {
    case .json:
      // A module and a file, as zap names a package and a file.
      let file = event.file.split(separator: "/").suffix(2).joined(separator: "/")
      let caller = "\(file):\(event.line)"
      line = LogText.json(
        time: time,
        level: level,
        caller: caller,
        message: message,
        fields: fields
      )
    case .console:
      line = LogText.console(time: time, level: level, message: message, fields: fields)
    }
    sink.write(line, level: event.level)
    guard let (path, reason) = sink.takeRotationFailure() else { return }
    Logger(label: "log") { _ in self }.error(
      "cannot rotate the log file; it continues to grow",
      metadata: ["path": "\(path)", "error": "\(reason)"]
    )
  }
}
