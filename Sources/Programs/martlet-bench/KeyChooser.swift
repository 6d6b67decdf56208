import MartletBase

/// Chooses keys from a key space of a given size. A key is its number in decimal digits, with leading
/// zeros up to the fixed length.
struct KeyChooser {
  private let options: KeyOptions
  var generator: SeededGenerator
  private var next: Int
  private let stride: Int
  private var key: [UInt8]

  /// Each event loop has its own chooser. Sequential keys are divided among them.
  init(_ options: KeyOptions, loop: Int, loopCount: Int) {
    self.options = options
    generator = SeededGenerator(seed: options.seed &+ UInt64(loop))
    next = loop
    stride = loopCount
    key = [UInt8](repeating: UInt8(ascii: "0"), count: options.keySize)
  }

  /// Calls `body` with the next key.
  mutating func withNextKey(_ body: (UnsafeRawBufferPointer) -> Void) {
    let number: Int
    if options.sequentialKeys {
      number = next % options.keySpaceSize
      next += stride
    } else {
      number = generator.below(options.keySpaceSize)
    }
    Self.write(number, into: &key)
    key.withUnsafeBytes(body)
  }

  /// A copy of the next key.
  mutating func nextKey() -> [UInt8] {
    withNextKey { _ in }
    return key
  }

  /// The key with this number, `bytes` long.
  static func key(_ number: Int, bytes: Int) -> [UInt8] {
    var key = [UInt8](repeating: 0, count: bytes)
    write(number, into: &key)
    return key
  }

  private static func write(_ number: Int, into key: inout [UInt8]) {
    var rest = number
    for index in key.indices.reversed() {
      key[index] = UInt8(ascii: "0") + UInt8(rest % 10)
      rest /= 10
    }
  }
}
