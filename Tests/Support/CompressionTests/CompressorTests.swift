import MartletBase
import MartletCompression
import Testing

private func compress(_ text: [UInt8], _ dictionary: CompressionDictionary? = nil) -> [UInt8]? {
  var frame = [UInt8](repeating: 0, count: text.count)
  let count = text.withUnsafeBytes { text in
    frame.withUnsafeMutableBytes { Compressor().compress(text, into: $0, with: dictionary) }
  }
  return count.map { Array(frame.prefix($0)) }
}

private func decompress(
  _ frame: [UInt8],
  count: Int,
  _ dictionary: CompressionDictionary? = nil
) -> [UInt8]? {
  var text = [UInt8](repeating: 0, count: count)
  let isValid = frame.withUnsafeBytes { frame in
    text.withUnsafeMutableBytes { Decompressor().decompress(frame, into: $0, with: dictionary) }
  }
  return isValid ? text : nil
}

@Suite struct CompressorTests {
  private static func noise(_ count: Int, seed: UInt64) -> [UInt8] {
    var random = SeededGenerator(seed: seed)
    return (0..<count).map { _ in UInt8.random(in: 0 ... .max, using: &random) }
  }

  @Test func theLengthMustBeExact() throws {
    let text = Array(String(repeating: "kind: Pod\n", count: 100).utf8)
    let frame = try #require(compress(text))
    #expect(decompress(frame, count: text.count) == text)
    #expect(decompress(frame, count: text.count - 1) == nil)
    #expect(decompress(frame, count: text.count + 1) == nil)
    #expect(decompress(frame.dropLast(), count: text.count) == nil)
    #expect(!text.withUnsafeBytes(Compressor.looksRandom))
  }

  @Test func noiseIsRecognizedAndDoesNotFit() {
    let noise = Self.noise(4000, seed: 1)
    #expect(noise.withUnsafeBytes(Compressor.looksRandom))
    #expect(compress(noise) == nil)
  }

  @Test func aDictionaryHoldsWhatInputsShare() throws {
    let shared = Self.noise(1000, seed: 0)
    let samples = (1...200).map { shared + Self.noise(50, seed: $0) }
    let trained = try #require(CompressionDictionary(training: samples, bytesMax: 4096))
    let text = shared + Self.noise(50, seed: 999)
    let frame = try #require(compress(text, trained))
    #expect(frame.count < 200)
    #expect(decompress(frame, count: text.count, CompressionDictionary(trained.bytes)) == text)
    #expect(CompressionDictionary(training: [shared], bytesMax: 4096) == nil)
  }
}
