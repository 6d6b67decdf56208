import MartletBase
import Testing

@Suite struct LogOnceTests {
  @Test func aCauseIsLoggedOnceUntilItIsForgotten() {
    let log = LogOnce<String>()
    #expect(log.isNew("a") && log.isNew("b") && !log.isNew("a"))
    #expect(log.forget() && !log.forget())
    #expect(log.isNew("a"))
  }

  @Test func memoryEnds() {
    let log = LogOnce<Int>(memoryNanoseconds: 10)
    #expect(log.isNew(1, now: 100) && !log.isNew(1, now: 109) && log.isNew(1, now: 110))
  }

  @Test func strangersDoNotFillTheLog() {
    let log = LogOnce<Int>(memoryNanoseconds: 10)
    let logged = (0..<1000).count { log.isNew($0, now: 100) }
    #expect(logged == 64)
    #expect(log.isNew(1, now: 110))
  }
}
