import MartletConversion
import Testing

@Suite struct ConversionPlanTests {
  private func facts(needed: Int?, free: Int?, leftovers: Int? = nil) -> ConversionFacts {
    var facts = ConversionFacts(folder: "data/member/db")
    (facts.neededBytes, facts.freeBytes, facts.leftoverBytes) = (needed, free, leftovers)
    return facts
  }

  @Test func aCurrentStoreNeedsNoSpace() throws {
    var facts = facts(needed: nil, free: 0)
    #expect(try facts.steps() == [])
    facts.hasOldIdentity = true
    #expect(try facts.steps() == [.raiseIdentity])
  }

  @Test(arguments: [100, nil]) func anOldStoreIsConvertedWhateverTheIdentitySays(free: Int?) throws
  {
    #expect(try facts(needed: 100, free: free).steps() == [.copy, .verify, .replaceStore, .relink])
  }

  @Test func leftoversCountAsFreeSpace() throws {
    #expect(try facts(needed: 100, free: 60, leftovers: 40).steps().first == .discardLeftovers)
    #expect(throws: SpaceShortage.self) { try facts(needed: 100, free: 60, leftovers: 39).steps() }
  }

  @Test func aShortageNamesTheMissingSpace() throws {
    let error = try #require(throws: SpaceShortage.self) {
      try facts(needed: 99 << 20 + 1, free: 30 << 20 + 1).steps()
    }
    #expect(
      error.description.contains("needs about 100 MiB in data/member/db, where 30 MiB are free")
    )
    #expect(error.description.hasSuffix("free 70 MiB"))
  }

  @Test func aCopyWithoutCompressionNeedsMore() {
    let size = OldStoreSize(storedBytes: 40 << 20, plainBytes: 400 << 20)
    #expect(size.bytesOfCopy(compresses: true) == 51 << 20)
    #expect(size.bytesOfCopy(compresses: false) == 501 << 20)
  }
}
