import MartletBase
import MartletRaft

/// How the transcripts print things.
enum Describe {
  static func text(_ bytes: SharedBytes) -> String {
    String(decoding: bytes.array, as: UTF8.self)
  }

  static func ids(_ ids: [MemberID]) -> String {
    "(" + ids.map { $0.description }.joined(separator: " ") + ")"
  }

  static func confState(_ state: ConfState) -> String {
    var text = "voters=\(ids(state.voters))"
    if !state.learners.isEmpty { text += " learners=\(ids(state.learners))" }
    return text
  }

  static func change(_ change: ConfChange) -> String {
    let letter =
      switch change.kind {
      case .addVoter: "v"
      case .addLearner: "l"
      case .removeNode: "r"
      case .updateNode: "u"
      }
    return letter + change.member.description
  }

  static func entry(_ entry: Entry) -> String {
    let content =
      switch entry.payload {
      case .empty: "-"
      case .normal(let bytes): text(bytes)
      case .configuration(let change): "conf[\(self.change(change))]"
      }
    return entry.index == .zero ? content : "\(entry.term)/\(entry.index):\(content)"
  }

  static func entries(_ entries: [Entry]) -> String {
    "[" + entries.map { entry($0) }.joined(separator: ", ") + "]"
  }

  static func message(_ message: RaftMessage) -> String {
    var text = "\(message.from)->\(message.to) \(message.kind)"
    if message.kind != .propose { text += " term=\(message.term)" }
    switch message.kind {
    case .app:
      text += " after=\(message.logTerm)/\(message.index) commit=\(message.commit)"
    case .vote, .preVote:
      text += " last=\(message.logTerm)/\(message.index)"
      if message.context == RaftMessage.contextTransfer { text += " transfer" }
    case .appResp where message.reject:
      text += " reject=\(message.index) hint=\(message.logTerm)/\(message.rejectHint)"
    case .appResp:
      text += " index=\(message.index)"
    case .voteResp, .preVoteResp:
      text += message.reject ? " rejected" : " granted"
    case .heartbeat:
      text += " commit=\(message.commit)"
      if message.context != 0 { text += " round=\(message.context)" }
    case .heartbeatResp:
      if message.context != 0 { text += " round=\(message.context)" }
    case .readIndexResp:
      text += " index=\(message.index)"
    case .snapshot:
      if let snapshot = message.snapshot {
        text += " at=\(snapshot.term)/\(snapshot.index) \(confState(snapshot.confState))"
      }
    case .timeoutNow, .readIndex, .propose:
      break
    }
    if !message.entries.isEmpty { text += " \(entries(message.entries))" }
    return text
  }

  static func ready(_ ready: Ready) -> [String] {
    var lines: [String] = []
    if let soft = ready.softState { lines.append("\(soft.role), leader \(soft.leader)") }
    if let snapshot = ready.snapshotToInstall {
      lines.append("install \(snapshot.term)/\(snapshot.index)")
    }
    if let hard = ready.hardState {
      let sync = ready.mustSync ? "" : " (no sync)"
      lines.append("hard term=\(hard.term) vote=\(hard.vote) commit=\(hard.commit)\(sync)")
    }
    if !ready.entriesToAppend.isEmpty { lines.append("append \(entries(ready.entriesToAppend))") }
    for sent in ready.messages { lines.append("send \(message(sent))") }
    for sent in ready.messagesAfterPersist { lines.append("then \(message(sent))") }
    if !ready.committedEntries.isEmpty { lines.append("apply \(entries(ready.committedEntries))") }
    for read in ready.readStates { lines.append("read \(read.context) at \(read.index)") }
    return lines
  }

  static func status(_ node: borrowing RaftNode) -> String {
    "\(node.role) term=\(node.term) vote=\(node.vote) leader=\(node.leader)"
      + " commit=\(node.commit) applied=\(node.applied) durable=\(node.durable)"
      + " log=\(node.firstIndex)...\(node.lastIndex) \(confState(node.confState))"
  }

  static func progress(_ peer: Progress) -> String {
    let state =
      switch peer.state {
      case .probe: "probe"
      case .replicate: "replicate"
      case .snapshot: "snapshot"
      }
    var text = "\(peer.id) \(state) match=\(peer.match) next=\(peer.next)"
    if peer.inflights.count > 0 { text += " inflight=\(peer.inflights.count)" }
    if peer.isLearner { text += " learner" }
    if !peer.isRecentlyActive { text += " inactive" }
    return text
  }
}
