import MartletBase
import MartletStorage

// Sorts pairs by values that may be far larger than memory, by a sample sort.
//
// A sample of a group's values is sorted in memory. Each pair gets a rank from its place among these: an odd one if its value is in
// the sample, and otherwise an even one. The pairs with one even rank form a smaller group, which is sorted in the same way. A pair is
// thus read once for each level, and a sample of a thousand values sorts a million pairs in two levels.
extension ReadContext {
  /// The memory of a sample, which always has at least one value.
  private var sampleBytesMax: Int { store.storage.memory.sortSampleBytesMax }
  /// The memory that a value of the sample takes beside its bytes.
  private static let sampleOverheadBytes: Int = 96

  /// The sort is stable.
  func sortByValue(
    _ pairs: UnsafeMutableBufferPointer<GatheredPair>,
    by selection: PairSelection
  ) throws(StoreError) {
    var groups: [Range<Int>] = pairs.count > 1 ? [pairs.indices] : []
    while let places = groups.popLast() {
      let group = UnsafeMutableBufferPointer(rebasing: pairs[places])
      try rank(group, by: selection)
      sortByRank(group)
      var start: Int = places.lowerBound
      for end in (start + 1)...places.upperBound {
        guard end == places.upperBound || pairs[end].rank != pairs[start].rank else { continue }
        let isBetweenSamples: Bool = selection.directed(pairs[start].rank).isMultiple(of: 2)
        if isBetweenSamples, end - start > 1 { groups.append(start..<end) }
        start = end
      }
    }
  }

  private func rank(
    _ group: UnsafeMutableBufferPointer<GatheredPair>,
    by selection: PairSelection
  ) throws(StoreError) {
    let sample: [Int: [UInt8]] = try sample(of: group)
    let sorted: [[UInt8]] = sample.values.sorted { left, right in
      left.withUnsafeBytes { left in right.withUnsafeBytes { compareKeys(left, $0) < 0 } }
    }
    for place in group.indices {
      let rank: Int64 =
        if let known = sample[place] {
          known.withUnsafeBytes { Self.rank(of: $0, among: sorted) }
        } else {
          Self.rank(of: try value(of: group[place]), among: sorted)
        }
      group[place].rank = selection.directed(rank)
    }
  }

  /// Twice the number of lower values, plus 1 if the value is among them.
  private static func rank(of value: UnsafeRawBufferPointer, among sorted: [[UInt8]]) -> Int64 {
    func order(at place: Int) -> Int { sorted[place].withUnsafeBytes { compareKeys($0, value) } }
    let place: Int = sorted.partitionPoint { $0.withUnsafeBytes { compareKeys($0, value) >= 0 } }
    return Int64(2 * place + (place < sorted.count && order(at: place) == 0 ? 1 : 0))
  }

  /// Values by their places: all if they fit, and otherwise some from all over the group.
  private func sample(
    of group: UnsafeMutableBufferPointer<GatheredPair>
  ) throws(StoreError) -> [Int: [UInt8]] {
    let stride: Int = Self.spreadingStride(for: group.count)
    var sample: [Int: [UInt8]] = [:]
    var bytes = 0
    var place: Int = group.count / 2
    while sample.count < group.count, bytes < sampleBytesMax {
      let value = [UInt8](try value(of: group[place]))
      sample[place] = value
      bytes += value.count + Self.sampleOverheadBytes
      place = (place + stride) % group.count
    }
    return sample
  }

  /// Steps of this length reach each of `count` places once, and are spread evenly at all times: it is near the golden section, and
  /// has no divisor in common with `count`.
  private static func spreadingStride(for count: Int) -> Int {
    func greatestCommonDivisor(_ first: Int, _ second: Int) -> Int {
      second == 0 ? first : greatestCommonDivisor(second, first % second)
    }
    var stride: Int = count * 618 / 1000
    while greatestCommonDivisor(count, stride) != 1 { stride += 1 }
    return stride
  }

  /// Valid until the next read.
  private func value(of pair: GatheredPair) throws(StoreError) -> UnsafeRawBufferPointer {
    noteSteps(Store.stepsPerRead)
    guard let parts = KeyValueBytes(try reader.pair(pair.main, pair.sub)) else { throw .corrupt }
    return parts.value
  }
}
