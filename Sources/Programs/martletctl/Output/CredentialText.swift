import MartletBase
import MartletJSON
import MartletProto
import MartletTLS

/// Certificates and tokens as tables and as JSON.
enum CredentialText {
  /// Enough digits of a serial number to identify a certificate.
  private static let serialDigits = 16

  static func time(_ seconds: Int64) -> String { WallClock.text(Int(clamping: seconds)) }

  static func short(_ serial: String) -> String { String(serial.prefix(serialDigits)) }

  static func text(_ actor: Martletpb.Actor?) -> String {
    guard let actor else { return "unknown" }
    if !actor.member.isEmpty { return "member \(Printer.name(actor.member))" }
    return Printer.name(actor.user) + (actor.serial.isEmpty ? "" : " (\(short(actor.serial)))")
  }

  static func state(_ record: Martletpb.CertificateRecord) -> String {
    record.revoked != 0 ? "revoked" : record.expires < WallClock.seconds() ? "expired" : "valid"
  }

  private static func isRenewable(_ record: Martletpb.CertificateRecord) -> Bool {
    CertificateSerial(record.serial).isRenewable
  }

  static func state(_ token: Martletpb.TokenRecord) -> String {
    if token.isUsed { return "used" }
    return token.revoked != 0
      ? "revoked" : token.expires < WallClock.seconds() ? "expired" : "valid"
  }

  // MARK: Tables

  static func table(_ records: [Martletpb.CertificateRecord], showsState: Bool = true) -> TextTable
  {
    let headings = ["SERIAL", "USER", "GENERATION", "ISSUED", "EXPIRES", "RENEWABLE", "ISSUED BY"]
    return TextTable(
      headings: headings + (showsState ? ["STATE"] : []),
      rows: records.map { record in
        [
          short(record.serial), Printer.name(record.user), "\(record.generation)",
          time(record.issued), time(record.expires), isRenewable(record) ? "yes" : "no",
          text(record.issuer),
        ] + (showsState ? [state(record) + revoker(record.revoker)] : [])
      }
    )
  }

  static func table(_ tokens: [Martletpb.TokenRecord], showsState: Bool = true) -> TextTable {
    TextTable(
      headings: ["ID", "ADMITS", "ISSUED", "EXPIRES", "ISSUED BY"] + (showsState ? ["STATE"] : []),
      rows: tokens.map { token in
        let user = token.member.isEmpty ? "" : " by \(Printer.name(token.member))"
        return [
          "\(MemberID(token.id))", token.isReadReplica ? "read replica" : "voter",
          time(token.issued),
          time(token.expires), text(token.issuer),
        ] + (showsState ? [state(token) + (token.isUsed ? user : revoker(token.revoker))] : [])
      }
    )
  }

  /// A certificate and its successors have the same short serial number, so they share a row with the latest expiry and use.
  /// `renewed` has the short serial numbers of those that have a successor from the newest authority.
  static func table(_ notices: [Martletpb.CertificateNotice], renewed: Set<String>) -> TextTable {
    let serials: [String] = notices.map { short($0.certificate?.serial ?? "") }
    var families: [String: [Martletpb.CertificateNotice]] =
      Dictionary(zip(serials, notices.map { [$0] }), uniquingKeysWith: +)
    return TextTable(
      headings: ["SERIAL", "USER", "EXPIRES", "RENEWED", "LAST USED"],
      rows: serials.compactMap { serial in
        guard let family = families.removeValue(forKey: serial) else { return nil }
        let lastUsed: Int64 = family.map(\.lastUsed).max() ?? 0
        let use: String = lastUsed == 0 ? "not since the members started" : time(lastUsed)
        let renewal: String =
          renewed.contains(serial)
          ? "yes" : family[0].certificate.map(isRenewable) == true ? "not yet" : "not renewable"
        return [
          serial, Printer.name(family[0].user), time(family.map(\.expires).max() ?? 0), renewal,
          family.contains(where: \.isConnected) ? "connected now" : use,
        ]
      }
    )
  }

  private static func revoker(_ actor: Martletpb.Actor?) -> String {
    actor.map { " by \(Printer.name($0.user))" } ?? ""
  }

  /// Left-aligned columns without a frame.
  static func columns(_ table: TextTable, indent: String = "") -> String {
    Columns.lines([table.headings] + table.rows).map { indent + $0 }.joined(separator: "\n")
  }

  // MARK: JSON

  static func json(_ record: Martletpb.CertificateRecord) -> JSONValue {
    .object(
      [
        ("serial", .string(record.serial)), ("user", .string(record.user)),
        ("generation", .integer(Int64(clamping: record.generation))),
        ("state", .string(state(record))), ("renewable", .bool(isRenewable(record))),
      ] + history(record.issued, record.expires, record.issuer, record.revoked, record.revoker)
    )
  }

  static func json(_ token: Martletpb.TokenRecord) -> JSONValue {
    .object(
      [
        ("id", .string("\(MemberID(token.id))")), ("read_replica", .bool(token.isReadReplica)),
        ("state", .string(state(token))), ("member", .string(token.member)),
      ] + history(token.issued, token.expires, token.issuer, token.revoked, token.revoker)
    )
  }

  private static func history(
    _ issued: Int64,
    _ expires: Int64,
    _ issuer: Martletpb.Actor?,
    _ revoked: Int64,
    _ revoker: Martletpb.Actor?
  ) -> [JSONValue.Field] {
    var fields: [JSONValue.Field] = [
      ("issued", .string(time(issued))), ("expires", .string(time(expires))),
    ]
    if let issuer { fields.append(("issued_by", .message(issuer))) }
    if revoked != 0 { fields.append(("revoked", .string(time(revoked)))) }
    if let revoker { fields.append(("revoked_by", .message(revoker))) }
    return fields
  }
}
