import MartletBase
import Testing

@Suite struct HexTests {
  @Test func everyByteComesBack() {
    let bytes = Array(UInt8.min...UInt8.max)
    #expect(Hex.encode([0x00, 0x0f, 0xa0, 0xff] as [UInt8]) == "000fa0ff")
    #expect(Hex.decode(Hex.encode(bytes)) == bytes)
    #expect(Hex.decode(Hex.encode(bytes).uppercased()) == bytes)
    #expect(Hex.decode("") == [])
  }

  @Test func aNumberHasAllDigitsOfItsType() {
    #expect(Hex.encode(UInt8(7)) == "07")
    #expect(Hex.encode(UInt16(0xabc)) == "0abc")
    #expect(Hex.encode(UInt64(0x1234)) == "0000000000001234")
    #expect(Hex.encode(Int64(-2)) == "fffffffffffffffe")
  }

  @Test(arguments: ["a", "abc", "0g", "0x00", "00 11", "+1", "１２"])
  func otherTextIsRejected(_ text: String) {
    #expect(Hex.decode(text) == nil)
  }
}
