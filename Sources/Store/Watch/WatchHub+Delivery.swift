import MartletBase
package import MartletMVCC
import MartletProto

// The delivery of events to the watches.
extension WatchHub {
  /// Sends the events of a block to the synced watches. Blocks must come in order. Events that were delivered
  /// before are skipped, and after a gap the watches get the missing events from the store.
  package func deliver(_ block: EventBlock) {
    guard isActive, block.through.rawValue > delivered else { return }
    if block.after.rawValue > delivered { markGap(through: block.after.rawValue) }
    dispatch(block, above: delivered, to: [])
    delivered = block.through.rawValue
    if counts.slowWatches > 0 {
      recent.append(block, bytesMax: limits.recentBytesMax)
    } else {
      recent.removeAll()
    }
    answerAllProgress()
  }

  /// Must be called when blocks were left out; synced watches then become unsynced ones. The blocks that follow
  /// may begin after the store's current revision or overlap with it.
  package func markGap() {
    guard isActive else { return }
    markGap(through: store.currentRevision.rawValue)
  }

  private func markGap(through revision: Int64) {
    guard revision > delivered else { return }
    for case let stream? in streams {
      let isWritable = output.isWritable(stream.token)
      var slot = stream.head
      while slot != noIndex {
        if !watchers[slot].flags.contains(.unsynced), watchers[slot].next <= revision {
          becomeUnsynced(slot, at: max(watchers[slot].next, delivered + 1))
          if isWritable { makeReady(slot) } else { awaitWritable(stream) }
        }
        slot = watchers[slot].streamNext
      }
    }
    delivered = revision
    recent.removeAll()
  }

  /// Sends the events of a block after revision `main` to the watches that have one of the flags in
  /// `audience`, or to the synced watches when `audience` is empty.
  func dispatch(_ block: EventBlock, above main: Int64, to audience: Watcher.Flags) {
    headRevision = 0
    match(block.block.bytes, block.count, above: main)
    for span in touched {
      let first = index.spans[span].firstHit
      index.spans[span].firstHit = noIndex
      index.spans[span].lastHit = noIndex
      sendToWatches(first, of: block.block, to: audience, watching: span)
    }
    withExtendedLifetime(block) {}
    while let slot = damaged.popLast() {
      cancel(slot, of: stream(of: slot), reason: Self.corruptReason)
    }
    touched.removeAll(keepingCapacity: true)
    hits.removeAll(keepingCapacity: hits.capacity < Self.keptHitsMax)
  }

  private static let keptHitsMax = 1 << 16

  /// Collects for each span the events of its keys.
  private func match(_ bytes: UnsafeRawBufferPointer, _ count: Int, above main: Int64) {
    guard let base = bytes.baseAddress else { return }
    var frame = EventFrame(base: base)
    for position in 0..<count {
      if position > 0 { frame = frame.next }
      guard frame.main > main else { continue }
      index.forEachSpan(holding: frame.key) { span in
        let hit = Int32(hits.count)
        hits.append(Hit(frame: frame, next: noIndex))
        if index.spans[span].firstHit == noIndex {
          index.spans[span].firstHit = hit
          touched.append(span)
        } else {
          hits[Int(index.spans[span].lastHit)].next = hit
        }
        index.spans[span].lastHit = hit
      }
    }
  }

  private func sendToWatches(
    _ firstHit: Int32,
    of block: ByteBlock,
    to audience: Watcher.Flags,
    watching span: Int32
  ) {
    let firstMain = hits[Int(firstHit)].frame.main
    let isAlone = watchers[index.spans[span].head].spanNext == noIndex
    var slot = index.spans[span].head
    while slot != noIndex {
      let next = watchers[slot].spanNext
      let flags = watchers[slot].flags
      let isMeant =
        audience.isEmpty ? !flags.contains(.unsynced) : !flags.isDisjoint(with: audience)
      if isMeant {
        let form = flags.intersection(.formMask)
        do throws(StoreError) {
          if watchers[slot].next > firstMain {
            let own = try write(firstHit, from: watchers[slot].next, form)
            send(own, to: slot)
            chunks.drop(own)
          } else if let known = chunks.known(form) {
            send(known, to: slot)
          } else {
            let made = try write(firstHit, from: firstMain, form)
            chunks.share(made, of: block, severalWatches: !isAlone)
            chunks.note(made, as: form)
            send(made, to: slot)
          }
        } catch {
          readFailed(error, for: slot, from: max(watchers[slot].next, firstMain))
        }
      }
      slot = next
    }
    chunks.removeAll()
  }

  /// Handles a watch for whose events from `revision` on a previous pair could not be read. An event without it would
  /// say that the key did not exist, so the watch tries again later, or is cancelled if the pair is damaged.
  private func readFailed(_ error: StoreError, for slot: Int32, from revision: Int64) {
    guard error == .unreadable else { return damaged.append(slot) }
    hasFailedRead = true
    leaveRest(from: revision, of: slot)
  }

  /// Encodes, as chunks, those of the hits from `revision` on that watches of this form want. It stops
  /// between two revisions when the chunks are long enough. (A delete is short in its block, but it may be
  /// long with its key's previous pair.)
  ///
  /// Throws, with no chunk added, when a previous pair cannot be read.
  private func write(
    _ firstHit: Int32,
    from revision: Int64,
    _ form: Watcher.Flags
  ) throws(StoreError) -> Range<Int> {
    let start = chunks.chunks.count
    var hit = firstHit
    while hit != noIndex {
      let frame = hits[Int(hit)].frame
      hit = hits[Int(hit)].next
      let main = frame.main
      guard main >= revision, !form.contains(frame.isDelete ? .noDelete : .noPut) else { continue }
      if chunks.isFull(since: start, main: main, bytesMax: limits.writtenBytesMax) { break }
      let bytes = frame.fieldBytes.count
      if chunks.needsNewChunk(
        since: start,
        main: main,
        adding: bytes,
        bytesMax: limits.responseBytes
      ) {
        chunks.beginChunk(main: main)
      }
      guard form.contains(.previousPair) else {
        chunks.append(frame)
        continue
      }
      do throws(StoreError) {
        try store.withPair(of: frame.key, at: Revision(main - 1), reader: reader) { pair in
          if let pair { chunks.append(frame, previous: pair) } else { chunks.append(frame) }
        }
      } catch {
        chunks.drop(start..<chunks.chunks.count)
        throw error
      }
    }
    return start..<chunks.chunks.count
  }

  /// Sends chunks to a watch until its stream takes no more data; then the watch falls behind.
  private func send(_ range: Range<Int>, to slot: Int32) {
    guard !range.isEmpty else { return }
    let (token, id) = (watchers[slot].token, watchers[slot].id)
    for chunk in range {
      guard output.isWritable(token) else {
        becomeUnsynced(slot, at: chunks.chunks[chunk].firstMain)
        awaitWritable(stream(of: slot))
        return
      }
      let (events, bytes) = (chunks.chunks[chunk].eventCount, chunks.chunks[chunk].count)
      counts.eventsSent += events
      observer?.eventsSent(slot: Int(slot), events: events, bytes: bytes)
      let isFragmented =
        chunks.chunks[chunk].count > limits.fragmentBytesMax
        && watchers[slot].flags.contains(.fragment)
      if isFragmented {
        sendFragmented(chunk, to: token, id)
        continue
      }
      beginHead(chunks.chunks[chunk].lastMain, id)
      if let shared = chunks.chunks[chunk].shared {
        output.send(token, head.bytes, shared: shared)
      } else {
        output.send(token, head.bytes, chunks.body(chunk))
      }
    }
    watchers[slot].flags.insert(.busy)
    if let next = chunks.chunks[range.upperBound - 1].nextMain {
      leaveRest(from: next, of: slot)
    }
  }

  /// Marks a watch as behind from `revision` on. It continues as soon as its stream takes
  /// more data.
  func leaveRest(from revision: Int64, of slot: Int32) {
    becomeUnsynced(slot, at: revision)
    if output.isWritable(watchers[slot].token) {
      makeReady(slot)
    } else {
      awaitWritable(stream(of: slot))
    }
  }

  /// Begins a response to a watch with everything that precedes the events.
  @inline(__always)
  private func beginHead(_ lastMain: Int64, _ id: Int64) {
    let revision = max(lastMain, delivered)
    if revision == headRevision {
      head.truncate(to: headerLength)
    } else {
      head.removeAll()
      output.header.write(revision: Revision(revision), into: &head)
      headRevision = revision
      headerLength = head.count
    }
    head.append(field: 2, varint: id)
  }

  /// Sends a long chunk in fragments of whole events.
  private func sendFragmented(_ chunk: Int, to token: UInt64, _ id: Int64) {
    let body = chunks.body(chunk)
    var start = 0
    func sendFragment(upTo end: Int) {
      beginHead(chunks.chunks[chunk].lastMain, id)
      if end < body.count { head.append(field: 7, varint: UInt64(1)) }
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
