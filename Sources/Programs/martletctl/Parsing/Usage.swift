import MartletBase
import MartletCredentials
import MartletFlags

/// The text of `--help`, in etcdctl's layout.
enum Usage {
  static func text(of command: Command) -> String {
    let flags = command.flags + [.help(for: command.path[command.path.count - 1])]
    var text = "NAME:\n\t\(command.path.last ?? "") - \(command.summary)\n\n"
    text += "USAGE:\n\tmartletctl \(command.name)\(command.usage.isEmpty ? "" : " ")"
    text += "\(command.usage) [flags]\n\n"
    text += "OPTIONS:\n\(HelpLayout.tableWithDefaults(flags))\n\n"
    return text + "GLOBAL OPTIONS:\n\(HelpLayout.tableWithDefaults(GlobalFlags.all))\n"
  }

  static func text(ofGroup words: [String], _ commands: [Command]) -> String {
    let rows = commands.filter { $0.path.starts(with: words) }.map { command in
      ["\t" + command.path.dropFirst(words.count).joined(separator: " "), command.summary]
    }.sorted { $0[0] < $1[0] }
    let list = Columns.lines(rows).joined(separator: "\n")
    let name = (["martletctl"] + words).joined(separator: " ")
    let about = words.first.map(summary(ofGroup:)) ?? "Command-line client for Martlet and etcd"
    let flags = GlobalFlags.all + (words.isEmpty ? [GlobalFlags.version] : [])
    var text = "NAME:\n\t\(name) - \(about)\n\nUSAGE:\n\t\(name) <command> [flags]\n\n"
    text += "COMMANDS:\n\(words.isEmpty ? byTask(list) : list)\n\n"
    text += words.isEmpty ? "OPTIONS:\n" : "GLOBAL OPTIONS:\n"
    return text + HelpLayout.tableWithDefaults(flags) + "\n"
  }

  /// Orders the lines of all commands under the headings of `CommandTable.tasks`.
  private static func byTask(_ list: String) -> String {
    let lines = list.split(separator: "\n")
    return CommandTable.tasks.map { title, names in
      let own = names.flatMap { name in lines.filter { $0.hasPrefix("\t\(name) ") } }
      return "    \(title)\n" + own.joined(separator: "\n")
    }.joined(separator: "\n")
  }

  static func summary(ofGroup name: String) -> String { "The \(name) commands" }
}
