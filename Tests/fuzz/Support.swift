import MartletBase

/// Stops the fuzzer, which saves the input. Unlike `precondition`, it prints the message in an optimized build.
func require(
  _ condition: Bool,
  _ message: @autoclosure () -> String,
  file: StaticString = #file,
  line: UInt = #line
) {
  if !condition { fatalError(message(), file: file, line: line) }
}

/// Splits an input as a network might. Its length determines the pieces, so that a crash can be repeated.
func pieces(of bytes: [UInt8]) -> [[UInt8]] {
  var random = SeededGenerator(seed: UInt64(bytes.count))
  let sizeMax: Int = max(bytes.count / 64, [1, 3, 20][bytes.count % 3])
  var pieces: [[UInt8]] = []
  var rest: ArraySlice<UInt8> = bytes[...]
  while !rest.isEmpty {
    let size = Int.random(in: 1...sizeMax, using: &random)
    pieces.append(Array(rest.prefix(size)))
    rest = rest.dropFirst(size)
  }
  return pieces
}

extension ArraySlice<UInt8> {
  /// Removes the first line, and returns it without its LF.
  mutating func takeLine() -> [UInt8] {
    let line: ArraySlice<UInt8> = prefix { $0 != UInt8(ascii: "\n") }
    self = dropFirst(line.count + 1)
    return Array(line)
  }
}
