import MartletBase
package import MartletCrypto
package import MartletObjectStore
import MartletRaft
import MartletReplica

/// The keys of a history. Each base snapshot carries the earlier keys that older ones need, so that the current key restores every point.
package struct KeyChain: Sendable {
  private struct Base {
    let object: BackupObject
    /// 0 if it is damaged or not encrypted.
    let fingerprint: UInt64
    /// The fingerprints of the keys that it carries; nil if it was not read for lack of its key.
    let carried: [UInt64]?
  }

  /// Those that were added, and those that were found.
  package private(set) var keys: [SecretKey] = []
  /// The oldest first.
  private var bases: [Base] = []
  /// Whether all of them have been read. Until then, each key that one of them carries may be needed.
  private var isComplete: Bool = false

  package init() {}

  package mutating func add(_ more: [SecretKey]) {
    for key in more where !has(key.fingerprint) { keys.append(key) }
  }

  /// Reads the beginning of the newest of the `retained` base snapshots that may tell something new. Returns false if there is none.
  /// Throws `ObjectStoreError` if the store cannot be accessed.
  @discardableResult
  package mutating func readNext(
    of retained: [BackupObject],
    from store: any ObjectStore
  ) throws -> Bool {
    let names = Set<String>(retained.map(\.name))
    bases = bases.filter {
      names.contains($0.object.name) && ($0.carried != nil || !has($0.fingerprint))
    }
    let seen = Set<String>(bases.map(\.object.name))
    let unread: [BackupObject] = retained.filter { !seen.contains($0.name) }
    isComplete = unread.isEmpty
    guard let next = unread.last else { return false }
    bases.append(try read(next, from: store))
    bases.sort { $0.object.end.index < $1.object.end.index }
    return true
  }

  private mutating func read(_ object: BackupObject, from store: any ObjectStore) throws -> Base {
    let decoder = ObjectDecoder(object, keys: keys)
    do {
      let former: [SecretKey] = try decoder.readDescription(from: store).formerKeys.compactMap {
        SecretKey($0)
      }
      add(former)
      let carried: [UInt64] = former.map(\.fingerprint)
      return Base(object: object, fingerprint: decoder.keyFingerprint, carried: carried)
    } catch BackupError.wrongKey(_, let fingerprint), BackupError.keyRequired(_, let fingerprint) {
      return Base(object: object, fingerprint: fingerprint, carried: nil)
    } catch is BackupError {
    } catch let error as ObjectStoreError where !error.concernsAccess {}
    return Base(object: object, fingerprint: 0, carried: [])
  }

  private func has(_ fingerprint: UInt64) -> Bool {
    keys.contains { $0.fingerprint == fingerprint }
  }

  // MARK: Decisions

  /// The keys that a base snapshot with `key` carries: those that were used before it. Whoever has an earlier key must not learn a later one.
  package func formerKeys(of key: SecretKey) -> [SecretKey] {
    let before: [Base] = bases.prefix {
      $0.fingerprint != key.fingerprint && $0.carried?.contains(key.fingerprint) != true
    }
    let own: [Base] = bases.filter { $0.fingerprint == key.fingerprint }
    let inherited: [UInt64] = (before + own).flatMap { $0.carried ?? [] }.filter { fingerprint in
      !isComplete || bases.contains { $0.fingerprint == fingerprint }
    }
    let earlier: [UInt64] = before.map(\.fingerprint) + inherited
    return keys.filter { earlier.contains($0.fingerprint) }
  }

  /// Whether the newest base snapshot lacks a key that a new one with `key` would carry.
  package func needsBase(with key: SecretKey) -> Bool {
    guard let newest = bases.last, newest.fingerprint == key.fingerprint else { return false }
    return formerKeys(of: key).contains { newest.carried?.contains($0.fingerprint) != true }
  }

  /// The fingerprint of a key that an earlier point needs, and that the newest base snapshot does not carry. Nil if there is none, or
  /// if that snapshot does not have `key`, and so is about to be followed by another.
  package func missingKey(beside key: SecretKey) -> UInt64? {
    guard let newest = bases.last, newest.fingerprint == key.fingerprint else { return nil }
    let available: [UInt64] = [0, key.fingerprint] + (newest.carried ?? [])
    return bases.last { !available.contains($0.fingerprint) }?.fingerprint
  }

  /// Whether one of the base snapshots could be decrypted.
  fileprivate var hasRead: Bool { bases.contains { $0.fingerprint != 0 && $0.carried != nil } }
}

extension BackupSource {
  /// Adds the earlier keys that the backup has. Failures are left to the commands that read it.
  package func withFormerKeys() -> BackupSource {
    guard !keys.isEmpty else { return self }
    var found: [SecretKey] = keys
    let histories: [[BackupObject]] = ((try? location.histories(in: store)) ?? []).compactMap {
      try? store.backupObjects(in: BackupObject.baseFolder($0))
    }
    let newestFirst: [[BackupObject]] = histories.sorted {
      $0.last?.end.time.milliseconds ?? 0 > $1.last?.end.time.milliseconds ?? 0
    }
    for bases in newestFirst {
      var chain = KeyChain()
      chain.add(found)
      while !chain.hasRead, (try? chain.readNext(of: bases, from: store)) == true {}
      found = chain.keys
    }
    return BackupSource(location, in: store, keys: found, memory: memory)
  }
}
