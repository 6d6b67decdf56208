/// An array that is cheap to change while copies of it exist: a change copies one chunk and the list of chunks, not every element.
///
/// Other threads hold each version of the users and roles, so every change of them is a change of a copy.
package struct ChunkedArray<Element>: RandomAccessCollection, MutableCollection {
  private static var chunkCountMax: Int { 128 }

  /// None is empty.
  private var chunks: [[Element]] = []
  /// For each chunk, the index after its last element.
  private var ends: [Int] = []

  package init(_ elements: some Sequence<Element>) {
    for element in elements { insert(element, at: endIndex) }
  }

  package var startIndex: Int { 0 }
  package var endIndex: Int { ends.last ?? 0 }

  package subscript(index: Int) -> Element {
    get {
      let chunk: Int = chunk(of: index)
      return chunks[chunk][index - start(of: chunk)]
    }
    _modify {
      let chunk: Int = chunk(of: index)
      let offset: Int = index - start(of: chunk)
      yield &chunks[chunk][offset]
    }
  }

  package func makeIterator() -> FlattenSequence<[[Element]]>.Iterator {
    chunks.joined().makeIterator()
  }

  /// The number of leading elements that satisfy `isBefore`. No later element may satisfy it.
  func countLeading(where isBefore: (Element) -> Bool) -> Int {
    let chunk: Int = chunks.countLeading { isBefore($0[$0.count - 1]) }
    guard chunk < chunks.count else { return endIndex }
    return start(of: chunk) + chunks[chunk].countLeading(where: isBefore)
  }

  mutating func insert(_ element: Element, at index: Int) {
    if chunks.isEmpty {
      chunks = [[]]
      ends = [0]
    }
    let chunk: Int = Swift.min(chunk(of: index), chunks.count - 1)
    let first: Int = start(of: chunk)
    chunks[chunk].insert(element, at: index - first)
    for later in chunk..<ends.count { ends[later] += 1 }
    guard chunks[chunk].count > Self.chunkCountMax else { return }
    let full: [Element] = chunks[chunk]
    let half: Int = full.count / 2
    chunks.replaceSubrange(chunk...chunk, with: [Array(full[..<half]), Array(full[half...])])
    ends.insert(first + half, at: chunk)
  }

  @discardableResult
  mutating func remove(at index: Int) -> Element {
    let chunk: Int = chunk(of: index)
    let offset: Int = index - start(of: chunk)
    let removed: Element = chunks[chunk].remove(at: offset)
    for later in chunk..<ends.count { ends[later] -= 1 }
    if chunks[chunk].isEmpty {
      chunks.remove(at: chunk)
      ends.remove(at: chunk)
    }
    return removed
  }

  private func chunk(of index: Int) -> Int { ends.countLeading { $0 <= index } }

  private func start(of chunk: Int) -> Int { chunk == 0 ? 0 : ends[chunk - 1] }
}

extension ChunkedArray: ExpressibleByArrayLiteral {
  package init(arrayLiteral elements: Element...) { self.init(elements) }
}

extension ChunkedArray: Equatable where Element: Equatable {
  package static func == (left: Self, right: Self) -> Bool {
    // Arrays that share their storage are equal without a look at their elements.
    left.ends == right.ends ? left.chunks == right.chunks : left.elementsEqual(right)
  }

  /// The elements of both arrays, without the chunks at the start and at the end that are equal in both.
  func droppingEqualChunks(of other: Self) -> (ArraySlice<Element>, ArraySlice<Element>) {
    var own: ArraySlice<[Element]> = chunks[...]
    var others: ArraySlice<[Element]> = other.chunks[...]
    while !own.isEmpty, own.first == others.first {
      own.removeFirst()
      others.removeFirst()
    }
    while !own.isEmpty, own.last == others.last {
      own.removeLast()
      others.removeLast()
    }
    return (ArraySlice(own.joined()), ArraySlice(others.joined()))
  }
}

extension ChunkedArray: Hashable where Element: Hashable {
  package func hash(into hasher: inout Hasher) {
    hasher.combine(count)
    for element in self { hasher.combine(element) }
  }
}

extension ChunkedArray: Sendable where Element: Sendable {}

extension Array {
  /// The number of leading elements that satisfy `isBefore`, by binary search. No later element may satisfy it.
  func countLeading(where isBefore: (Element) -> Bool) -> Int {
    var low: Int = 0
    var high: Int = count
    while low < high {
      let middle: Int = (low + high) / 2
      if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
