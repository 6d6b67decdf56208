import MartletBase
import MartletCompression

/// Samples the values that a store writes, and trains a dictionary from them at growing intervals.
struct DictionaryTrainer {
  /// A file keeps its dictionaries until it is defragmented, and each takes memory.
  static let dictionariesMax = 32
  static let dictionaryBytes = 64 << 10
  /// How much is sampled in one interval, and of one value. Training takes about 0.1 s.
  private static let sampleBytes = 1 << 20
  private static let valueBytesMax = 16 << 10
  private static let intervalGrowth = 16
  private static let intervalBytesMax = 1 << 30
  /// Every so many samples, one is kept out of the training to judge its result.
  private static let samplesPerProbe = 8
  /// Training takes 12 MiB, which a nearly full member needs for its buffers.
  private static let freeBytesMin: Int = 48 << 20

  private let memory: MemoryPlan
  private var intervalBytes = sampleBytes
  private var offeredBytes = 0
  private var samples: [[UInt8]] = []
  private var sampledBytes = 0

  init(memory: MemoryPlan) {
    self.memory = memory
  }

  /// Notes a value. At the end of an interval, returns a dictionary if it saves a tenth more than `current`.
  mutating func offer(
    _ value: UnsafeRawBufferPointer,
    current: CompressionDictionary?,
    _ compressor: Compressor
  ) -> CompressionDictionary? {
    let sample = value.prefix(Self.valueBytesMax)
    // This spreads the samples evenly over the interval.
    if sampledBytes * (intervalBytes / Self.sampleBytes) <= offeredBytes {
      samples.append([UInt8](sample))
      sampledBytes += sample.count
    }
    offeredBytes += sample.count
    guard offeredBytes >= intervalBytes else { return nil }
    defer {
      intervalBytes = min(intervalBytes * Self.intervalGrowth, Self.intervalBytesMax)
      offeredBytes = 0
      samples = []
      sampledBytes = 0
    }
    guard MemoryGauge(memory).freeBytes ?? .max >= Self.freeBytesMin else { return nil }
    var probes: [[UInt8]] = []
    var training: [[UInt8]] = []
    for (index, sample) in samples.enumerated() {
      if index % Self.samplesPerProbe == 0 {
        probes.append(sample)
      } else {
        training.append(sample)
      }
    }
    guard let trained = CompressionDictionary(training: training, bytesMax: Self.dictionaryBytes)
    else { return nil }
    let new = size(of: probes, trained, compressor)
    let old = size(of: probes, current, compressor)
    return new < old - old / 10 ? trained : nil
  }

  private func size(
    of probes: [[UInt8]],
    _ dictionary: CompressionDictionary?,
    _ compressor: Compressor
  ) -> Int {
    var frame = [UInt8](repeating: 0, count: Self.valueBytesMax)
    return probes.reduce(0) { sum, probe in
      let count = probe.withUnsafeBytes { probe in
        frame.withUnsafeMutableBytes { compressor.compress(probe, into: $0, with: dictionary) }
      }
      return sum + (count ?? probe.count)
    }
  }
}
