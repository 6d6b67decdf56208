import MartletBase
import MartletInjection
import MartletMVCC
import MartletProto

/// The state of `WatchHub.dispatch`, while it sends one block.
struct Delivery {
  /// The newest revision that both the block and the hub's `delivered` include.
  fileprivate var through: Int64 = 0
  /// The watches to cancel after the block, because a previous pair is damaged. Cancelling earlier would change the lists that
  /// are being traversed.
  fileprivate var damaged: [Int32] = []
  /// The watches to cancel after the block, because a large revision is compacted already.
  fileprivate var outdated: [Int32] = []
  /// The revisions that were found large for the current span, by the form of their events.
  fileprivate var largeForms: [UInt16: LargeEvents] = [:]

  /// True between blocks.
  var isEmpty: Bool { damaged.isEmpty && outdated.isEmpty && largeForms.isEmpty }
}

// The delivery of events to the watches.
extension WatchHub {
  /// Sends the events of a block after revision `main` to the watches that have one of the flags in
  /// `audience`, or to the synced watches when `audience` is empty.
  func dispatch(_ block: EventBlock, above main: Int64, to audience: Watcher.Flags) {
    head.forgetHeader()
    delivery.through = min(block.through.rawValue, delivered)
    forEachSpan(of: block, above: main) { span, firstHit in
      sendToWatches(firstHit, of: block.block, to: audience, watching: span)
    }
    while let slot = delivery.damaged.popLast() {
      cancel(slot, of: table.stream(of: slot), reason: Self.corruptReason)
    }
    while let slot = delivery.outdated.popLast() {
      cancelCompacted(slot, of: table.stream(of: slot))
    }
  }

  /// Calls `body` for each span that has events in the block after revision `main`, with the first of them in `hits`.
  @inline(__always)
  func forEachSpan(
    of block: EventBlock,
    above main: Int64,
    _ body: (_ span: Int32, _ firstHit: Int32) -> Void
  ) {
    hits.match(block, above: main, in: table.index)
    for position in 0..<hits.spanCount {
      let (span, firstHit) = hits.takeSpan(at: position, in: table.index)
      body(span, firstHit)
    }
    withExtendedLifetime(block) {}
    hits.removeAll()
  }

  private func sendToWatches(
    _ firstHit: Int32,
    of block: ByteBlock,
    to audience: Watcher.Flags,
    watching span: Int32
  ) {
    let firstMain = hits[firstHit].frame.main
    let isAlone = table[table.index.spans[span].head].spanNext == noIndex
    var slot = table.index.spans[span].head
    while slot != noIndex {
      let next = table[slot].spanNext
      let flags = table[slot].flags
      let isMeant =
        audience.isEmpty ? !flags.contains(.unsynced) : !flags.isDisjoint(with: audience)
      if isMeant {
        if !audience.isEmpty, !isWritable(slot) {
          // Of a thousand watches that catch up on one stream, few may get a turn. The others need no encoded events.
          leaveRest(from: max(firstMain, table[slot].next), of: slot)
        } else if isAlone || table[slot].next > firstMain {
          sendUnshared(firstHit, of: block, to: slot)
        } else {
          sendShared(firstHit, of: block, to: slot)
        }
      }
      slot = next
    }
    chunks.removeAll()
    if !delivery.largeForms.isEmpty { delivery.largeForms = [:] }
  }

  /// Sends events that other watches may need in the same form, and encodes them only for the first.
  private func sendShared(_ firstHit: Int32, of block: ByteBlock, to slot: Int32) {
    let form = table[slot].flags.intersection(.formMask)
    var made = chunks.known(form) ?? 0..<0
    if chunks.known(form) == nil {
      let firstMain = hits[firstHit].frame.main
      if let large = delivery.largeForms[form.rawValue] { return transfer(large, to: slot) }
      var hit = firstHit
      do throws(WriteFailure) {
        made = try write(&hit, from: firstMain, form, bytesMax: limits.writtenBytesMax)
      } catch {
        return writeFailed(error, for: slot, from: firstMain, isShared: true)
      }
      chunks.share(made, of: block, severalWatches: true)
      chunks.note(made, as: form)
    }
    if let rest = send(made, to: slot) { leaveRest(from: rest, of: slot) }
  }

  /// Encodes and sends one response at a time, so that nothing is encoded beyond what the stream takes.
  private func sendUnshared(_ firstHit: Int32, of block: ByteBlock, to slot: Int32) {
    let form = table[slot].flags.intersection(.formMask)
    var hit = firstHit
    var revision: Int64 = hits[hit].frame.main
    if revision < table[slot].next, !InjectedBug.watchRepeat.isOn {
      revision = table[slot].next
    }
    var bytesLeft = limits.writtenBytesMax
    repeat {
      let own: Range<Int>
      do throws(WriteFailure) {
        own = try write(&hit, from: revision, form, bytesMax: bytesLeft, isOneChunk: true)
      } catch {
        return writeFailed(error, for: slot, from: revision, isShared: false)
      }
      defer { chunks.drop(own) }
      chunks.share(own, of: block, severalWatches: false)
      guard let rest = send(own, to: slot) else { return }
      revision = rest
      bytesLeft -= chunks.chunks[own.lowerBound].count
    } while bytesLeft >= 0 && isWritable(slot)
    leaveRest(from: revision, of: slot)
  }

  private func writeFailed(
    _ failure: WriteFailure,
    for slot: Int32,
    from revision: Int64,
    isShared: Bool
  ) {
    switch failure {
    case .read(let error):
      readFailed(error, for: slot, from: revision)
    case .large(let firstHit):
      let form: Watcher.Flags = table[slot].flags.intersection(.formMask)
      let main: Int64 = hits[firstHit].frame.main
      var extent = EventExtent()
      extent.add(from: firstHit, in: hits)
      let large = LargeEvents(
        revision: store.pinEvents(of: main, withPreviousPairs: form.contains(.previousPair)),
        extent: extent
      )
      if isShared { delivery.largeForms[form.rawValue] = large }
      transfer(large, to: slot)
    }
  }

  private func transfer(_ large: LargeEvents, to slot: Int32) {
    guard let revision = large.revision, revision.main >= rangeCompactedRevision(of: slot) else {
      return delivery.outdated.append(slot)
    }
    beginTransfer(of: revision, large.extent, to: slot)
  }

  /// Handles a previous pair that could not be read, for a watch that needs the events from `revision` on. An event without it would
  /// say that the key did not exist, so the watch tries again later, or is cancelled if the pair is damaged.
  private func readFailed(_ error: StoreError, for slot: Int32, from revision: Int64) {
    guard error == .unreadable else { return delivery.damaged.append(slot) }
    previousPairs.noteUnreadable()
    leaveRest(from: revision, of: slot)
  }

  /// See `EncodedResponses.write`.
  @inline(__always)
  private func write(
    _ hit: inout Int32,
    from revision: Int64,
    _ form: Watcher.Flags,
    bytesMax: Int,
    isOneChunk: Bool = false
  ) throws(WriteFailure) -> Range<Int> {
    let bounds = EncodedResponses.Bounds(
      bytesMax: bytesMax,
      chunkBytesMax: responseBytes,
      revisionBytesMax: form.contains(.previousPair)
        ? limits.revision.bytesWithPreviousPairs : limits.revision.eventBytes,
      isOneChunk: isOneChunk
    )
    return try chunks.write(&hit, of: hits, from: revision, form, bounds, previousPairs)
  }

  /// Sends chunks to a watch until its stream takes no more data; then the watch falls behind. If all were sent, it
  /// returns the revision of the events that were not encoded, if there are any.
  private func send(_ range: Range<Int>, to slot: Int32) -> Int64? {
    guard !range.isEmpty else { return nil }
    let token = table[slot].token
    let id = table[slot].id
    for chunk in range {
      guard isWritable(slot) else {
        catchUp.markUnsynced(slot, at: chunks.chunks[chunk].firstMain, in: table)
        awaitWritable(table.stream(of: slot))
        return nil
      }
      let events = chunks.chunks[chunk].eventCount
      let bytes = chunks.chunks[chunk].count
      countSent(events: events, bytes: bytes, to: slot)
      // Some clients resume after the header's revision, so it must precede every event that is still to be sent.
      let isLast = chunk == range.upperBound - 1 && chunks.chunks[chunk].nextMain == nil
      let revision = max(chunks.chunks[chunk].lastMain, isLast ? delivery.through : 0)
      let isFragmented =
        chunks.chunks[chunk].count > limits.fragmentBytesMax
        && table[slot].flags.contains(.fragment)
      if isFragmented {
        sendFragmented(chunk, at: revision, to: token, id)
        continue
      }
      head.begin(output.header, revision: revision, id: id)
      if let shared = chunks.chunks[chunk].shared {
        output.send(token, head.bytes, shared: shared)
      } else {
        output.send(token, head.bytes, chunks.body(chunk))
      }
    }
    table[slot].flags.insert(.busy)
    return chunks.chunks[range.upperBound - 1].nextMain
  }

  /// Marks a watch as behind from `revision` on. It continues as soon as its stream takes
  /// more data.
  func leaveRest(from revision: Int64, of slot: Int32) {
    catchUp.markUnsynced(slot, at: revision, in: table)
    if isWritable(slot) {
      catchUp.makeReady(slot, in: table)
    } else {
      awaitWritable(table.stream(of: slot))
    }
  }

  /// Sends a long chunk in fragments of whole events. All have the same header, because etcd's client keeps the first one's.
  private func sendFragmented(_ chunk: Int, at revision: Int64, to token: UInt64, _ id: Int64) {
    let body = chunks.body(chunk)
    var start = 0
    func sendFragment(upTo end: Int) {
      head.begin(output.header, revision: revision, id: id)
      if end < body.count { head.markAsFragment() }
      output.send(token, head.bytes, UnsafeRawBufferPointer(rebasing: body[start..<end]))
      start = end
    }
    var events = WireScanner(body)
    while let event = try? events.next()?.range {
      if event.lowerBound > start, event.upperBound - start > limits.fragmentBytesMax {
        sendFragment(upTo: event.lowerBound)
      }
    }
    sendFragment(upTo: body.count)
  }
}
